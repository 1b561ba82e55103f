#pragma once
// Tells the auditor what passes between a relay and its write-once connection. The store does not see that.

#include "simulation/world.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::simulation {

/// The process must outlive it.
class WatchedConnection final : public ForwardingRepository {
 public:
  WatchedConnection(World& world, const Process& process, std::unique_ptr<IEventRepository> connection)
      : ForwardingRepository(std::move(connection)), world_(world), process_(process) {}

  ClaimResult claim(const ClaimRequest& request) override {
    const std::uint64_t begun = world_.auditor.moment();
    ClaimResult result = inner_->claim(request);
    handed_out(request, result, begun);
    return result;
  }

  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    world_.auditor.handing_back(settlements, callers_time());
    std::vector<SettleStatus> statuses = inner_->settle(settlements);
    world_.auditor.handed_back(settlements, statuses);
    return statuses;
  }

  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    const std::uint64_t begun = world_.auditor.moment();
    world_.auditor.handing_back(settlements, callers_time());
    ExchangeResult result = inner_->exchange(settlements, request);
    world_.auditor.handed_back(settlements, result.settled);
    handed_out(request, result.claimed, begun);
    return result;
  }

  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    std::vector<SettleStatus> statuses = inner_->extend(tokens, lease);
    world_.auditor.kept(tokens, statuses, callers_time());
    return statuses;
  }

 private:
  [[nodiscard]] Timestamp callers_time() const {
    return world_.timeline.now() + world_.clock->step_by() + process_.skew;
  }

  void handed_out(const ClaimRequest& request, const ClaimResult& result, std::uint64_t begun) {
    if (result.events.empty()) return;
    world_.tell(process_.caller.name, [&] {
      std::string line = "gets";
      for (const Event& event : result.events) line += ' ' + event.event_no + '/' + std::to_string(event.version);
      return line;
    });
    world_.auditor.handed_out(request, result, process_.caller, begun);
  }

  World& world_;
  const Process& process_;
};

}  // namespace waybill::simulation
