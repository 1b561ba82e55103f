#pragma once
// The order of publication: epochs, sequences, positions.

#include <cstdint>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "waybill/published.hpp"

namespace waybill::transports {

/// Where the publisher stands.
struct Head {
  std::string epoch;
  std::int64_t sequence{0};          ///< of the last event
  std::optional<Position> position;  ///< of the last event
  std::optional<Position> first;     ///< of the first event of the epoch
  std::string owner;                 ///< whose claim the last event was
};

/// Numbers events as they are published. An epoch ends when an event does not stand above the last one (the clock was
/// set back), and before the topics become too many to remember. Thread-safe.
class Publication {
 public:
  struct Numbers {
    std::string epoch;
    std::int64_t sequence{0};
    std::int64_t previous{0};
    Position position{};
  };

  Publication();
  /// What the event gets if it is published next.
  [[nodiscard]] Numbers propose(const Event& event);
  /// It is.
  void accept(const Event& event);
  [[nodiscard]] Head head() const;
  /// Begins a new epoch, at which subscribers ask for a replay, and so learn of events that are gone.
  void interrupt();

 private:
  static constexpr std::size_t kMostTopics = 100'000;
  void begin_epoch();

  mutable std::mutex mutex_;
  Head head_;
  std::unordered_map<std::string, std::int64_t> last_by_topic_;
};

/// The places of the events in the order of their positions, unless that would put events of an aggregate out of the
/// order given: then as they are. (A claim may be taken in steps, each with a time of its own.)
[[nodiscard]] std::vector<std::size_t> publishing_order(std::span<const Event> events);

}  // namespace waybill::transports
