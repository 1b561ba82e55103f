#pragma once
// Runs a relay until it has delivered all the events of a store.

#include <filesystem>
#include <memory>

#include "context.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::bench {

inline constexpr std::size_t kRelayBatchSize = 100;  // A relay starts with this batch by default.

[[nodiscard]] Route route_to(std::unique_ptr<ITransport> transport);

class NullTransport final : public ITransport {
 public:
  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    return {events.size(), Outcome::delivered()};
  }
};

/// Runs a relay until the store is drained or a signal arrives. It keeps order, unless `options` name an owner.
RunSummary run_relay_until_drained(const BenchStoreFactory& store, const std::filesystem::path& file,
                                   std::unique_ptr<ITransport> transport, RunnerOptions options);

/// Drains a store as `waybill relay --drain` does, by the store's rules and without an option, but makes no pass of
/// maintenance. Returns the events per second. Throws std::runtime_error if the destination refuses any.
[[nodiscard]] double drain_rate_with_store_rules(const BenchStoreFactory& store, const std::filesystem::path& file,
                                                 std::unique_ptr<ITransport> transport);
/// Drains so to a NullTransport, which measures the store alone.
[[nodiscard]] double drain_rate_to_null_transport(const Context& context, const std::filesystem::path& file);

}  // namespace waybill::bench
