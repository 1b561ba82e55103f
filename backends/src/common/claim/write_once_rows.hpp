#pragma once
// The SQL side of write-once delivery, for Waybill's own table. The statements are in
// sql/DIALECT/queries/write_once.sql.

#include "common/open_store.hpp"
#include "waybill/detail/write_once_table.hpp"

namespace waybill::backends {

/// Returns false if the claim depends on a note that refuses it. Call it in the claim's transaction.
[[nodiscard]] bool is_allowed(Statements& statements, const ClaimRequest& request);

/// Reads the rows of a dialect's `new_events`, whose parameters are bound.
[[nodiscard]] NewEvents read_new_events(Statement& list, const NewEventsRequest& request);

/// `needs_repair` says whether the dialect's claim would change more in that row than its state.
[[nodiscard]] UnclaimedEvents read_rows(Table& table, std::span<const std::int64_t> ids, std::size_t max_bytes,
                                        const std::function<bool(const Statement&, Event&)>& needs_repair);

/// Keeps rollups out until the transaction ends, and returns their cursor.
using RollupCursor = std::function<std::int64_t()>;
/// Implements IWriteOnceTable::complete() within a transaction. It purges if `rollup_cursor` is not empty.
/// `update` is the dialect's `complete_rows`.
[[nodiscard]] std::vector<SettleStatus> complete_rows(Table& table, std::string_view update,
                                                      std::span<const Completion> events,
                                                      const RollupCursor& rollup_cursor);

/// Has the methods that are the same in all dialects.
class SqlWriteOnceTable : public IWriteOnceTable {
 public:
  explicit SqlWriteOnceTable(OpenStore& store) : open_store_(store) {}

  std::optional<Timestamp> last_position() final;
  std::vector<std::string> note_names(std::string_view prefix) final;
  void erase_notes(std::span<const std::string> names) final;
  bool set_notes(std::span<const Note> notes) final;

 private:
  OpenStore& open_store_;
};

}  // namespace waybill::backends
