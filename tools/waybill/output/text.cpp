// Writes the command's standard output: plain lines, JSON lines and aligned tables, all safe for a terminal.

#include "output/text.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <system_error>
#include <utility>

#include "core/internal/redaction.hpp"
#include "waybill/limits.hpp"

namespace waybill::cli {
namespace {

/// Bytes of the character that starts with this byte; text that reaches this is valid UTF-8.
std::size_t character_bytes(char lead) {
  const auto byte = static_cast<unsigned char>(lead);
  if (byte >= 0xF0) return 4;
  if (byte >= 0xE0) return 3;
  return byte >= 0xC0 ? 2 : 1;
}

std::size_t width_of(std::string_view text) { return utf8_length(text).value_or(text.size()); }

}  // namespace

void print(std::string_view text) { std::fwrite(text.data(), 1, text.size(), stdout); }

void print_line(std::string_view text) {
  print(text);
  print("\n");
}

void print_json_line(std::string_view json) {
  static const bool at_terminal = ::isatty(STDOUT_FILENO) == 1;
  at_terminal ? print_line(printable_json(json)) : print_line(json);
}

void finish_output() {
  errno = 0;
  const bool failed = std::fflush(stdout) != 0 || std::ferror(stdout) != 0;
  if (failed)
    throw std::runtime_error("could not write to standard output" +
                             (errno == 0 ? std::string{} : ": " + std::generic_category().message(errno)));
}

std::string safe_text(std::string_view text) { return printable_line(without_secrets(text)); }

std::string truncate_with_ellipsis(std::string_view text, std::size_t width) {
  if (width == 0 || width_of(text) <= width) return std::string{text};
  std::size_t end = 0;
  for (std::size_t count = 0; count + 1 < width; ++count) end += character_bytes(text[end]);
  return std::string{text.substr(0, end)} + "…";
}

Table::Table(std::vector<Column> columns) : columns_(std::move(columns)) {
  for (const Column& column : columns_) widths_.push_back(width_of(column.title));
}

void Table::add(std::vector<std::string> cells) {
  for (std::size_t index = 0; index < cells.size(); ++index) {
    cells[index] = truncate_with_ellipsis(printable_line(cells[index]), columns_[index].max_width);
    widths_[index] = std::max(widths_[index], width_of(cells[index]));
  }
  rows_.push_back(std::move(cells));
}

std::string Table::format_row(const std::vector<std::string>& cells) const {
  std::string text;
  for (std::size_t index = 0; index < cells.size(); ++index) {
    const std::string padding(widths_[index] - width_of(cells[index]), ' ');
    if (index > 0) text += "  ";
    text += columns_[index].is_right_aligned ? padding + cells[index] : cells[index] + padding;
  }
  return text.substr(0, text.find_last_not_of(' ') + 1);
}

void Table::print() {
  if (!is_header_printed_) {
    std::vector<std::string> titles;
    for (const Column& column : columns_) titles.push_back(column.title);
    print_line(format_row(titles));
    is_header_printed_ = true;
  }
  for (const auto& row : rows_) print_line(format_row(row));
  rows_.clear();
}

}  // namespace waybill::cli
