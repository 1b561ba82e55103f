// Decides which delivery table keeps the state of an existing table's rows when relays select those rows with different
// SQL filters. The known filters of a table are kept in a note.
//
// Filters that select different rows, such as one for each tenant, each need a delivery table of their own and a
// "scope": the name under which pauses, partitions and subscriptions are kept. But a filter that was merely edited must
// keep both. `init` takes a new filter for an edit of a known one if some row satisfies the two of them.

#include "features/adopted/adopted_filters.hpp"

#include "core/internal/fitted.hpp"
#include "features/adopted/adopted_columns.hpp"
#include "sql/dialect.hpp"
#include "sql/schema/schema.hpp"

namespace waybill::backends {
namespace {

// The note has `NAMED{DELIVERY_TABLE{SCOPE{FILTER}` for each KnownFilter. Braces can be the separators, because no name
// and no filter contains one.
constexpr const char* kFilterSeparator = "}";
constexpr const char* kFieldSeparator = "{";

struct KnownFilter {
  std::string requested_table;  ///< The delivery table that the model asked for.
  std::string delivery_table;
  std::string note_scope;
  std::string filter;
};
using KnownFilters = std::vector<KnownFilter>;

auto known_filters_entry(const Driver& driver, const TableModel& model) {
  return notes::kFilters.with_name(driver.kept_name(notes::named(notes::kFilters, model.table)));
}

/// Parses the note, which lists the newest filter first.
KnownFilters parse_known_filters(std::string_view note) {
  KnownFilters filters;
  for (const std::string& entry : split_at(note, kFilterSeparator))
    if (const auto fields = split_at(entry, kFieldSeparator); fields.size() == 4)
      filters.push_back({fields[0], fields[1], fields[2], fields[3]});
  return filters;
}

KnownFilters known_filters(Statements& statements, const TableModel& model) {
  return parse_known_filters(known_filters_entry(statements.driver(), model).read(statements));
}

/// Returns the newest filter that asked for the model's delivery table and satisfies `fits`, or nullptr.
template <class Fits>
const KnownFilter* first_filter(const KnownFilters& filters, const TableModel& model, Fits fits) {
  const auto found = std::find_if(filters.begin(), filters.end(), [&](const KnownFilter& one) {
    return one.requested_table == model.delivery_table && fits(one);
  });
  return found == filters.end() ? nullptr : &*found;
}

bool have_a_row_in_common(Statements& statements, const TableFacts& facts, const std::string& a, const std::string& b) {
  const Dialect& dialect = *statements.driver().dialect;
  const std::string text = expand_placeholders(statements.text("adopted_row_of_both"),
                                               {{"source", dialect.quoted_table(facts.name)},
                                                {"filter", dialect.normalized_filter_sql(facts, a)},
                                                {"other_filter", dialect.normalized_filter_sql(facts, b)}});
  try {
    return first_integer(*statements.driver().prepare(text)).has_value();
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::schema) throw;
    return true;  // The old filter names a column that is gone, so nobody uses it.
  }
}

}  // namespace

// A filter that `init` has not seen uses the state of the filter that has the delivery table which the model names.
FilterStateLocation state_location_of_filter(Statements& statements, const TableModel& model) {
  const KnownFilters filters = known_filters(statements, model);
  const KnownFilter* own =
      first_filter(filters, model, [&](const KnownFilter& one) { return one.filter == model.filter; });
  const KnownFilter* used = own != nullptr ? own : first_filter(filters, model, [](const KnownFilter& one) {
    return one.delivery_table == one.requested_table;
  });
  if (used == nullptr) return {model.delivery_table, model.table};
  FilterStateLocation state{used->delivery_table, used->note_scope};
  const auto warn = [&](const KnownFilter& other, const char* advice) {
    state.findings = {{Finding::Level::warning, "filter",
                       "table '" + model.table +
                           "': this filter shares pauses, partitions and subscriptions with the filter " + other.filter,
                       advice}};
  };
  for (const KnownFilter& other : filters)
    if (other.note_scope == used->note_scope && other.delivery_table != used->delivery_table)
      warn(other,
           "let one of them deliver all it has, give it a new delivery_table, run `waybill init`, and add its "
           "subscriptions anew");
  if (own == nullptr && !model.filter.empty()) warn(*used, "run `waybill init` with this filter");
  return state;
}

std::vector<std::string> delivery_tables_of_filters(Statements& statements, const TableModel& model) {
  std::vector<std::string> tables;
  for (const KnownFilter& one : known_filters(statements, model)) tables.push_back(one.delivery_table);
  return tables;
}

// Decides for `init` where the state of a filter goes. A known filter keeps its state. For a new one there are these
// cases:
// - It shares a row with a known filter, and continues with that one's state.
// - Other filters have asked for the same delivery table. It gets a table and a scope of its own.
// - Its delivery table is new, but another one already serves the application's table. It gets a scope of its own.
// - Otherwise it gets the state that state_location_of_filter() returns.
FilterStateLocation assign_state_to_filter(Statements& statements, const TableModel& model, const TableFacts& facts) {
  const bool has_notes = has_table(statements, "waybill_note");
  FilterStateLocation state =
      has_notes ? state_location_of_filter(statements, model) : FilterStateLocation{model.delivery_table, model.table};
  state.note_name = known_filters_entry(statements.driver(), model).name;
  const std::string note = has_notes ? known_filters_entry(statements.driver(), model).read(statements) : "";
  const KnownFilters filters = parse_known_filters(note);
  if (model.filter.empty() ||
      first_filter(filters, model, [&](const KnownFilter& one) { return one.filter == model.filter; }))
    return state;
  const auto is_edited = [&](const KnownFilter& one) {
    return have_a_row_in_common(statements, facts, model.filter, one.filter);
  };
  const auto is_served = [&] { return source_table_entry(statements.driver(), model.delivery_table).find(statements); };
  if (const KnownFilter* edited = first_filter(filters, model, is_edited)) {
    state.delivery_table = edited->delivery_table;
    state.note_scope = edited->note_scope;
    state.decision_message =
        "has rows in common with the filter " + edited->filter + ", so it keeps that filter's state";
  } else if (const KnownFilter* other = first_filter(filters, model, [](const KnownFilter&) { return true; })) {
    state.delivery_table =
        model.delivery_table.substr(0, 40) + "_" + short_hash_of(model.delivery_table + model.filter);
    state.note_scope = fitted(model.table + "/" + state.delivery_table);
    state.decision_message = "has no row in common with the filter " + other->filter + ", so it gets " +
                             state.delivery_table + ", and pauses and subscriptions of its own";
  } else if (has_notes && !is_served() && first_integer(statements.named("adopted_is_served").add(model.table))) {
    state.note_scope = fitted(model.table + "/" + state.delivery_table);
    state.decision_message = "gets pauses and subscriptions of its own";
  }
  state.note_to_write =
      list_of({model.delivery_table, state.delivery_table, state.note_scope, model.filter}, kFieldSeparator) +
      kFilterSeparator + note;
  return state;
}

}  // namespace waybill::backends
