#pragma once
// Splits the rows of CSV and TSV into cells, with libcsv.

#include <csv.h>

#include <exception>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::input {

using Cells = std::vector<std::string>;

/// One row, fed line by line. Blanks outside of quotes are no part of a cell.
class RowParser {
 public:
  enum class QuoteMode { enclose_cells, are_literal };
  /// `in_quoted_cell`: a quoted cell goes on in the next line.
  enum class State { complete, in_quoted_cell, malformed };

  RowParser(char separator, QuoteMode quotes);
  ~RowParser();
  RowParser(const RowParser&) = delete;
  RowParser& operator=(const RowParser&) = delete;

  /// `ending`: the carriage return or line feed behind the line.
  State feed(std::string_view line, char ending);
  [[nodiscard]] Cells take_cells() { return std::move(cells_); }

 private:
  static void on_cell(void* bytes, std::size_t size, void* self) noexcept;
  static void on_row(int ending, void* self) noexcept;

  csv_parser parser_{};
  Cells cells_;
  bool is_row_complete_{false};
  std::exception_ptr error_;  ///< none may pass through C
};

/// Returns the cells that are complete within the line.
[[nodiscard]] Cells cells_of(std::string_view line, char separator, RowParser::QuoteMode quotes);
/// Undoes the escapes of mysql, PostgreSQL's COPY and jq's @tsv; nullopt when a backslash begins none of them.
[[nodiscard]] std::optional<std::string> without_backslash_escapes(std::string_view cell);

}  // namespace waybill::input
