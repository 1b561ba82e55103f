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

struct Arrivals {
  static constexpr std::size_t kMostEvents = 100'000;
  /// The monotonic_ns() of each event's first request, by its number from kFirstSample on.
  std::array<std::atomic<std::int64_t>, kMostEvents> times{};
  std::atomic<std::size_t> events{0};
};

inline constexpr std::chrono::seconds kSlowAnswer{2};

/// Serves webhooks for ever. It answers `/slow/` after kSlowAnswer, `/hang/` never, and all other paths at once.
[[noreturn]] void serve_webhooks(const std::string& port, Arrivals& arrivals);

struct DatabaseUse {
  std::atomic<std::uint64_t> statements{0};  ///< BEGIN and COMMIT count too.
  std::atomic<std::size_t> most_connections{0};
};

struct DatabaseAddress {
  std::string host;
  std::string port;
  bool is_postgres;  ///< Otherwise it speaks the protocol of MySQL.
};

/// Passes connections on to the database for ever, and counts their statements. They must not be encrypted.
[[noreturn]] void count_statements(const std::string& port, const DatabaseAddress& database, DatabaseUse& use);

}  // namespace waybill::bench
