// A check of `waybill doctor`: finds sequences that lag behind their tables, and so would assign ids that are taken.
// That happens after logical replication, a COPY, or a restore of the rows alone, which all bring ids without advancing
// the sequence.

#include "postgres/postgres_store.hpp"
#include "sql/sql_template.hpp"
#include "waybill/error.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

constexpr const char* kNextIdFindingName = "next-id";

/// The names are quoted where they need it.
struct Sequence {
  std::string name;
  bool is_readable;
  std::string column;
  std::string table;
  std::string archive_table;  ///< The table's archive, or the table itself if it has none.
};

Sequence read_sequence(const backends::Statement& row) {
  return {std::string(row.text(0)), row.integer(1) != 0, std::string(row.text(2)), std::string(row.text(3)),
          std::string(row.text(4))};
}

void warn_if_sequence_lags(backends::Statements& statements, const Sequence& sequence, std::vector<Finding>& findings) {
  const auto select = statements.prepare(sql::postgres::sequence_behind, {{"counter", sequence.name},
                                                                          {"counted", sequence.column},
                                                                          {"live", sequence.table},
                                                                          {"archived", sequence.archive_table}});
  const backends::Query row(*select);
  if (!row->next()) return;
  const std::string highest = std::to_string(row->integer(1));
  findings.push_back({Finding::Level::warning, kNextIdFindingName,
                      "the sequence " + sequence.name + " gives " + std::to_string(row->integer(0)) + " next, but " +
                          sequence.table + " has had ids up to " + highest +
                          ": rows that leave their id to it collide with older ones, or go before them",
                      "unless all writers give ids of their own: SELECT setval('" +
                          backends::replaced_everywhere(sequence.name, "'", "''") + "', " + highest + ")"});
}

}  // namespace

void add_sequence_findings(backends::Statements& statements, std::vector<Finding>& findings) {
  try {
    bool has_seen_all = true;
    for (const Sequence& sequence : rows_of(statements.get(sql::postgres::own_sequences), read_sequence)) {
      has_seen_all = has_seen_all && sequence.is_readable;
      if (sequence.is_readable) warn_if_sequence_lags(statements, sequence, findings);
    }
    if (!has_seen_all)
      findings.push_back(
          {Finding::Level::ok, kNextIdFindingName, "not all are checked: that needs SELECT on their sequences", {}});
  } catch (const StorageError& error) {
    findings.push_back(
        {Finding::Level::warning, kNextIdFindingName, error.what(), "fix that, then run `waybill doctor` again"});
  }
}

}  // namespace waybill::postgres
