#pragma once
// Where the state of an adopted table is kept when several filters divide its rows.

#include "common/table_facts.hpp"
#include "waybill/finding.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

struct FilterState {
  std::string delivery_table;
  std::string scope;                ///< that notes, attempts, counters and subscriptions are kept under
  std::vector<Finding> findings{};  ///< Warnings that the state is shared with another filter.
  std::string note_name{};
  std::string note{};     ///< What `init` has to write there; empty: nothing.
  std::string remarks{};  ///< What `init` has to say of it.
};

/// As `init` has decided it. A note lists the filters that it has met.
[[nodiscard]] FilterState state_of_filter(Statements& statements, const TableModel& model);
/// For `init`, which writes the note. A new filter that has a row in common with a known one is taken for an edit of
/// that, and goes on with its state. Any other gets a state of its own.
[[nodiscard]] FilterState decide_filter(Statements& statements, const TableModel& model, const TableFacts& facts);

/// The note that says which table a delivery table serves.
[[nodiscard]] inline std::string served_note(const Driver& driver, const std::string& delivery_table) {
  return driver.kept_name("table of " + delivery_table);
}

}  // namespace waybill::backends
