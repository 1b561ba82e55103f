#pragma once
// What a relay asks of a store: to claim due events for a lease, and to settle them with their outcomes.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/partitions.hpp"
#include "waybill/routing.hpp"

namespace waybill {

enum class Ordering {
  none,
  aggregate,  ///< an event waits for every earlier unsettled event of its aggregate that is not in the same claim
};

/// What a dead event at the head of its aggregate does to those behind it.
enum class DeadHead { block, skip };

struct ClaimRestriction;

struct ClaimRequest {
  std::string owner;       ///< 1..128 characters; names the claimer in `locked_by`
  std::size_t limit{100};  ///< at most so many events; from 1
  Duration lease{std::chrono::seconds{30}};
  Ordering ordering{Ordering::none};
  DeadHead dead_head{DeadHead::block};
  RouteFilter routes;  ///< empty: every event
  unsigned retry_percent{
      25};  ///< share of the claim kept for due retries, and the same again for due scheduled events; lent when unused
  std::size_t max_bytes{0};  ///< of its events, as ClaimBudget (byte_budget.hpp) counts; 0: no bound
  bool probe{false};  ///< one event for a destination that is down: a store may write it down only when it gets through
  Partitions partitions{};  ///< only events of these; a store that does not heed it loses speed, nothing else
  /// A number other than in the claim before asks for a full scan: the store puts nothing off (see
  /// ClaimResult::rescan_in), and says `more` until it has seen every event.
  std::uint64_t full_scan{0};
  /// The restriction is set only for a store that supports write-once, and must outlive the call.
  const ClaimRestriction* restriction{nullptr};
  // A relay sets these two while the oldest events may all be bad. A store that ignores them only delays good events.
  /// New events are taken from the end: the first waiting event of each of the newest aggregates that can go.
  bool newest_first{false};
  /// Unless it is 0, the retries are the newest one and others that this seed draws, instead of those due longest.
  std::uint64_t probe_seed{0};
  /// A retry must bring the later events of its aggregate along, which a write-once connection otherwise leaves out.
  bool needs_followers{false};
};

/// How many places of a claim are kept for due retries and for due scheduled events. A claim looks at retries up to
/// their share, scheduled ones up to theirs, new ones for all the rest, and lends what is left to retries, then to
/// scheduled. Claims of fewer than 3 take turns instead: `turn` counts the claims of one repository instance.
struct ClaimShares {
  std::size_t retries{0};
  std::size_t scheduled{0};
};
[[nodiscard]] ClaimShares claim_shares(std::size_t limit, unsigned retry_percent, std::uint64_t turn) noexcept;

struct ClaimResult {
  std::vector<Event> events;          ///< in id order, each in progress and held by the owner
  bool more{false};                   ///< the store stopped looking before it had seen all: claim again at once
  std::optional<Timestamp> next_due;  ///< of the earliest event not due yet; only when fewer than `limit` were taken
  /// Unfit rows of an adopted table that this claim made dead: only id, number, type, channel, topic and reason.
  std::vector<Event> dead{};
  bool at_rest{false};  ///< no event is leased or waits for a time, and wait_for_work() will tell of any change
  /// The store has put off a costly scan that may find events: claim again after so long, even if nothing else happens.
  std::optional<Duration> rescan_in{};
  bool limited{false};  ///< There may be work that must wait for `rescan_in`, so a drain is not over.
};

/// The outcome of a claimed event.
struct Settlement {
  Token token;
  Command command{Command::succeed};         ///< succeed, fail, reject, release or expire
  std::optional<Timestamp> next_retry_time;  ///< fail, expire: when again; release: due at (nullopt: at once)
  std::string reason;                        ///< fail, reject, expire
  bool cancel_if_dead{false};                ///< an event that this settlement makes dead is cancelled in the same step
  // For the history of attempts only:
  std::string route{};  ///< fail, reject: where the event was to go
  Duration took{0};     ///< and how long its batch took
  /// If another transaction has locked the event's row, answer SettleStatus::locked instead of waiting for it.
  bool skip_locked{false};
  /// With `fail`. A charge that leaves no attempt has no next time.
  std::optional<AttemptCharge> charge{};
};

enum class SettleStatus {
  applied,
  fenced,  ///< the token is no longer valid: nothing was changed
  /// Another transaction has locked the row: nothing was changed, so try again later. Only stores with row locks say
  /// so, and only of extend() and of a settlement with `skip_locked`. A write-once connection says so of any success.
  locked,
};

struct ExchangeResult {
  std::vector<SettleStatus> settled;
  ClaimResult claimed;
};

/// An event in progress whose lease has run out, or that has none.
struct ExpiredLease {
  Token token;
  std::string event_type;
  std::int32_t retry_count{0};
  std::int32_t max_retry_count{0};
  std::string publish_channel;
  std::optional<std::string> topic{};
  std::optional<Timestamp> unleased_since{};  ///< The last change of a row that another program has given no lease.
  bool has_due_time{false};                   ///< The row has a due time, and no failure has overwritten it yet.
};

}  // namespace waybill
