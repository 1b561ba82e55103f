#pragma once
// Decides where an existing table's delivery state is kept when relays select its rows with different filters.
//
// Two filters that select different rows, such as one for each tenant, need separate delivery tables, pauses and
// subscriptions. But a filter that was merely edited must keep its state. `init` tells the cases apart by whether the
// filters have a row in common.

#include "core/internal/notes.hpp"
#include "sql/schema/table_facts.hpp"
#include "waybill/finding.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

/// Where the state for one filter is kept, and what `init` has to record and report about it.
struct FilterStateLocation {
  std::string delivery_table;
  std::string note_scope;           ///< The name under which notes, attempts, counters and subscriptions are kept.
  std::vector<Finding> findings{};  ///< Warnings that the state is shared with another filter.
  std::string note_name{};
  std::string note_to_write{};     ///< The value that `init` must write to that note, or empty.
  std::string decision_message{};  ///< What `init` logs about the decision.
};

/// Returns the state that `init` assigned to the model's filter. A note lists all filters that `init` has seen.
[[nodiscard]] FilterStateLocation state_location_of_filter(Statements& statements, const TableModel& model);
/// Returns the delivery tables of all filters that `init` has seen on the model's table.
[[nodiscard]] std::vector<std::string> delivery_tables_of_filters(Statements& statements, const TableModel& model);
/// Assigns a state to the filter; the caller writes the note. A new filter that shares a row with a known one counts as
/// an edit of it and continues with its state. Any other filter gets a state of its own.
[[nodiscard]] FilterStateLocation assign_state_to_filter(Statements& statements, const TableModel& model,
                                                         const TableFacts& facts);

/// Returns the note that records which table a delivery table serves.
[[nodiscard]] inline auto source_table_entry(const Driver& driver, const std::string& delivery_table) {
  return notes::kServedTable.with_name(driver.kept_name(notes::named(notes::kServedTable, delivery_table)));
}

}  // namespace waybill::backends
