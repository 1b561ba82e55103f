#pragma once
// What a relay shows to somebody who watches it: the progress of a drain, and each delivery with --log-level debug.

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "chore.hpp"
#include "waybill/relay.hpp"

namespace waybill::cli {

/// One line on standard error, which must be a terminal, written over each second. Thread-compatible.
class DrainProgress {
 public:
  DrainProgress() { showing_.want_in(std::chrono::seconds{1}); }

  /// Returns when it wants to be called again.
  [[nodiscard]] std::optional<Duration> show(const StepResult& total, IEventQueries& store) noexcept;
  /// Makes room for another line. Thread-safe.
  static void clear() noexcept;

 private:
  std::chrono::steady_clock::time_point begun_{std::chrono::steady_clock::now()};
  std::optional<std::uint64_t> all_;  ///< events that are done or left, as of the last count
  Chore showing_{std::chrono::seconds{1}};
  Chore counting_{std::chrono::seconds{5}, 100};
};

/// Tells `debug` what became of each event; without one it is `transport` itself.
[[nodiscard]] std::unique_ptr<ITransport> with_debug_log(std::unique_ptr<ITransport> transport, std::string route,
                                                         std::function<void(std::string_view)> debug);

}  // namespace waybill::cli
