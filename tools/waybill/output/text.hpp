#pragma once
// How results look to people: tables, ages, safe text. All of it goes to standard output through print().

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/quoting.hpp"
#include "core/internal/wording.hpp"

namespace waybill::cli {

/// Writes to standard output. Errors are kept there and found by finish_output().
void print(std::string_view text);
void print_line(std::string_view text);
/// Prints a line of JSON unchanged, except that on a terminal its control characters are escaped.
void print_json_line(std::string_view json);
/// Flushes. Throws std::runtime_error when something printed did not get out (full disk).
void finish_output();

/// Returns a message that is safe to show: one printable line, without the secrets of URLs.
[[nodiscard]] std::string safe_text(std::string_view text);
/// Shortens the text to at most `width` characters. Text that was cut ends in "…".
[[nodiscard]] std::string truncate_with_ellipsis(std::string_view text, std::size_t width);

struct Column {
  std::string title;
  std::size_t max_width{60};  ///< characters; longer text is cut. 0: never
  bool is_right_aligned{false};
};

/// Rows in aligned columns. Print as often as you like: the titles come once, widths never shrink.
class Table {
 public:
  explicit Table(std::vector<Column> columns);
  void add(std::vector<std::string> cells);
  /// Prints the rows added since the last time.
  void print();

 private:
  [[nodiscard]] std::string format_row(const std::vector<std::string>& cells) const;

  std::vector<Column> columns_;
  std::vector<std::size_t> widths_;
  std::vector<std::vector<std::string>> rows_;
  bool is_header_printed_{false};
};

}  // namespace waybill::cli
