#pragma once
// Chooses the index in which an ordered claim on SQLite finds the earlier events of an aggregate.
//
// The whole index, idx_outbox_order, has all unfinished events by aggregate. In a long backlog each event changes a
// different page of it, twice, which is expensive. Write-once delivery reads new events in the order of their ids and
// seldom needs it. So its claims use the smaller idx_outbox_held, which leaves out new events, and read the few new
// events before a candidate from the table. Creating the whole index is "deferred" until it is needed.

#include "sqlite/schema/sqlite_schema.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {

/// Tracks, for one connection, which of the two indexes exists and which is needed. Thread-confined.
class OrderIndex {
 public:
  explicit OrderIndex(Statements& statements) : statements_(statements) {}

  /// Returns whether create() must be called before a claim. `may_defer` says that the claim is a write-once relay's.
  [[nodiscard]] bool is_missing(Ordering ordering, bool may_defer) {
    if (ordering == Ordering::aggregate && known_index_ != KnownIndex::full && (!may_defer || is_file_large()))
      ask_for_whole();
    return wants_full_index_ || (ordering == Ordering::aggregate && known_index_ == KnownIndex::none);
  }
  /// Call it in a write transaction, and note_created() after its commit. The whole index is never dropped, because
  /// a relay of an earlier release relies on it once it has seen it.
  void create() {
    wants_full_index_ = wants_full_index_ || has_index(statements_, kFullIndexName);
    if (!wants_full_index_) return ensure_index(statements_, kPartialIndexName, sql::sqlite::held_index);
    ensure_index(statements_, kFullIndexName, sql::sqlite::order_index);
    if (has_index(statements_, kPartialIndexName)) statements_.get(sql::sqlite::forget_held_index).run();
  }
  void note_created() noexcept {
    known_index_ = std::exchange(wants_full_index_, false) ? KnownIndex::full : KnownIndex::partial;
  }
  void forget() noexcept { known_index_ = KnownIndex::none; }
  void ask_for_whole() noexcept { wants_full_index_ = true; }

  /// Returns whether idx_outbox_order exists. Call it in the claim's transaction, since another connection may have
  /// replaced the smaller index by it. In that case the next create() and note_created() only bring this object up to
  /// date.
  [[nodiscard]] bool is_whole() {
    if (known_index_ == KnownIndex::full) return true;
    if (!full_index_.exists(statements_)) return false;
    ask_for_whole();
    return true;
  }
  [[nodiscard]] bool is_deferred() {
    return !full_index_.exists(statements_) &&
           (known_index_ == KnownIndex::partial || has_index(statements_, kPartialIndexName));
  }
  /// If the file has grown too large to defer the whole index any longer, makes the next claim create it and returns
  /// true.
  [[nodiscard]] bool request_full_index_if_overdue() {
    if (known_index_ != KnownIndex::full && is_file_large() && is_deferred()) ask_for_whole();
    return wants_full_index_;
  }

 private:
  static constexpr std::string_view kFullIndexName = "idx_outbox_order";
  static constexpr std::string_view kPartialIndexName = "idx_outbox_held";
  /// Creating an index reads the whole table, and the application can't write meanwhile. This bounds that time.
  static constexpr std::int64_t kMaxPagesToIndex = 131'072;
  enum class KnownIndex { none, partial, full };

  [[nodiscard]] bool is_file_large() { return statements_.integer("PRAGMA page_count") > kMaxPagesToIndex; }

  Statements& statements_;
  KnownIndex known_index_{KnownIndex::none};
  bool wants_full_index_{false};
  OptionalIndex full_index_{kFullIndexName};
};

}  // namespace waybill::sqlite
