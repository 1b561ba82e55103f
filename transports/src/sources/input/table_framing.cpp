// Reads events from CSV and TSV. It finds the header, and turns each row under it into a JSON object.
//
// Programs differ in how they quote cells and escape backslashes, so the dialect is inferred from the first rows that
// show it. If two readings make sense, the whole input is refused, because a wrong guess would store wrong data.
//
// `text_` is a lookahead buffer, whose positions count from the first byte that drop() has not consumed
// yet. A FormError refuses the whole input, and Record::fault only one row. folded() gives a name in lower
// case without punctuation.

#include <algorithm>
#include <set>
#include <utility>

#include "table_rows.hpp"
#include "transports/internal/encoding.hpp"
#include "transports/internal/framing.hpp"
#include "waybill/json.hpp"
#include "waybill/options.hpp"

namespace waybill::input {
namespace {

using CellKind = EventColumn::Kind;
using QuoteMode = RowParser::QuoteMode;

constexpr std::size_t kMaxLinesBeforeHeader = 50;
constexpr std::string_view kSqlNull = "\\N";

struct HeaderColumn {
  std::string key{};  ///< empty: the column is left out
  CellKind kind{CellKind::text};
  bool required{false};
};

bool is_cloudevents_header(const Cells& cells) {
  const auto has = [&](std::string_view name) {
    return std::any_of(cells.begin(), cells.end(),
                       [&](const auto& cell) { return cell.size() < 16 && folded(cell) == name; });
  };
  return has("specversion") && has("id") && has("source");
}

/// Returns whether the row is a header: it names at least `enough` required columns, or the attributes of CloudEvents.
bool is_header(const Cells& cells, std::size_t enough) {
  std::set<const EventColumn*> named;
  for (const std::string& cell : cells)
    if (const EventColumn* column = column_named(cell); column != nullptr && column->required) named.insert(column);
  return named.size() >= enough || is_cloudevents_header(cells);
}

HeaderColumn header_for_attribute(const std::string& name) {
  const std::string key = folded(name);
  if (key == "data") return {key, CellKind::json};
  if (key == "time") return {key, CellKind::time};
  if (key == "eventversion") return {key, CellKind::number};
  return {key == "database64" ? "data_base64" : key};
}

HeaderColumn header_for_event_column(const std::string& name) {
  const EventColumn* column = column_named(name);
  return column == nullptr ? HeaderColumn{} : HeaderColumn{std::string{column->name}, column->kind, column->required};
}

/// Recognizes a line without data: an empty one, the rule of a drawn table, or a preamble such as `sep=,`.
bool is_line_without_data(std::string_view line) {
  return line.find_first_not_of(" \t,;|\"-+:\x1A") == std::string_view::npos || line.starts_with(kCodeFence) ||
         (line.starts_with("sep=") && line.size() == 5) || line.starts_with("#TYPE ");
}

bool opens_json(std::string_view cell) { return cell.starts_with('{') || cell.starts_with('['); }

class TableFraming final : public IFraming {
 public:
  TableFraming(Window& text, const ReadOptions& options, char separator)
      : text_(text),
        max_record_bytes_(options.max_record),
        separator_(separator),
        backslash_meaning_(options.backslash) {
    if (separator == ',' || separator == ';') quote_mode_ = QuoteMode::enclose_cells;
    if (separator != '\t' && backslash_meaning_ == Backslash::unknown) backslash_meaning_ = Backslash::text;
  }

  std::optional<Record> next() override {
    while (text_.has(0)) {
      if (text_.holds(kByteOrderMark)) text_.drop(kByteOrderMark.size());
      row_line_number_ = text_.line();
      if (const std::string_view line = line_at(0); is_line_without_data(line)) {
        text_.drop(line.size() + 1);
        continue;
      }
      read_row();
      // A later row can be a header too, as in files that were concatenated, but it must name more columns than
      // the first one.
      if (!header_columns_.empty() && !is_header(cells_, 4)) return make_record();
      read_header();
    }
    return std::nullopt;
  }

 private:
  std::string_view line_at(std::size_t at) {
    const std::size_t end = text_.find("\r\n", at, max_record_bytes_);
    if (end == max_record_bytes_)
      throw FormError(row_line_number_, "the row is longer than " + std::to_string(max_record_bytes_) +
                                            " bytes; shorten it, or close its quotes");
    const std::string_view line = text_.text().substr(at, end - at);
    require_utf8(line, row_line_number_);
    return line;
  }

  /// Sets `quote_mode_` if this row shows whether quotes enclose cells. Spreadsheets quote tab-separated cells and
  /// databases do not, and a cell of JSON tells them apart: `"{""a"":1}"` is quoted, and `{"a":1}` is not.
  void detect_quoting(std::string_view line) {
    const Cells cells = cells_of(line, separator_, QuoteMode::are_literal);
    for (std::size_t at = 0; at < std::min(cells.size(), header_columns_.size()) && !quote_mode_; ++at) {
      const std::string& cell = cells[at];
      if (cell.find('"') == std::string::npos) continue;
      const bool is_quoted = cell.starts_with('"');
      if (header_columns_[at].kind != CellKind::json) {
        if (is_quoted && !cell.ends_with('"')) return;  // it may hold a separator, which would shift the others
      } else if (cell.starts_with("\"\"\"") || (is_quoted && opens_json(cell.substr(1)))) {
        quote_mode_ = QuoteMode::enclose_cells;
      } else if (!is_quoted || (cell.size() > 2 && json_fault(cell.substr(1, cell.size() - 2)))) {
        quote_mode_ = QuoteMode::are_literal;
      }
    }
  }

  void read_row() {
    if (!quote_mode_) detect_quoting(line_at(0));
    RowParser parser{separator_, quote_mode_.value_or(QuoteMode::enclose_cells)};
    std::size_t at = 0;
    for (auto state = RowParser::State::in_quoted_cell; state != RowParser::State::complete; ++at) {
      if (state == RowParser::State::malformed || !text_.has(at))
        throw FormError(row_line_number_,
                        "a quoted cell is not closed; unless the file is cut short, put cells of JSON in quotes and "
                        "double the quotes in them");
      const std::string_view line = line_at(at);
      at += line.size();
      state = parser.feed(line, text_.text().substr(at).starts_with('\r') ? '\r' : '\n');
    }
    cells_ = parser.take_cells();
    row_text_ = text_.drop(at);
  }

  /// Returns whether the parser has dropped spaces around the row's cells.
  [[nodiscard]] bool is_row_padded_with_spaces() const {
    auto blanks = std::count(row_text_.begin(), row_text_.end(), ' ');
    for (const std::string& cell : cells_) blanks -= std::count(cell.begin(), cell.end(), ' ');
    return blanks > 0;
  }

  void read_header() {
    while (!cells_.empty() && cells_.back().empty()) cells_.pop_back();
    const bool of_cloudevents = is_cloudevents_header(cells_);
    std::set<std::string> keys;
    if (of_cloudevents) check_cloudevents_header_size();
    if (header_columns_.empty() && row_line_number_ > 1)
      header_warnings_.emplace_back("the lines above the header are passed over");
    header_columns_.clear();
    for (const std::string& name : cells_) {
      const HeaderColumn& heading =
          header_columns_.emplace_back(of_cloudevents ? header_for_attribute(name) : header_for_event_column(name));
      if (!heading.key.empty() && !keys.insert(heading.key).second)
        throw FormError(row_line_number_,
                        "the header has the column " + shown_name(heading.key) + " twice; remove one");
    }
    is_header_padded_ = is_row_padded_with_spaces();
    if (!of_cloudevents) check_header_columns(keys);
  }

  /// Limits the header's length. Each event repeats the attributes' names, so a small table could make huge events.
  void check_cloudevents_header_size() const {
    constexpr std::size_t kMostBytes = 1024;
    if (row_text_.size() > kMostBytes)
      throw FormError(row_line_number_,
                      "the header of CloudEvents is longer than " + std::to_string(kMostBytes) + " bytes; use JSON");
  }

  void check_header_columns(const std::set<std::string>& keys) {
    constexpr std::size_t kMostNamed = 20;
    std::vector<std::string> absent;
    std::string missing;
    for (const EventColumn& column : event_columns()) {
      if (keys.contains(std::string{column.name})) continue;
      absent.emplace_back(column.name);
      if (column.required) missing.append(missing.empty() ? "" : ", ").append(column.name);
    }
    if (!missing.empty()) throw FormError(row_line_number_, "the header lacks " + missing + "; add or rename columns");
    for (std::size_t at = 0; at < cells_.size() && unknown_column_count_ < kMostNamed; ++at) {
      if (!header_columns_[at].key.empty() || cells_[at].empty()) continue;
      ++unknown_column_count_;
      const std::string near = nearest_name(folded(cells_[at]), absent);
      header_warnings_.push_back("the unknown column " + shown_name(cells_[at]) + " is left out" +
                                 (near.empty() ? "" : "; did you mean '" + near + "'?"));
    }
  }

  /// Infers from this row what a backslash means, or returns `unknown` if it has none. Throws if both readings fit.
  [[nodiscard]] Backslash detect_backslash_meaning() const {
    if (quote_mode_ == QuoteMode::enclose_cells) return Backslash::text;
    if (row_text_.find('\\') == std::string_view::npos) return Backslash::unknown;
    for (std::size_t at = 0; at < std::min(cells_.size(), header_columns_.size()); ++at) {
      if (cells_[at] == kSqlNull) return Backslash::escape;
      const auto plain = without_backslash_escapes(cells_[at]);
      if (!plain) return Backslash::text;
      if (header_columns_[at].kind != CellKind::json) continue;
      const bool as_text = !json_fault(cells_[at]);
      const bool as_escape = !json_fault(*plain);
      if (as_text != as_escape) return as_text ? Backslash::text : Backslash::escape;
    }
    throw FormError(row_line_number_,
                    "a backslash may be an escape (mysql, jq's @tsv) or text (sqlite3, mysql --raw); say --backslash "
                    "escape or --backslash text (HTTP: backslash= in Content-Type)");
  }

  /// Returns whether the cell stands for no value. In an optional column, `NULL` and `\N` do so too, unless the row has
  /// them in quotes. In a time column they do even then.
  [[nodiscard]] bool is_null(const HeaderColumn& heading, const std::string& cell) const {
    if (cell.empty()) return true;
    if (cell == kSqlNull && backslash_meaning_ == Backslash::escape) return true;
    if (heading.required || (cell != "NULL" && cell != kSqlNull)) return false;
    return heading.kind == CellKind::time || row_text_.find('"' + cell + '"') == std::string_view::npos;
  }

  void add_json(const HeaderColumn& heading, const std::string& cell, Record& record) {
    const auto fault = json_fault(cell);
    if (!fault) return add_member(row_json_, heading.key, cell);
    // The file's JSON is not quoted as CSV requires. The whole input is refused, or the rows whose JSON happens to need
    // no quotes would be stored, and the others not.
    if ((opens_json(cell) && has_cells_beyond_header()) || cell.starts_with("{\\\""))
      throw FormError(row_line_number_,
                      heading.key + " is not quoted as CSV; put the cell in quotes and double the quotes in it");
    record.fault = heading.key + " is " + *fault;
    if (!opens_json(cell)) record.fault += R"(; the cell must hold JSON, such as {"text":"..."})";
  }

  void add_time(const HeaderColumn& heading, const std::string& cell, Record& record) {
    const std::optional<std::string> time = time_cell(cell);
    if (!time)
      throw FormError(row_line_number_,
                      heading.key + " " + shown_name(cell) +
                          (cell.find_first_of("/.-") <= 2 ? " has day and month in the order of some region"
                                                          : " is a spreadsheet's count of days") +
                          "; write times as 2026-11-30 17:38:00Z");
    add_member(row_json_, heading.key, respelled(heading.kind, json_string(*time), record.warnings));
  }

  void add_cell(const HeaderColumn& heading, const std::string& cell, Record& record) {
    if (heading.kind == CellKind::json) return add_json(heading, cell, record);
    if (heading.kind == CellKind::time) return add_time(heading, cell, record);
    if (heading.kind == CellKind::id && is_reformatted_number(cell))
      record.warnings.push_back(heading.key +
                                " looks like a number that a spreadsheet has changed, and is kept as "
                                "written; format the column as text");
    add_member(row_json_, heading.key, respelled(heading.kind, json_string(cell), record.warnings));
  }

  [[nodiscard]] bool has_cells_beyond_header() const {
    for (std::size_t at = header_columns_.size(); at < cells_.size(); ++at)
      if (!cells_[at].empty()) return true;
    return false;
  }

  Record make_record() {
    Record record{{row_line_number_}};
    if (backslash_meaning_ == Backslash::unknown) backslash_meaning_ = detect_backslash_meaning();
    record.warnings = std::exchange(header_warnings_, {});
    if (!is_header_padded_ && is_row_padded_with_spaces())
      record.warnings.emplace_back("blanks around a cell are dropped; quotes keep them");
    if (cells_.size() < header_columns_.size())
      record.warnings.emplace_back("the row is shorter than the header; the rest counts as empty");
    row_json_ = "{}";
    for (std::size_t at = 0; at < std::min(cells_.size(), header_columns_.size()); ++at) {
      const std::string& cell = cells_[at];
      if (header_columns_[at].key.empty() || is_null(header_columns_[at], cell)) continue;
      add_cell(header_columns_[at],
               backslash_meaning_ == Backslash::escape ? without_backslash_escapes(cell).value_or(cell) : cell, record);
    }
    if (has_cells_beyond_header())
      record.fault = "more cells than the header has; put a cell that holds the separator in quotes";
    record.text = row_json_;
    return record;
  }

  Window& text_;
  std::size_t max_record_bytes_;
  char separator_;
  Backslash backslash_meaning_;
  std::optional<QuoteMode> quote_mode_;  ///< nullopt: no row has shown it yet
  std::vector<HeaderColumn> header_columns_;
  bool is_header_padded_{false};
  std::size_t unknown_column_count_{0};
  Warnings header_warnings_;  ///< about the header, until the first row takes them along
  // The row at hand:
  std::uint64_t row_line_number_{0};
  std::string_view row_text_;
  Cells cells_;
  std::string row_json_;
};

}  // namespace

/// Looks for a header in the first lines, trying each separator, and drops the lines above it. Returns nullptr, and
/// consumes nothing, if JSON comes first or there is no header.
std::unique_ptr<IFraming> table_framing(Window& text, const ReadOptions& options) {
  std::size_t at = text.holds(kByteOrderMark) ? kByteOrderMark.size() : 0;
  for (std::size_t lines = 0; lines < kMaxLinesBeforeHeader && at < kPieceBytes && text.has(at); ++lines) {
    if (text.peek(text.skip(" \t[\x1E", at, kPieceBytes)) == '{') break;
    const std::size_t end = text.find("\r\n", at, kPieceBytes);
    const std::string_view line = text.text().substr(at, end - at);
    if (folded(line).starts_with("ideventnostatusfailed"))
      throw FormError("the input is the table of waybill list, which has no payloads; export with waybill list --json");
    for (const char separator : {',', ';', '\t', '|'}) {
      if (!is_header(cells_of(line, separator, QuoteMode::enclose_cells), 2)) continue;
      text.drop(at);
      return std::make_unique<TableFraming>(text, options, separator);
    }
    if (line.find('{') != std::string_view::npos) break;  // an event, which must not be passed over as a title
    at = text.skip("\r\n", end, kPieceBytes);
  }
  return nullptr;
}

}  // namespace waybill::input
