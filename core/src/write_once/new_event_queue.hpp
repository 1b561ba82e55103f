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

#include "aggregate_hash.hpp"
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
  const IEventRepository* worker;  ///< Only this connection may claim the row, or it would race with the settlement.
  std::optional<Token> claimed{};  ///< The token is set once the row is in progress, as after any claim.
  bool replaced{false};            ///< That claim has found the row changed, or another event under its id.
  bool lost{false};                ///< Another relay has had its partition since.
  bool gone{false};                ///< A claim has found that the row is no longer this new event, as after a cancel.
  bool noted{false};               ///< It is gone, and was taken to be under way for note_late_cancels().

  /// Returns whether its row would let a claim take the event, so that only the lease keeps others from it.
  [[nodiscard]] bool is_open() const noexcept { return !claimed && !gone; }
};
using Flights = std::map<std::int64_t, Flight>;

/// What the workers of a relay are doing, which a choice must keep clear of.
struct Underway {
  Flights flights{};
  UnwrittenRows unwritten{};
  std::vector<const RouteFilter*> usual_claims{};  ///< The routes of running claims that may take any new event.
  /// When usual claims have last taken events of these aggregates. It only tells a short wait from a long one.
  std::unordered_map<std::uint64_t, Timestamp> claimed_at{};
};

/// A worker that was crowded claims as usual for so long, before it tries again without.
inline constexpr Duration kCrowdedFor = std::chrono::seconds{5};

/// The events behind very many followers of brief deliveries are searched so often.
inline constexpr Duration kSearchInterval = std::chrono::milliseconds{500};

struct Choice {
  std::vector<Event> events{};  ///< They are as their rows are, and ascend.
  bool needs_claim{false};
  bool crowded{false};  ///< Too many events can't be taken. Only the store's own claim gets past them.
  bool listed{false};   ///< The list was made for this choice.
  bool more{false};     ///< Choose again at once.
  bool waits{false};    ///< More may be chosen in a moment, when other workers have gone on.
  /// The followers of brief deliveries hide what is behind them. If these are the worker's own, it chooses again when
  /// it settles them, and need not poll.
  bool waits_for_own{false};
};

/// Thread-compatible.
class NewEventQueue {
 public:
  /// Takes events out of the queue, for the request's partitions and routes, and in order if it says so. The
  /// list is of the partitions `listed`, which must include the request's.
  [[nodiscard]] Choice choose(IEventRepository& store, const ClaimRequest& request, Partitions listed,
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
    bool operator==(const Passed&) const = default;
  };
  struct Entry {
    std::int64_t id;
    std::shared_ptr<const Passed> passed{};  ///< The followers of one event mostly share it.
    bool gone{false};
    bool follows_briefly{false};  ///< It was last passed over for a brief delivery, and is read when its turn comes.
  };
  class Walk;

  [[nodiscard]] bool may_list(const Underway& underway, Timestamp now) const;
  /// Returns whether the list has cost too much to be replaced yet.
  [[nodiscard]] bool must_use_list() const noexcept { return is_costly_ && chosen_ < repaid_at_; }
  /// `known` of the ids will be of events that are chosen already. It raises the limits in `asked` as needed.
  [[nodiscard]] NewEvents read_list(IWriteOnceTable& table, NewEventsRequest& asked, std::size_t known, Timestamp now);
  void list(IWriteOnceTable& table, const ClaimRequest& request, const Underway& underway, Timestamp now);
  [[nodiscard]] bool finds_event_behind(IEventQueries& store, Walk& walk, Timestamp now);
  void block(std::uint64_t aggregate, std::int64_t id);

  std::deque<Entry> entries_;
  std::unordered_map<std::uint64_t, std::int64_t> blockers_;  ///< The first id that each aggregate waits for.
  std::optional<Timestamp> first_due_;
  std::optional<Timestamp> listed_at_;  ///< The time is empty when there is no list.
  Timestamp keys_since_{};              ///< Passed events were last read then, or are left to usual claims until then.
  std::int64_t searched_to_{0};         ///< Up to this id, finds_event_behind() has found nothing.
  Timestamp searched_at_{};
  Partitions partitions_;
  bool outdated_{false};
  bool truncated_{false};
  bool incomplete_{false};
  bool is_costly_{false};       ///< The list has read very many blockers.
  Timestamp costly_at_{};       ///< The last such list was made then.
  std::uint64_t repaid_at_{0};  ///< It has been worth its cost once `chosen_` has reached this.
  std::size_t relisted_{0};     ///< The last list had to read the ids of so many unwritten rows.
  std::uint64_t chosen_{0};
  std::uint64_t progress_at_list_{0};
  std::size_t event_bytes_{std::size_t{64} << 10U};  ///< The average of the last read; a guess before the first.
};

}  // namespace waybill::write_once
