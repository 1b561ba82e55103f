#pragma once
// No server announces every change, so a relay asks for work many times a second. These questions are kept cheap.

#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

#include "common/statements.hpp"

namespace waybill::remote {

/// The first few pending and failed events of the claim index. In a quiet store these are all there are, and this one
/// read replaces the scans of a claim. A value that was not read knows nothing.
struct IndexFront {
  /// The kinds are in the order of the index.
  enum class Kind { fresh, scheduled, scheduled_later, dead, retry, retry_later, end };
  struct Entry {
    std::int64_t id;
    Kind kind;
    std::int64_t tries;  ///< The count is 0 unless the index has retry_count.
  };

  /// Returns whether `entries` has every event of that kind.
  [[nodiscard]] bool has_all(Kind kind) const noexcept { return kind < cut_at; }
  /// Returns whether it is known that there is no event of that kind.
  [[nodiscard]] bool lacks(Kind kind) const noexcept;

  std::vector<Entry> entries{};
  Kind cut_at{Kind::fresh};
};

/// Hashes that change when there may be something to claim.
struct WorkSigns {
  std::uint64_t due{0};   ///< The hash is 0 if no event is due. Set it to 0 to make any due event count as news.
  std::uint64_t dead{0};  ///< With one dead event less, an ordered aggregate may move.
  std::int64_t table{0};  ///< See Table::sign().

  /// Events that others have taken are no news, unless some are left, which may have been waiting for them.
  [[nodiscard]] bool is_news_after(const WorkSigns& before) const noexcept {
    return (due != 0 && due != before.due) || dead != before.dead || table != before.table;
  }
};

/// Reads the signs of work, mostly with one short read of the claim index. It is thread-confined.
///
/// Retries and flow control that lie behind the front go unnoticed until the next claim. While due events that nobody
/// takes fill the front, it looks at the newest of them instead, and counts all kinds ten times a second.
class WorkWatch {
 public:
  WorkWatch(backends::Statements& statements, bool seed_index) : statements_(statements), seed_index_(seed_index) {}

  [[nodiscard]] IndexFront read_front();
  /// Returns the signs for a claim that begins at `now` with this front.
  [[nodiscard]] WorkSigns signs_at_claim(const IndexFront& front, Timestamp now);
  [[nodiscard]] WorkSigns signs();
  /// Returns whether something has happened that the last signs don't show: there is a new due time, a lease has run
  /// out, or an event behind the front has become due or is no longer dead.
  [[nodiscard]] bool has_other_news();

 private:
  WorkSigns signs_of(const IndexFront& front);
  WorkSigns crowded_signs();
  bool has_news_behind_front();

  backends::Statements& statements_;
  bool seed_index_;
  Timestamp claimed_at_{};
  std::uint64_t counts_{0};  ///< A hash of the last counts.
  std::chrono::steady_clock::time_point count_again_{};
  bool is_cut_{false};        ///< There were more events than the last front had.
  std::uint64_t waiting_{0};  ///< A hash of those in it that wait for a time.
  // These are as has_other_news() has last told of them, or a claim has seen them.
  std::uint64_t known_waiting_{0};
  std::uint64_t known_expired_{0};
  std::int64_t known_due_{0};
  std::optional<std::int64_t> known_dead_;
};

}  // namespace waybill::remote
