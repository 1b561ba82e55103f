// Lets the queries that were written for Waybill's own outbox table run on an application's existing ("adopted") one.
//
// Those queries name their table and columns by placeholders, which a TableTexts fills. This file makes one for each
// kind of query: claims and settlements, searches, and maintenance. `t` is the application's table, and `d` is the
// delivery table, in which Waybill keeps the delivery state of each row. adopted_sql.cpp explains the fragments in
// braces, such as {source}.

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_table.hpp"

namespace waybill::backends {

// Makes the outbox's claims and settlements run on the delivery table. A subquery reads from `t` what that table lacks:
// the payload, the headers, a remark displaced by the fingerprint, and an event type that may have been truncated. The
// payload is NULL if the row is gone, is no longer to be sent, or is another row with the same key.
TableTexts AdoptedTable::delivery_table_texts() const {
  // The statements on the delivery table give it no alias.
  std::string same = sql_fragments_.at("same");
  for (const std::string_view name : {"d.event_no", "d.remark", "d.fail_reason"})
    same = replaced_everywhere(std::move(same), name, sql_fragments_.at("delivery") + std::string(name.substr(1)));
  const auto looked_up = [&](const std::string& name) {
    return render("(SELECT " + source_field_sql(name) + " FROM {source} AS t WHERE {lookup} AND " +
                  dialect_->key_lookup_extra_condition("{open} AND {visible}") +
                  (name == "event_payload" ? " AND " + same : "") + ")");
  };
  std::vector<std::string> columns = split_comma_list(kEventColumns);
  for (std::string& name : columns) {
    if (name == "event_type" && may_be_too_long(name))
      name = "COALESCE(CASE WHEN CHAR_LENGTH(event_type) = " + std::to_string(kMaxDeliveryTextChars) + " THEN " +
             looked_up(name) + " END, event_type)";
    else if (name == "event_payload" || name == "event_headers")
      name = raw_value_sql(name).empty() ? source_field_sql(name) : looked_up(name);
    else if (name == "remark" && needs_row_fingerprint())
      name = source_column_of(name) != nullptr || contains(mapped_constant(name), "{") ? looked_up(name)
                                                                                       : source_field_sql(name);
  }
  TableTexts texts;
  texts.table = model_.delivery_table;
  texts.columns = list_of(columns);
  return texts;
}

// Makes the outbox's read-only queries run on a derived table that joins `t` and `d`, and has the outbox's column
// names. A field whose index can serve a filter appears there twice: unconverted as NAME for the WHERE clause, and
// converted as shown_NAME for the result.
TableTexts AdoptedTable::view_texts(View view) const {
  const bool unfinished = view == View::unfinished || view == View::listed_unfinished;
  const bool listed = view == View::listed || view == View::listed_unfinished;
  const bool registered_only = !key_is_id_ && listed;
  const auto is_searched = [&](const std::string& name) {
    return maps_field(name) && dialect_->is_searchable(name, mapped_column(name));
  };
  std::vector<std::string> columns;
  std::vector<std::string> shown;
  for (const std::string& name : split_comma_list(kEventColumns)) {
    const bool moving = name != "event_payload" && name != "event_headers";
    if (is_searched(name)) columns.push_back(aliased_column_sql(name) + " AS " + name);
    shown.push_back(is_searched(name) ? "shown_" + name : name);
    const bool is_registered_id = registered_only && name == "id";  // Plain d.id can use its index.
    columns.push_back((is_registered_id ? "d.id"
                       : moving         ? effective_field_sql(name)
                                        : source_field_sql(name)) +
                      " AS " + shown.back());
  }
  // The archive is searched without the filter, because an archived event's number stays taken in any case.
  const std::string rows =
      view == View::archived ? dialect_->quoted_table(model_.table + "_archive") + " AS t " : "{source} AS t ";
  const auto is_asked = [&](const Column& theirs) {
    return column_value_sql(theirs) + dialect_->equals_parameter_sql(&theirs);
  };
  std::string which = view == View::archived ? is_asked(mapped_column("event_no")) : "{visible}";
  if (view == View::by_event_no)
    which +=
        " AND " + (maps_field("event_no") ? is_asked(mapped_column("event_no"))
                                          : source_field_sql("event_no") + dialect_->equals_parameter_sql(nullptr));
  if (view == View::by_row_key)
    which += " AND " +
             (user_visible_key_.size() == 1 ? is_asked(*column(user_visible_key_.front()))
                                            : key_text_sql() + dialect_->equals_parameter_sql(nullptr)) +
             (source_column_of("event_no") != nullptr
                  ? " AND " + column_value_sql(*source_column_of("event_no")) + " IS NULL"
                  : "");
  if (unfinished) which += " AND {live}";
  if (listed) which += " AND {has_key}";
  TableTexts texts;
  texts.columns = list_of(shown);
  texts.table = "(SELECT " + list_of(columns) +
                render(" FROM " + rows + (registered_only ? "" : "LEFT ") +
                       "JOIN {delivery} AS d ON {link} AND {current}{generations} WHERE " + which) +
                ") AS event";
  texts.has_indexes = false;
  return texts;
}

TableTexts AdoptedTable::upkeep_texts(const std::string& scope) const {
  TableTexts texts;
  texts.table = facts_.name;
  texts.scope = scope;
  texts.columns.clear();
  for (const std::string& name : split_comma_list(kEventColumns))
    if (maps_field(name)) texts.columns += (texts.columns.empty() ? "" : ", ") + name;
  texts.names.assign(kJobSideTableNames.begin(), kJobSideTableNames.end());
  for (const auto& [ours, theirs] : model_.columns)
    if (ours != theirs) texts.names.emplace_back(ours, theirs);
  // Where all tables' indexes share one name space, this table's have other names than the texts say.
  texts.has_indexes = dialect_->traits().index_names_per_table;
  if (!texts.has_indexes) texts.names.emplace_back("idx_create_time", "idx_message_create_time");
  return texts;
}

}  // namespace waybill::backends
