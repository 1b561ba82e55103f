#pragma once
// Tells the judges what passes between a relay and its connection. With write-once, the store does not see that.

#include "simulation/destination.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::simulation {

/// It belongs to the process of the thread that opens it.
class WatchedConnection final : public ForwardingRepository {
 public:
  WatchedConnection(World& world, std::unique_ptr<IEventRepository> connection)
      : ForwardingRepository(std::move(connection)), world_(world), process_(*Process::current()) {}

  ClaimResult claim(const ClaimRequest& request) override {
    const Start begun{world_.auditor.moment(), world_.clock->now()};
    ClaimResult result = inner_->claim(request);
    handed_out(request, result, begun);
    return result;
  }

  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    audit([&] { world_.auditor.handing_back(settlements, world_.clock->now()); });
    std::vector<SettleStatus> statuses = inner_->settle(settlements);
    handed_back(settlements, statuses);
    return statuses;
  }

  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    const Start begun{world_.auditor.moment(), world_.clock->now()};
    audit([&] { world_.auditor.handing_back(settlements, world_.clock->now()); });
    ExchangeResult result = inner_->exchange(settlements, request);
    handed_back(settlements, result.settled);
    handed_out(request, result.claimed, begun);
    return result;
  }

  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    const Start begun{world_.auditor.moment(), world_.clock->now()};
    std::vector<SettleStatus> statuses = inner_->extend(tokens, lease);
    audit([&] { world_.auditor.kept(tokens, statuses, begun.moment, std::min(begun.time, world_.clock->now())); });
    return statuses;
  }

 private:
  struct Start {
    std::uint64_t moment;
    Timestamp time;
  };

  template <class Checks>
  void audit(const Checks& checks) {
    if (world_.scenario.write_once) world_.judge(checks);
  }

  void handed_back(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) {
    audit([&] { world_.auditor.handed_back(settlements, statuses); });
    for (const auto& destination : world_.destinations)
      for (const Settlement& one : settlements) world_.judge([&] { destination->window_judge().recorded(one); });
  }

  void handed_out(const ClaimRequest& request, const ClaimResult& result, Start begun) {
    if (result.events.empty()) return;
    audit([&] {
      world_.tell([&] {
        std::string line = "gets";
        for (const Event& event : result.events) line += ' ' + event.event_no + '/' + std::to_string(event.version);
        return line;
      });
      world_.auditor.handed_out(request, result, process_.caller, begun.moment,
                                std::min(begun.time, world_.clock->now()));
    });
  }

  World& world_;
  const Process& process_;
};

}  // namespace waybill::simulation
