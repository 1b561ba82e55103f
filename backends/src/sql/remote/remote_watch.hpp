#pragma once
// Tells an idle relay cheaply whether there may be something to claim. No server announces every change, so a relay
// polls many times a second, and a full claim each time would load the server.
//
// Instead, a poll reads the first few entries (the "front") of the claim index, which is the index on status and due
// time. It hashes them into "change tokens", and the relay claims only if those differ from the last ones.

#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

#include "sql/statements.hpp"

namespace waybill::remote {

/// The first few pending and failed events in the claim index. In a quiet store these are all there are, and this one
/// read replaces the scans of a claim. A default-constructed value stands for "not read", and rules nothing out.
struct ClaimIndexFront {
  /// The kinds are in the order of the index. `fresh` is a new event, and `_later` means that it is not due yet.
  enum class Kind { fresh, scheduled, scheduled_later, dead, retry, retry_later, end };
  struct Entry {
    std::int64_t id;
    Kind kind;
    std::int64_t retry_count;  ///< The count is 0 unless the index has retry_count.
  };

  /// Returns whether `entries` has every event of that kind.
  [[nodiscard]] bool has_all(Kind kind) const noexcept { return kind < first_incomplete_kind; }
  /// Returns whether it is known that there is no event of that kind.
  [[nodiscard]] bool is_known_empty(Kind kind) const noexcept;

  std::vector<Entry> entries{};
  Kind first_incomplete_kind{Kind::fresh};  ///< The first kind of which events may be missing from `entries`.
};

/// Hashes that change when there may be something to claim.
struct ChangeTokens {
  std::uint64_t due_events_hash{0};    ///< 0 if no event is due. Set it to 0 to make any due event count as a change.
  std::uint64_t dead_events_hash{0};   ///< When a dead event goes, its aggregate may move on.
  std::int64_t table_change_token{0};  ///< See Table::change_token().

  /// Returns whether a claim is worthwhile. It is not if other relays have taken all due events. If some are left, it
  /// is, because they may have been waiting for the ones that were taken.
  [[nodiscard]] bool indicates_work_since(const ChangeTokens& before) const noexcept {
    return (due_events_hash != 0 && due_events_hash != before.due_events_hash) ||
           dead_events_hash != before.dead_events_hash || table_change_token != before.table_change_token;
  }
};

/// Computes ChangeTokens, usually with one short read of the claim index. Thread-confined.
///
/// Changes beyond the ClaimIndexFront, such as a retry that becomes due, do not show in the tokens until the next
/// claim. If due events that nobody takes fill the whole ClaimIndexFront, new events would never appear in it. The
/// tokens then hash the newest due events instead, and the counts of all kinds, which are refreshed ten times a second.
class NewWorkDetector {
 public:
  /// `index_has_retry_count` says that the claim index has retry_count as its third column.
  NewWorkDetector(backends::Statements& statements, bool seed_index)
      : statements_(statements), index_has_retry_count_(seed_index) {}

  [[nodiscard]] ClaimIndexFront read_claim_index_front();
  /// Returns the tokens for a claim that begins at `now` with this front.
  [[nodiscard]] ChangeTokens tokens_at_claim(const ClaimIndexFront& front, Timestamp now);
  [[nodiscard]] ChangeTokens change_tokens();
  /// Returns whether something has happened that the last tokens don't show: there is a new due time, a lease has
  /// expired, or an event beyond the front has become due or is no longer dead.
  [[nodiscard]] bool has_changes_beyond_tokens();

 private:
  ChangeTokens tokens_from_index_front(const ClaimIndexFront& front);
  ChangeTokens tokens_for_full_front();
  bool has_changes_beyond_front();

  backends::Statements& statements_;
  bool index_has_retry_count_;
  Timestamp last_claim_at_{};
  std::uint64_t event_counts_hash_{0};  ///< A hash of the last counts.
  std::chrono::steady_clock::time_point next_count_at_{};
  bool was_front_truncated_{false};    ///< There were more events than the last front had.
  std::uint64_t not_yet_due_hash_{0};  ///< A hash of the front's events that are not due yet.
  // The state that has_changes_beyond_tokens() last reported or that a claim has seen, so that each change is reported
  // once.
  std::uint64_t reported_not_yet_due_hash_{0};
  std::uint64_t reported_expired_hash_{0};
  std::int64_t reported_due_count_{0};
  std::optional<std::int64_t> reported_dead_count_;
};

}  // namespace waybill::remote
