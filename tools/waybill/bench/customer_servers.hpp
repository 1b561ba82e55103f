#pragma once
// The two helper servers of the benchmark `customers`: a webhook receiver, and a proxy that counts SQL statements. Each
// runs on one thread of a child process, whatever the number of its connections, and reports its counts through memory
// that it shares with its parent.

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>

namespace waybill::bench {

struct WebhookArrivals {
  static constexpr std::size_t kMaxTrackedEvents = 100'000;
  /// The monotonic_ns() of each event's first request, by its number from kFirstSampleNumber on.
  std::array<std::atomic<std::int64_t>, kMaxTrackedEvents> first_arrival_ns{};
  std::atomic<std::size_t> events{0};
};

inline constexpr std::chrono::seconds kSlowResponseDelay{2};

/// Serves webhooks for ever. It answers `/slow/` after kSlowResponseDelay, `/hang/` never, and all other paths at once.
[[noreturn]] void serve_webhooks(const std::string& port, WebhookArrivals& arrivals);

struct DatabaseUsageCounters {
  std::atomic<std::uint64_t> statements{0};  ///< BEGIN and COMMIT count too.
  std::atomic<std::size_t> peak_connections{0};
};

struct DatabaseAddress {
  std::string host;
  std::string port;
  bool is_postgres;  ///< Otherwise it speaks the protocol of MySQL.
};

/// Passes connections on to the database for ever, and counts their statements. They must not be encrypted.
[[noreturn]] void run_statement_counting_proxy(const std::string& port, const DatabaseAddress& database,
                                               DatabaseUsageCounters& use);

}  // namespace waybill::bench
