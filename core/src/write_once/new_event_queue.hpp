#pragma once
// Chooses new events without a claim.
//
// The ids of all new events, up to some id, are listed from the front in one snapshot, together with the other
// unfinished events. Whatever was committed before a listed event is then known too, so the list can be worked off in
// order without asking the store about aggregates. Late commits and smaller ids come with the next list.

#include <deque>
#include <map>
#include <memory>
#include <unordered_map>

#include "write_once/unwritten_rows.hpp"

namespace waybill::write_once {

/// What decides whether a claim may take an event.
struct EventKeys {
  explicit EventKeys(const Event& event);

  [[nodiscard]] Partitions partition() const noexcept {
    return {std::uint64_t{1} << (partition_hash % Partitions::kCount)};
  }
  bool operator==(const EventKeys&) const = default;

  std::uint64_t aggregate;  ///< A hash. Two aggregates with the same one only wait for each other.
  std::uint32_t partition_hash;
  std::string publish_channel;
  std::optional<std::string> topic;
};

/// An event between its choice and its settlement.
struct Flight {
  EventKeys keys;
  std::size_t route;  ///< The route of the lease.
  Token token;
  Completion completion;
  std::optional<Token> claimed{};  ///< The token is set once the row is in progress, as after any claim.
  bool replaced{false};            ///< That claim has found the row changed, or another event under its id.
  bool lost{false};                ///< Another relay has had its partition since.
};
using Flights = std::map<std::int64_t, Flight>;

/// What the workers of a relay are doing, which a choice must keep clear of.
struct Underway {
  Flights flights{};
  UnwrittenRows unwritten{};
  std::vector<const RouteFilter*> usual_claims{};  ///< The routes of running claims that may take any new event.
};

/// A worker that was crowded claims as usual for so long, before it tries again without.
inline constexpr Duration kCrowdedFor = std::chrono::seconds{5};

struct Choice {
  std::vector<Event> events{};  ///< They are as their rows are, and ascend.
  bool needs_claim{false};
  bool crowded{false};  ///< Too many events can't be taken. Only the store's own claim gets past them.
  bool listed{false};   ///< The list was made for this choice.
  bool more{false};     ///< Choose again at once.
  bool waits{false};    ///< More may be chosen in a moment, when other workers have gone on.
};

/// Thread-compatible.
class NewEventQueue {
 public:
  /// Takes events out of the queue, for the request's partitions and routes, and in order if it says so. The
  /// list is of the partitions `listed`, which must include the request's.
  [[nodiscard]] Choice choose(IWriteOnceTable& table, const ClaimRequest& request, Partitions listed,
                              const Underway& underway, Timestamp now);
  /// An event that was chosen is not delivered, so its followers must wait and the next list must have it again.
  void give_back(std::int64_t id, const EventKeys& keys);
  /// Rows have changed, so the next choice should make a new list.
  void outdate() noexcept { outdated_ = true; }
  /// The next choice must make a new list.
  void forget() noexcept;

  /// Returns the earliest time of a retry or a delayed event, as far as it is known.
  [[nodiscard]] std::optional<Timestamp> first_due() const noexcept { return first_due_; }
  void note_due(Timestamp time) noexcept { first_due_ = std::min(first_due_.value_or(time), time); }

 private:
  /// What is kept of an event that was read and passed over, so that other choices need not read it.
  struct Passed {
    EventKeys keys;
    std::string event_type;
    std::string routing_key;
    std::size_t weight;
    bool deleted;
  };
  struct Entry {
    std::int64_t id;
    std::unique_ptr<Passed> passed{};
    bool gone{false};
  };
  class Walk;

  [[nodiscard]] bool may_list(const Underway& underway, Timestamp now) const;
  void list(IWriteOnceTable& table, const ClaimRequest& request, const Underway& underway, Timestamp now);
  void block(std::uint64_t aggregate, std::int64_t id);

  std::deque<Entry> entries_;
  std::unordered_map<std::uint64_t, std::int64_t> blockers_;  ///< The first id that each aggregate waits for.
  std::optional<Timestamp> first_due_;
  std::optional<Timestamp> listed_at_;  ///< The time is empty when there is no list.
  Timestamp keys_since_{};              ///< Passed events were last read then, or are left to usual claims until then.
  Partitions partitions_;
  bool outdated_{false};
  bool truncated_{false};
  bool incomplete_{false};
  std::size_t relisted_{0};  ///< The last list had to read the ids of so many unwritten rows.
  std::uint64_t chosen_{0};
  std::uint64_t progress_at_list_{0};
  std::size_t event_bytes_{std::size_t{64} << 10U};  ///< The average of the last read; a guess before the first.
};

}  // namespace waybill::write_once
