// Writes and parses LogPosition, which is everything that a reader of a database's log needs to continue where another
// stopped. It is stored as lines of text, so the names of those lines must never change.

#include "features/log/log_position.hpp"

#include "common/text_lists.hpp"
#include "waybill/url.hpp"

namespace waybill::logs {
namespace {

/// Calls `visit` with the name and the member of each line. The first five lines are written even if they are empty.
template <class Position, class Visit>
void for_each_field(Position& position, Visit visit) {
  visit("server", position.server_identity), visit("at", position.log_coordinate),
      visit("transaction", position.last_transaction);
  visit("rows", position.transaction_rows_read), visit("generation", position.key_generation),
      visit("existing", position.reads_existing_rows);
  visit("reader", position.reader_run_id), visit("turn", position.fencing_token), visit("store", position.store_origin);
  visit("store_file", position.store_file), visit("written", position.written_at),
      visit("complete", position.was_drained_at_stop);
  visit("node", position.server_instance), visit("version", position.server_major_version),
      visit("publication", position.publication_coverage);
  visit("outlasted", position.has_slot_survived_restart), visit("committed", position.last_commit_time);
  visit("children", position.child_relations);
  visit("not_before", position.seek_time), visit("gap", position.fills_gap), visit("after", position.table_read_cursor);
  visit("seen", position.rows_read_summary), visit("horizon", position.transaction_id_horizon),
      visit("table", position.table_or_pattern);
  visit("table_oid", position.table_oid), visit("floors", position.skip_floors),
      visit("members", position.followed_tables);
  visit("unread", position.unread_tables), visit("single", position.former_single_table),
      visit("refilled", position.last_reset_transaction);
  visit("deferred", position.deferred_table_lsns), visit("resumed", position.resumed_table_lsns);
  visit("renamed", position.former_table_names), visit("strayed", position.stray_shards);
  visit("floor_times", position.skip_floor_set_at_micros), visit("unordered", position.tables_without_floor);
  visit("emptied", position.last_bulk_removal), visit("fresh", position.unverified_tables),
      visit("aside", position.suspended_tables);
  visit("firsts", position.first_row_by_table), visit("listed", position.tables_listed_at),
      visit("attached", position.attach_xid_by_child);
  visit("rewritten", position.rewritten_relation_files), visit("bases", position.initial_skip_floors),
      visit("released", position.released_lsn);
  visit("searched", position.searched_attachments), visit("unsent", position.children_with_unsent_rows);
  visit("recorded", position.has_record_in_database);
}
constexpr std::size_t kAlwaysWrittenLineCount = 5;

/// Each overload returns the text that follows a line's name, and whether the value differs from its default.
std::pair<std::string, bool> format_line_value(const std::string& text) { return {' ' + text, !text.empty()}; }
std::pair<std::string, bool> format_line_value(std::uint64_t number) {
  return {' ' + std::to_string(number), number != 0};
}
std::pair<std::string, bool> format_line_value(bool is_set) { return {"", is_set}; }
std::pair<std::string, bool> format_line_value(const ReadRowsSummary& seen) {
  return {' ' + seen.text(), !seen.empty()};
}
std::pair<std::string, bool> format_line_value(Timestamp time) {
  return format_line_value(static_cast<std::uint64_t>(time.time_since_epoch().count()));
}
std::pair<std::string, bool> format_line_value(const std::set<std::string>& names) {
  std::string words;
  for (const std::string& name : names) words += ' ' + encode_word(name);
  return {words, !names.empty()};
}
std::pair<std::string, bool> format_line_value(const std::map<std::string, std::uint64_t>& numbers) {
  std::string words;
  for (const auto& [name, number] : numbers) words += ' ' + encode_word(name) + ' ' + std::to_string(number);
  return {words, !numbers.empty()};
}
std::pair<std::string, bool> format_line_value(const std::map<std::string, std::string>& names) {
  std::string words;
  for (const auto& [name, other] : names) words += ' ' + encode_word(name) + ' ' + encode_word(other);
  return {words, !names.empty()};
}

std::string cut_table_name(std::string_view& words) { return decode_word(detail::cut_word(words)).value_or(""); }

void parse_line_value(std::string_view rest, std::string& text) { text = rest; }
void parse_line_value(std::string_view rest, std::uint64_t& number) {
  number = detail::parse_number<std::uint64_t>(rest).value_or(0);
}
void parse_line_value(std::string_view /*rest*/, bool& is_set) { is_set = true; }
void parse_line_value(std::string_view rest, ReadRowsSummary& seen) { seen = ReadRowsSummary::parse(rest); }
void parse_line_value(std::string_view rest, Timestamp& time) {
  time = Timestamp{Duration{std::max<std::int64_t>(0, detail::parse_number<std::int64_t>(rest).value_or(0))}};
}
void parse_line_value(std::string_view rest, std::set<std::string>& names) {
  while (!rest.empty()) names.insert(cut_table_name(rest));
}
void parse_line_value(std::string_view rest, std::map<std::string, std::uint64_t>& numbers) {
  while (!rest.empty()) {
    std::uint64_t& number = numbers[cut_table_name(rest)];
    parse_line_value(detail::cut_word(rest), number);
  }
}
void parse_line_value(std::string_view rest, std::map<std::string, std::string>& names) {
  while (!rest.empty()) {
    std::string& other = names[cut_table_name(rest)];
    other = cut_table_name(rest);
  }
}

/// Returns a line `column` for each column. Before them, `altered` says that columns may have moved since, and
/// `extended` that they may only have been retyped or appended.
std::string lines_of_shape(const TableShape& shape) {
  std::string lines = shape.may_have_reordered_columns ? "altered\n"
                      : shape.may_have_changed_columns ? "extended\n"
                                                       : "";
  for (const Column& one : shape.columns)
    lines.append("column ").append(one.name).append("\t").append(one.collation).append("\t").append(one.type) += '\n';
  return lines;
}

void read_shape_line(std::string_view key, std::string_view rest, TableShape& shape) {
  if (key != "column") {
    shape.may_have_changed_columns = true;
    shape.may_have_reordered_columns = shape.may_have_reordered_columns || key == "altered";
    return;
  }
  Column& column = shape.columns.emplace_back();
  column.name = detail::cut_word(rest, '\t');
  column.collation = detail::cut_word(rest, '\t');
  column.type = rest;
}

}  // namespace

// NULL becomes `-`, and any other value becomes `=` followed by its percent-encoded bytes.
std::string encode_word(std::optional<std::string_view> value) {
  std::string word = value ? "=" : "-";
  for (const char c : value.value_or(""))
    c > ' ' && c < 0x7F && c != '%' ? word += c : word += '%' + backends::hex_digits_of({&c, 1});
  return word;
}

std::optional<std::string> decode_word(std::string_view word) {
  return word.starts_with('=') ? percent_decode(word.substr(1)) : std::nullopt;
}

// The shape of a single table has no heading. The tables of a pattern mostly have the same shape, so each distinct
// shape is written once, under a line `tables` that lists their names.
std::string LogPosition::text() const {
  std::string lines;
  for_each_field(*this, [&, count = std::size_t{0}](std::string_view name, const auto& member) mutable {
    const auto [rest, is_set] = format_line_value(member);
    if (count++ < kAlwaysWrittenLineCount || is_set) lines.append(name).append(rest) += '\n';
  });
  std::map<std::string, std::string> names_by_shape;
  for (const auto& [name, shape] : table_shapes)
    name.empty() ? lines += lines_of_shape(shape) : names_by_shape[lines_of_shape(shape)] += ' ' + encode_word(name);
  for (const auto& [shape, names] : names_by_shape)
    if (!shape.empty()) lines.append("tables").append(names).append("\n").append(shape);
  return lines;
}

bool LogPosition::is_position(std::string_view lines) {
  for (const std::string_view name : {"server", "at", "transaction"})
    if (std::string_view line = detail::cut_word(lines, '\n'); detail::cut_word(line) != name) return false;
  return true;
}

LogPosition LogPosition::parse(std::string_view lines) {
  LogPosition position;
  std::vector<std::string> names{""};
  while (!lines.empty()) {
    std::string_view rest = detail::cut_word(lines, '\n');
    const std::string_view key = detail::cut_word(rest);
    for_each_field(position, [&](std::string_view name, auto& member) {
      if (name == key) parse_line_value(rest, member);
    });
    if (key == "tables")
      for (names.clear(); !rest.empty();) names.push_back(cut_table_name(rest));
    if (key == "column" || key == "altered" || key == "extended")
      for (const std::string& name : names) read_shape_line(key, rest, position.table_shapes[name]);
  }
  return position;
}

}  // namespace waybill::logs
