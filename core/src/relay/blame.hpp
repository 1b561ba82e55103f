#pragma once
// An event is charged an attempt only for what it has caused. These rules tell its faults from those of its relay and
// of its destination, for every transport.

#include <atomic>
#include <limits>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "waybill/transport.hpp"

namespace waybill {

/// This reason is recorded for the attempt that a lease costs when it runs out.
inline constexpr std::string_view kLeaseExpired = "lease expired";

/// Returns whether the event may be what crashes its relays, so that it must be delivered alone. One crash is no reason
/// to suspect a whole batch, unless the next would make its events dead.
[[nodiscard]] bool is_suspect(const Event& event) noexcept;

/// Judges the events that have failed alone in a way that an outage would explain as well. Thread-safe.
///
/// Such an event is charged if its endpoint has taken another one since it last failed so, or is put off if the failure
/// never counts. Otherwise it steps back now and then, so that the next probe is another event.
class DoubtfulFailures {
 public:
  struct StepBack {
    std::size_t event{0};            ///< Its index in the batch.
    std::optional<Duration> wait{};  ///< It is set if the event is put off, and otherwise the next probe decides.
  };

  /// Turns the outcomes that are the events' fault into retries, or into `not_attempted` if they never count.
  /// `took` is the longest time that one of them took.
  [[nodiscard]] std::vector<StepBack> judge(std::span<const Event> events, std::span<Outcome> outcomes, Duration took);
  /// Returns whether the last events that were tried have found the whole destination unavailable.
  [[nodiscard]] bool were_refused() const noexcept { return were_refused_; }

 private:
  static constexpr int kFirstPatience = 3;
  struct Failure {
    std::uint64_t deliveries{0};  ///< The endpoint had taken so many when the event last failed.
    Duration put_off{0};          ///< The event was last put off for so long.
    /// So often it has failed since it last stepped back. Others may have failed in between, because probes take turns
    /// between new events and those that are due again.
    int count{0};
    bool has_stepped_back{false};
  };
  struct AtEndpoint {
    std::uint64_t deliveries{0};
    std::map<std::int64_t, Failure> failed{};  ///< The key is the event's id.
    std::int64_t last{0};
    /// At so many failures an event steps back. The number doubles, since each step back is a write.
    int patience{kFirstPatience};
    /// The same for an event's first step back, which the repeated ones of another event must not keep putting off.
    int first_patience{kFirstPatience};
    int stepped_back{0};  ///< So many different events have.
  };

  /// Returns for how long to put off an event that was refused before, if its endpoint has taken another one since.
  [[nodiscard]] std::optional<Duration> put_off(const Event& event, const Outcome& outcome);
  void note_delivery(const Event& event, const Outcome& outcome);

  std::atomic<bool> were_refused_{false};
  std::mutex mutex_;
  std::map<Endpoint, AtEndpoint> endpoints_;
  std::size_t remembered_{0};  ///< No more events than this are in them.
};

/// Keeps a route's batches at a size that passes, after a larger one has taken long and failed. Thread-compatible.
class BatchLimit {
 public:
  [[nodiscard]] std::size_t most() const noexcept { return most_; }
  /// `usual` is the size of a batch without this limit.
  void learn(std::span<const Outcome> outcomes, Duration took, std::size_t usual);

 private:
  static constexpr std::size_t kNone = std::numeric_limits<std::size_t>::max();
  static constexpr int kFirstPatience = 8;

  std::size_t most_{kNone};
  Duration failed_after_{0};
  int passed_{0};                 ///< So many batches have passed at this size.
  int patience_{kFirstPatience};  ///< After so many, a larger one is tried although their times promise nothing.
};

}  // namespace waybill
