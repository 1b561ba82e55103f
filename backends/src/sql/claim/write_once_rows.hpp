#pragma once
// The SQL side of write-once delivery, for Waybill's own table.
//
// In write-once mode a relay reads new events without claiming them, delivers them, and only then updates their rows,
// which saves one write for each event. Since no claim protects a row in between, complete_rows() locks each row and
// checks that it is still the same new event before it marks the row as delivered. The statements are in
// sql/DIALECT/queries/write_once.sql.

#include "core/internal/write_once_table.hpp"
#include "sql/open_store.hpp"

namespace waybill::backends {

/// Returns false if the request's ClaimRestriction names a note whose value forbids the claim. Call it in the
/// claim's transaction.
[[nodiscard]] bool is_claim_allowed(Statements& statements, const ClaimRequest& request);

/// Runs a database's query `new_events`, whose parameters the caller has bound, and collects the ids that it lists.
[[nodiscard]] NewEvents read_new_events(Statement& list, const NewEventsRequest& request);

/// Reads the events with these ascending ids, without claiming them, until `max_bytes` is used up. `needs_repair`
/// returns whether a claim would change more in a row than its state, in which case the result has `needs_claim` set.
[[nodiscard]] UnclaimedEvents read_rows(Table& table, std::span<const std::int64_t> ids, std::size_t max_bytes,
                                        const std::function<bool(const Statement&, Event&)>& needs_repair);

/// Keeps rollups out until the transaction ends, and returns their cursor.
using RollupCursor = std::function<std::int64_t()>;
/// Implements IWriteOnceTable::complete() within a transaction. `update` is the database's statement `complete_rows`.
/// If `rollup_cursor` is given and the store has no subscriptions, the delivered rows are purged instead of updated.
[[nodiscard]] std::vector<SettleStatus> complete_rows(Table& table, std::string_view update,
                                                      std::span<const Completion> events,
                                                      const RollupCursor& rollup_cursor);

/// Implements the methods of IWriteOnceTable that are the same in all databases.
class SqlWriteOnceTable : public IWriteOnceTable {
 public:
  explicit SqlWriteOnceTable(OpenStore& store) : open_store_(store) {}

  std::optional<Timestamp> last_position() final;
  std::vector<std::string> note_names(std::string_view prefix) final;
  void erase_notes(std::span<const std::string> names) final;

 private:
  OpenStore& open_store_;
};

}  // namespace waybill::backends
