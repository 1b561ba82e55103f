#pragma once
// Decides which events a size-limited SQLite store drops first when it is full (see sqlite_buffer.hpp). The option
// `drop_order` divides events into classes by their topic and channel. An index on each event's class finds the next
// events to drop without reading the others.

#include "sqlite/sqlite_statement.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

/// The values are those of the SQL text `drop_stage`. Events in progress are in neither.
enum class DropStage { waiting = 1, finished = 2 };

/// The oldest events of one class, which are the next to be removed.
struct DropCandidates {
  std::vector<std::int64_t> ids{};
  std::size_t rank{0};  ///< The class with the rank 0 is dropped first.
};

/// Implements SqliteOptions::drop_order for biz_outbox_event. It is immutable. Prepared statements are cached with its
/// classes in them, so a Statements must only ever meet one order.
class DropOrder {
 public:
  /// Returns nullptr for options without an order. Throws ConfigError.
  template <class Options>
  [[nodiscard]] static std::unique_ptr<const DropOrder> of(const Options& options) {
    if (options.drop_order.empty()) return nullptr;
    const bool drops = options.on_full == OnFull::drop_oldest && (options.max_events != 0 || options.max_bytes != 0);
    return std::unique_ptr<const DropOrder>(new DropOrder(options.drop_order, drops));
  }

  /// Within a write transaction, before next_to_drop(): creates the index, or replaces that of another order.
  void ensure_index(Statements& statements) const;
  /// Returns up to `most` events of the lowest class that has any. `not_needed_condition` is a further condition, if
  /// not empty.
  [[nodiscard]] DropCandidates next_to_drop(Statements& statements, DropStage stage, std::int64_t most,
                                            const std::string& not_needed_condition = {}) const;
  [[nodiscard]] std::size_t rank_of(Statements& statements, const NewEvent& event) const;
  void count_dropped(Statements& statements, const DropCandidates& dropped) const;

 private:
  DropOrder(std::vector<RoutePattern> classes, bool drops);

  std::vector<RoutePattern> drop_classes_;
  std::string rank_sql_;  ///< This SQL expression is the only place that tells an event's class.
  std::string create_index_sql_;
};

/// Reads what DropOrder::count_dropped() has counted, under any order.
[[nodiscard]] std::vector<DroppedClass> dropped_by_class(Statements& statements);

}  // namespace waybill::sqlite
