#pragma once
// A repository that hands every call on.

#include <memory>

#include "waybill/event_repository.hpp"

namespace waybill {

/// For those that add something to a few calls: counts, faults.
class ForwardingRepository : public IEventRepository {
 public:
  explicit ForwardingRepository(std::unique_ptr<IEventRepository> inner) : inner_(std::move(inner)) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override { return inner_->append(events); }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override {
    return inner_->append_if_room(events);
  }
  ClaimResult claim(const ClaimRequest& request) override { return inner_->claim(request); }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    return inner_->settle(settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    return inner_->exchange(settlements, request);
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    return inner_->extend(tokens, lease);
  }
  std::vector<ExpiredLease> expired(std::size_t limit) override { return inner_->expired(limit); }
  void claim_slow_events() override { inner_->claim_slow_events(); }
  Timestamp now() override { return inner_->now(); }
  bool wait_for_work(Duration timeout) override { return inner_->wait_for_work(timeout); }
  void wake() noexcept override { inner_->wake(); }
  std::optional<Event> find(std::string_view event_no) override { return inner_->find(event_no); }
  std::vector<Event> query(const EventFilter& filter, const Page& page) override { return inner_->query(filter, page); }
  PublishedPage published(const PublishedRequest& request) override { return inner_->published(request); }
  std::optional<std::string> note(std::string_view name) override { return inner_->note(name); }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    return inner_->replace_note(name, expected, value);
  }
  [[nodiscard]] StoreTraits store_traits() const override { return inner_->store_traits(); }
  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override {
    return inner_->change(filter, change, limit);
  }
  std::size_t remove(const PurgeRequest& request) override { return inner_->remove(request); }
  detail::StoreServices& services() override { return inner_->services(); }
  ISubscriptionTables* subscription_tables() override { return inner_->subscription_tables(); }
  [[nodiscard]] const WriteOnce* write_once() const override { return inner_->write_once(); }

 protected:
  std::unique_ptr<IEventRepository> inner_;
};

}  // namespace waybill
