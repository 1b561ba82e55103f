#pragma once
// All that a reader must know to go on. Stores, files and tables keep it as text, so its lines are a stored format.

#include <string>
#include <vector>

#include "common/schema/table_facts.hpp"
#include "waybill/detail/text.hpp"

namespace waybill::logs {

using Column = backends::TableFacts::Column;

struct LogPosition {
  std::string server{};        ///< The server for which `at` holds.
  std::string at{};            ///< A place between two transactions, as that kind of server names it.
  bool reads_existing{false};  ///< The rows that were there before are still to be read.
  /// So many rows of this transaction have been read, which matters if it lies behind `at`.
  std::string transaction{};
  std::uint64_t rows{0};
  std::string generation{};  ///< The suffix of event numbers that are made of keys, since the table was last emptied.
  std::vector<Column> columns{};  ///< The table at this place, for a log that does not describe it.
  bool may_be_altered{false};     ///< A statement may have changed those columns since.

  [[nodiscard]] std::string text() const {
    std::string lines = "server " + server + "\nat " + at + "\ntransaction " + transaction + "\nrows " +
                        std::to_string(rows) + "\ngeneration " + generation + "\n";
    if (reads_existing) lines += "existing\n";
    if (may_be_altered) lines += "altered\n";
    for (const Column& one : columns) lines += "column " + one.name + '\t' + one.collation + '\t' + one.type + '\n';
    return lines;
  }

  /// Skips the lines that it does not know.
  [[nodiscard]] static LogPosition parse(std::string_view lines) {
    LogPosition position;
    while (!lines.empty()) {
      std::string_view line = detail::cut_word(lines, '\n');
      const std::string_view key = detail::cut_word(line);
      if (key == "server") position.server = line;
      if (key == "at") position.at = line;
      if (key == "transaction") position.transaction = line;
      if (key == "rows") position.rows = detail::parse_number<std::uint64_t>(line).value_or(0);
      if (key == "generation") position.generation = line;
      if (key == "existing") position.reads_existing = true;
      if (key == "altered") position.may_be_altered = true;
      if (key != "column") continue;
      Column& column = position.columns.emplace_back();
      column.name = detail::cut_word(line, '\t');
      column.collation = detail::cut_word(line, '\t');
      column.type = line;
    }
    return position;
  }
};

}  // namespace waybill::logs
