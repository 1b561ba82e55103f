// Implements AttachedPartitions. A child's row in pg_inherits tells which transaction attached it (xmin), and by which
// of its statements (cmin). The child's own rows tell in the same way when they were written.

#include "features/log/postgres/attached_partitions.hpp"

#include <map>
#include <set>
#include <utility>

#include "common/text_lists.hpp"
#include "sql/dialect.hpp"

namespace waybill::postgres {
namespace {

// Takes the horizon or 0, the slot, the quoted names of the followed tables (one a line), and OIDs with blanks between
// them. Returns the children that hold rows, and that are among those OIDs or may have been attached since the horizon.
// `link` is the latest attachment on the way from the table to the child. A child that was created in its place is left
// out: an attachment would have rewritten the catalogue rows of all its columns. The columns are:
// - 0: the table's number in the list of names;
// - 1 and 2: the child's OID and name;
// - 3 and 4: the transaction and the statement that attached it;
// - 5: whether that transaction also created it;
// - 6: its bounds, which keep a query of the table from reading the other partitions.
constexpr std::string_view kAttachedChildrenSql = R"(
WITH RECURSIVE /* report */ unread(oldest) AS (
    SELECT COALESCE(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                    (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646)),
family(number, relid, link, link_xid, link_command) AS (
    SELECT number, to_regclass(name)::oid, 0::oid, NULL::text, NULL::bigint
    FROM unnest(string_to_array(?, chr(10))) WITH ORDINALITY AS names(name, number)
    UNION ALL SELECT number, inhrelid, CASE WHEN keeps THEN link ELSE inhrelid END,
        CASE WHEN keeps THEN link_xid ELSE own.xmin::text END,
        CASE WHEN keeps THEN link_command ELSE own.cmin::text::bigint END
    FROM family JOIN pg_inherits AS own ON inhparent = relid AND NOT inhdetachpending,
        LATERAL (SELECT age(link_xid::xid) BETWEEN 0 AND age(own.xmin) - 1
            OR link_xid = own.xmin::text AND link_command > own.cmin::text::bigint) AS later(keeps))
SELECT number, relid::bigint, nspname || '.' || relname, link_xid::bigint, link_command, created.xmin::text = link_xid,
    COALESCE(pg_get_partition_constraintdef(relid), 'true')
FROM unread, family JOIN pg_class ON pg_class.oid = relid JOIN pg_namespace ON pg_namespace.oid = relnamespace
JOIN pg_attribute AS created ON attrelid = relid AND attnum = -1
WHERE relkind = 'r' AND link <> 0
    AND (age(link_xid::xid) BETWEEN 0 AND oldest OR relid = ANY (string_to_array(?, ' ')::oid[]))
    AND NOT (link = relid AND EXISTS (SELECT FROM pg_attribute AS own
        WHERE own.attrelid = relid AND own.attnum > 0 AND own.xmin = created.xmin AND own.cmin = created.cmin))
ORDER BY age(link_xid::xid) DESC, relid)";
constexpr std::string_view kHasPagesSql = "SELECT pg_relation_size(?::text::oid::regclass) > 0";

// An older transaction may also have written to the child after it was attached. Its rows are then asked about
// needlessly, which can be ruled out if no other transaction saw the child before.
std::string earlier_rows_condition(const backends::Statement& row) {
  const std::string xid = "'" + std::to_string(row.count(3)) + "'::xid";
  return "t.tableoid = '" + std::to_string(row.count(1)) + "'::oid AND " + std::string(row.text(6)) +
         " AND (t.xmin = " + xid + " AND t.cmin::text::bigint < " + std::to_string(row.count(4)) +
         (row.integer(5) != 0 ? ")" : " OR age(t.xmin) > age(" + xid + "))");
}

}  // namespace

std::vector<AttachedPartitions::Attachment> AttachedPartitions::recent_or_waiting() {
  const std::vector<std::string> names = tables_.names();
  std::vector<std::string> quoted;
  quoted.reserve(names.size());
  for (const std::string& name : names)
    quoted.push_back(name.empty() ? tables_.any_table().quoted_name()
                                  : statements_.driver().dialect->quoted_table(name));
  const std::string tables = backends::list_of(quoted, "\n");
  const std::set<std::string>& unsent = position_.children_with_unsent_rows;
  const std::string waiting = backends::list_of(std::vector<std::string>(unsent.begin(), unsent.end()), " ");
  backends::Statement& query = statements_.get(kAttachedChildrenSql);
  query.add(static_cast<std::int64_t>(position_.transaction_id_horizon), options_.slot, tables, waiting);
  return backends::rows_of(query, [&](const backends::Statement& row) {
    return Attachment{{names.at(static_cast<std::size_t>(row.count(0) - 1)), earlier_rows_condition(row),
                       std::to_string(row.count(1))},
                      std::string(row.text(2)),
                      row.count(3)};
  });
}

// The child is read through the followed table, since a privilege on that does not extend to its children.
bool AttachedPartitions::may_have_earlier_rows(const Attachment& attachment) try {
  const logs::TableRead::Part& rows = attachment.earlier_rows;
  // A followed table that becomes a partition of its successor has had its rows sent.
  if (rows.child == std::to_string(position_.table_oid) ||
      first_integer(statements_.get(kHasPagesSql).add(rows.child)) != 1)
    return false;
  const std::string sql = "SELECT /* report */ 1 FROM " + tables_.at(rows.table).quoted_name() + " AS t WHERE " +
                          rows.condition + " LIMIT 1";
  return first_integer(*statements_.driver().prepare(sql)).has_value();
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::denied) throw;
  return true;
}

// The position changes only at the end, so that a failed search is repeated.
void AttachedPartitions::refresh() {
  std::map<std::string, std::uint64_t> searched;
  std::set<std::string> unsent;
  questions_.clear();
  wanted_.clear();
  for (const Attachment& one : recent_or_waiting()) {
    const std::string& child = one.earlier_rows.child;
    searched[child] = one.xid;
    if (tables_.is_listed_in("other_tables", one.name)) continue;
    const auto before = position_.searched_attachments.find(child);
    const bool is_new = before == position_.searched_attachments.end() || before->second != one.xid;
    if (!position_.children_with_unsent_rows.contains(child) && !(is_new && may_have_earlier_rows(one))) continue;
    unsent.insert(child);
    if (tables_.is_listed_in("own_tables", one.name))
      wanted_.push_back(one.earlier_rows);
    else
      questions_.push_back(
          "the rows that " + one.name +
          " had when it was attached are not sent, since they may have been sent before. If so, add other_tables=" +
          one.name + " to the source's URL; to send them, own_tables=" + one.name);
  }
  position_.searched_attachments = std::move(searched);
  position_.children_with_unsent_rows = std::move(unsent);
}

void AttachedPartitions::pass_over_present() {
  for (const Attachment& one : recent_or_waiting()) position_.searched_attachments[one.earlier_rows.child] = one.xid;
}

std::optional<logs::TableRead::Part> AttachedPartitions::wanted_rows() const {
  for (const logs::TableRead::Part& rows : wanted_)
    if (position_.children_with_unsent_rows.contains(rows.child)) return rows;
  return std::nullopt;
}

}  // namespace waybill::postgres
