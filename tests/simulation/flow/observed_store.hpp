#pragma once
// A relay's connection to the store, whose commits the referee sees. It never fails.

#include <algorithm>
#include <sstream>

#include "simulation/flow/stage.hpp"
#include "waybill/detail/write_once_table.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::simulation::flow {

class ObservedStore final : public ForwardingRepository, private IWriteOnceTable {
 public:
  ObservedStore(Stage& stage, int relay, std::string owner)
      : ForwardingRepository(stage.open_store()), stage_(stage), relay_(relay), owner_(std::move(owner)) {}

  ClaimResult claim(const ClaimRequest& request) override {
    ClaimResult result = inner_->claim(request);
    observe({}, result.events);
    return result;
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    observe(settlements, {});
    return inner_->settle(settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    ExchangeResult result = inner_->exchange(settlements, request);
    observe(settlements, result.claimed.events);
    return result;
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    commit([&] { return "extends " + std::to_string(tokens.size()) + " leases"; });
    return inner_->extend(tokens, lease);
  }
  void set_note(std::string_view name, std::string_view value) override {
    stage_.history.count("delivery record");
    commit([&] { return "saves " + std::string(name); });
    inner_->set_note(name, value);
  }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    commit([&] {
      std::string line = "writes the leases " + std::string(value);
      std::replace(line.begin(), line.end(), '\n', ';');
      return line;
    });
    stage_.referee.leased(relay_, own_partitions(value));
    return inner_->replace_note(name, expected, value);
  }
  IWriteOnceTable* write_once_table() override { return this; }

 private:
  NewEvents list_new(const NewEventsRequest& request) override { return table().list_new(request); }
  UnclaimedEvents read_unclaimed(std::span<const std::int64_t> ids, std::size_t max_bytes) override {
    return table().read_unclaimed(ids, max_bytes);
  }
  std::vector<SettleStatus> complete(std::span<const Completion> events, bool purge) override {
    stage_.history.count("rows written once");
    commit([&] {
      std::string line = "completes";
      for (const Completion& one : events) line += ' ' + std::to_string(one.id);
      return line;
    });
    return table().complete(events, purge);
  }
  std::optional<Timestamp> last_position() override { return table().last_position(); }
  std::vector<std::string> note_names(std::string_view prefix) override { return table().note_names(prefix); }
  void erase_notes(std::span<const std::string> names) override {
    commit([&] { return "erases " + std::to_string(names.size()) + " records"; });
    table().erase_notes(names);
  }

  [[nodiscard]] IWriteOnceTable& table() { return *inner_->write_once_table(); }

  [[nodiscard]] Partitions own_partitions(std::string_view leases) const {
    std::istringstream lines{std::string(leases)};
    Partitions partitions;
    for (std::string since, until, owner; lines >> since >> until >> partitions.bits >> owner;) {
      if (owner == owner_) return partitions;
      lines.ignore(std::ssize(leases), '\n');
    }
    return {0};
  }

  void observe(std::span<const Settlement> settlements, std::span<const Event> claimed) {
    if (settlements.empty() && claimed.empty()) return;
    commit([&] {
      std::string line = "commits";
      for (const Settlement& one : settlements)
        line += ' ' + std::string(to_string(one.command)) + ':' + std::to_string(one.token.id);
      for (const Event& event : claimed) line += " claim:" + std::to_string(event.id);
      return line;
    });
    stage_.referee.settled(settlements);
    stage_.referee.claimed(relay_, claimed);
  }

  template <class Text>
  void commit(const Text& text) {
    stage_.tell(owner_, text);
    stage_.referee.committed();
    stage_.on_commit();
  }

  Stage& stage_;
  int relay_;
  std::string owner_;
};

}  // namespace waybill::simulation::flow
