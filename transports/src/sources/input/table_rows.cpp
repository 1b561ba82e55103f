// Splits the rows of CSV and TSV into cells, with libcsv.

#include "table_rows.hpp"

#include <new>

namespace waybill::input {
namespace {

constexpr std::size_t kMaxCellsPerRow = 16'384;  // as a sheet of Excel

}  // namespace

RowParser::RowParser(char separator, QuoteMode quotes) {
  csv_init(&parser_, CSV_REPALL_NL);
  csv_set_delim(&parser_, static_cast<unsigned char>(separator));
  if (quotes == QuoteMode::are_literal) csv_set_quote(&parser_, 0xFF);  // no byte of UTF-8
}

RowParser::~RowParser() { csv_free(&parser_); }

void RowParser::on_cell(void* bytes, std::size_t size, void* self) noexcept {
  RowParser& row = *static_cast<RowParser*>(self);
  try {
    // Cells beyond the limit are appended to the last one.
    if (row.cells_.size() < kMaxCellsPerRow) row.cells_.emplace_back();
    row.cells_.back().append(static_cast<const char*>(bytes), size);
  } catch (...) {
    row.error_ = std::current_exception();
  }
}

void RowParser::on_row(int /*ending*/, void* self) noexcept { static_cast<RowParser*>(self)->is_row_complete_ = true; }

/// Parses one line of a row, and the line break `ending` after it. The row goes on in the next line if the
/// result is `in_quoted_cell`.
RowParser::State RowParser::feed(std::string_view line, char ending) {
  // By itself the buffer grows 128 bytes at a time.
  csv_set_blk_size(&parser_, csv_get_buffer_size(&parser_) + line.size() + 1);
  if (csv_parse(&parser_, line.data(), line.size(), on_cell, on_row, this) == line.size())
    csv_parse(&parser_, &ending, 1, on_cell, on_row, this);
  if (error_) std::rethrow_exception(error_);
  if (csv_error(&parser_) == CSV_EPARSE) return State::malformed;
  if (csv_error(&parser_) != CSV_SUCCESS) throw std::bad_alloc();
  // A stray quote in a row's first line counts as text. Further lines are parsed strictly, because a quote that was
  // never closed would otherwise swallow the following rows.
  csv_set_opts(&parser_, CSV_REPALL_NL | CSV_STRICT);
  return is_row_complete_ ? State::complete : State::in_quoted_cell;
}

Cells cells_of(std::string_view line, char separator, RowParser::QuoteMode quotes) {
  RowParser row{separator, quotes};
  row.feed(line, '\n');
  return row.take_cells();
}

std::optional<std::string> without_backslash_escapes(std::string_view cell) {
  constexpr std::string_view kLetters = "\\tnr0";
  constexpr std::string_view kMeant{"\\\t\n\r\0", kLetters.size()};
  std::string text;
  for (std::size_t at = cell.find('\\'); at != std::string_view::npos; at = cell.find('\\')) {
    const std::size_t letter = at + 1 < cell.size() ? kLetters.find(cell[at + 1]) : std::string_view::npos;
    if (letter == std::string_view::npos) return std::nullopt;
    text.append(cell.substr(0, at)) += kMeant[letter];
    cell.remove_prefix(at + 2);
  }
  return text.append(cell);
}

}  // namespace waybill::input
