#include "postgres/log/logged_relations.hpp"

#include "common/text_lists.hpp"
#include "postgres/postgres_binary.hpp"
#include "waybill/routing.hpp"

namespace waybill::postgres {
namespace {

constexpr std::uint64_t kFirstUsersOid = 16384;
constexpr std::array<std::pair<std::uint64_t, std::string_view>, 7> kBuiltInTypes{{{16, "bool"},
                                                                                   {17, "bytea"},
                                                                                   {20, "bigint"},
                                                                                   {21, "smallint"},
                                                                                   {23, "integer"},
                                                                                   {1042, "bpchar"},
                                                                                   {1184, "timestamptz"}}};

// Both queries begin with the age of the oldest transaction that may be unread, by the horizon and by the slot. What an
// older one has written into the catalogue holds for all unread rows.
//
// Returns each followed table and its descendants: the table's number in the list, or 1 for the one that is given by
// its OID; the relation; whether that is the table; whether its children are logged under their own names; and an id
// above all transactions that this query sees.
constexpr std::string_view kFamilies = R"(
WITH RECURSIVE /* report */ unread(oldest) AS (
    SELECT LEAST(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                 (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646)),
family(number, relid, is_root, logs_children) AS (
    SELECT number, oid, true, CASE WHEN relkind <> 'p' THEN relhassubclass ELSE NOT EXISTS (
        SELECT FROM pg_publication, unread
        WHERE pubname = ? AND pubviaroot AND age(pg_publication.xmin) NOT BETWEEN 0 AND oldest) END
    FROM (SELECT number, to_regclass(name)::oid
          FROM unnest(string_to_array(?, chr(10))) WITH ORDINALITY AS names(name, number)
          UNION SELECT 1, ?::bigint::oid) AS roots(number, oid) JOIN pg_class USING (oid)
    UNION SELECT number, inhrelid, false, true FROM family JOIN pg_inherits ON inhparent = relid WHERE logs_children)
SELECT number, relid::bigint, is_root, logs_children, pg_snapshot_xmax(pg_current_snapshot())::text::bigint
FROM family ORDER BY is_root DESC)";
// Returns the columns that are as they were for all unread rows. The system column -1 dates the relation's creation.
constexpr std::string_view kSettledColumns = R"(
WITH /* report */ unread(oldest) AS (
    SELECT LEAST(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                 (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646))
SELECT own.attname::text FROM pg_attribute AS own JOIN pg_attribute AS created USING (attrelid), unread
WHERE attrelid = ?::bigint::oid AND own.attnum > 0 AND created.attnum = -1
    AND ((own.xmin = created.xmin AND own.cmin = created.cmin) OR age(own.xmin) NOT BETWEEN 0 AND oldest))";
// Returns a row if one of the plain tables has got a new row in pg_class since a transaction. It tells whether that may
// be the work of ANALYZE: one has run since, and the writer has left none of the marks of DDL or of a GRANT.
constexpr std::string_view kChangedSince = R"(
SELECT /* report */ (GREATEST(pg_stat_get_last_analyze_time(oid), pg_stat_get_last_autoanalyze_time(oid))
        >= ?::text::timestamptz) IS TRUE
    AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = own.oid AND xmin = own.xmin)
    AND NOT EXISTS (SELECT FROM pg_class WHERE oid <> own.oid AND xmin = own.xmin)
    AND NOT EXISTS (SELECT FROM pg_type WHERE oid = own.reltype AND xmin = own.xmin)
    AND NOT EXISTS (SELECT FROM pg_depend WHERE refobjid = own.oid AND xmin = own.xmin)
    AND NOT EXISTS (SELECT FROM pg_shdepend WHERE objid = own.oid AND xmin = own.xmin)
FROM pg_class AS own
WHERE oid = ANY (string_to_array(?, ' ')::oid[]) AND relkind = 'r' AND age(xmin) BETWEEN 0 AND age(?::text::xid)
ORDER BY 1 DESC LIMIT 1)";
constexpr std::string_view kIsPartitionOf =
    "SELECT count(*) FROM pg_partition_ancestors(?::bigint::oid) WHERE relid = ?::bigint::oid";

std::int64_t as_bigint(std::uint64_t number) { return static_cast<std::int64_t>(number); }

/// Returns the columns that the mapping reads, and that the relation has, or else those that it lacks.
std::vector<std::string> mapped_columns(const logs::LogTable& table, const Relation& relation, bool are_there) {
  std::vector<std::string> names;
  for (const logs::Column& column : table.facts().columns) {
    const auto is_it = [&](const Relation::Column& one) { return one.name == column.name; };
    if (table.uses(column.name) && std::ranges::any_of(relation.columns, is_it) == are_there)
      names.push_back(column.name);
  }
  return names;
}

/// A child has all the columns of its parent, but some may have been added or renamed since its rows were written.
bool resembles(const logs::LogTable& table, const Relation& relation) {
  return mapped_columns(table, relation, true).size() > mapped_columns(table, relation, false).size();
}

}  // namespace

LoggedRelations::LoggedRelations(Statements& statements, const logs::LogOptions& options, logs::LogTables& tables,
                                 logs::LogPosition& position, Reader reader)
    : statements_(statements), options_(options), tables_(tables), position_(position), reader_(std::move(reader)) {}

// A single table is the relation that has last had its name: it is followed through a rename, until another one takes
// its place. The server describes a relation again after each change, also after it was attached or detached.
void LoggedRelations::describe(Relation relation, const std::string& single) {
  const std::uint64_t oid = relation.oid;
  if (tables_.pattern().empty() && relation.name == single && std::exchange(position_.table_oid, oid) != oid)
    for (auto& one : described_) one.second.is_judged = false;
  Described& known = described_[oid];
  if (known.relation != relation || !known.followed) known = {std::move(relation)};
}

void LoggedRelations::clear() {
  described_.clear();
  bound_.clear();
}

bool LoggedRelations::is_table(std::uint64_t oid) const {
  if (tables_.pattern().empty()) return oid == position_.table_oid;
  const auto found = described_.find(oid);
  if (found == described_.end() || is_child(oid)) return false;
  const std::string& name = found->second.relation.name;
  return glob_match(tables_.pattern(), name) && !name.ends_with(".waybill_log_position");
}

// A relation is judged at its first row, since the server also describes partitions whose rows it logs as their root's.
const LoggedRelations::Followed* LoggedRelations::of_row(std::uint64_t oid) {
  const auto found = described_.find(oid);
  if (found == described_.end()) logs::refuse_message("a row comes before the description of its table");
  Described& one = found->second;
  if (!one.is_judged) {
    const std::optional<std::string> name = table_of(one.relation);
    one.followed = name ? std::optional(follow(one.relation, *name)) : std::nullopt;
    one.is_judged = true;
  }
  if (!one.followed) return nullptr;
  // The children of one table may have their columns in different orders.
  if (std::vector<Relation::Column>& bound = bound_[one.followed->name]; bound != one.relation.columns) {
    tables_.at(one.followed->name).bind(one.followed->columns);
    bound = one.relation.columns;
  }
  return &*one.followed;
}

std::optional<std::string> LoggedRelations::parent_of(const Relation& relation) {
  const std::uint64_t oid = relation.oid;
  const bool is_shard = !tables_.pattern().empty() && roots_.contains(oid);
  if (!is_child(oid) && !is_shard && resembles(tables_.any(), relation)) {
    reader_.await_commit();
    look();
  }
  return is_child(oid) ? std::optional(children_.at(oid).table) : std::nullopt;
}

// A partition's name may fit the pattern too, so its parent comes first.
std::optional<std::string> LoggedRelations::table_of(const Relation& relation) {
  const std::string own_name = tables_.pattern().empty() ? "" : relation.name;
  if (own_name.empty() && is_table(relation.oid)) return own_name;
  if (std::optional<std::string> parent = parent_of(relation)) return parent;
  if (is_table(relation.oid)) return own_name;
  if (!resembles(tables_.any(), relation) || !may_have_had_events(relation)) return std::nullopt;
  if (is_listed_in("own_tables", relation)) return own_name;
  if (is_listed_in("other_tables", relation)) return std::nullopt;
  throw StorageError(ErrorCode::schema, "the log has rows of " + relation.name + ", which may have been a part of '" +
                                            tables_.label() + "'. If they are events, add own_tables=" + relation.name +
                                            " to the source's URL; if not, other_tables=" + relation.name);
}

// Whoever detaches a child changes all its inherited columns, so one that is unchanged shows that nobody has.
bool LoggedRelations::may_have_had_events(const Relation& relation) {
  if (first_integer(statements_.get(kIsPartitionOf).add(as_bigint(position_.table_oid), as_bigint(relation.oid))) != 0)
    return true;
  const std::vector<std::string> shared = mapped_columns(tables_.any(), relation, true);
  if (std::ranges::find_first_of(shared, settled_columns(relation.oid)) != shared.end()) return false;
  return logs_children_ || !children_.empty() || may_have_been_last_child(relation);
}

// ANALYZE clears relhassubclass once the last child is gone. All that remains is a new version of the parent's row, so
// an older one proves that there was no child. After DDL on the parent nothing tells, but migrations and pg_repack
// drop copies of the table and must not stop the source.
bool LoggedRelations::may_have_been_last_child(const Relation& relation) {
  std::string oids;
  for (const std::uint64_t oid : roots_) oids += (oids.empty() ? "" : " ") + std::to_string(oid);
  const std::string time = format_time(kServerEpoch + Duration{reader_.transaction.time});
  const std::string xid = std::to_string(reader_.transaction.xid);
  const auto is_by_analyze = first_integer(statements_.get(kChangedSince).add(time, oids, xid));
  if (is_by_analyze == 0 && !is_listed_in("other_tables", relation))
    reader_.warn("the rows of " + relation.name + " are passed over: it was like '" + tables_.label() +
                 "', but nothing shows that it inherited from it");
  return is_by_analyze == 1;
}

bool LoggedRelations::is_listed_in(const char* option, const Relation& relation) const {
  return std::ranges::any_of(backends::split_at(options_.given.text(option), ","), [&](const std::string& pattern) {
    return glob_match(pattern.find('.') == std::string::npos ? "*." + pattern : pattern, relation.name);
  });
}

LoggedRelations::Followed LoggedRelations::follow(const Relation& relation, const std::string& name) {
  Followed followed{name};
  const logs::LogTable& table = tables_.described(name);
  bound_.erase(name);
  for (const auto& [column, oid] : relation.columns) {
    const logs::Column* now = oid >= kFirstUsersOid ? table.facts().column(column) : nullptr;
    std::string type = now != nullptr ? now->type : "text";
    for (const auto& [known, known_name] : kBuiltInTypes)
      if (known == oid) type = known_name;
    followed.columns.push_back({.name = column, .type = std::move(type), .collation = {}});
  }
  // A column that was added after the row counts as NULL. One that was there had a value, which the log leaves out.
  const std::vector<std::string> absent = mapped_columns(table, relation, false);
  if (absent.empty()) return followed;
  if (const auto lost = std::ranges::find_first_of(absent, settled_columns(relation.oid)); lost != absent.end())
    followed.flaw = "the log lacks the column " + *lost + ", as when the publication has a list of columns";
  return followed;
}

std::vector<std::string> LoggedRelations::settled_columns(std::uint64_t oid) {
  return backends::texts_of(
      statements_.get(kSettledColumns).add(as_bigint(position_.horizon), options_.slot, as_bigint(oid)));
}

void LoggedRelations::look() {
  if (!std::exchange(has_looked_, true)) read_record();
  const std::vector<std::string> names = tables_.matching();
  std::vector<std::string> quoted;
  quoted.reserve(names.size());
  for (const std::string& name : names)
    quoted.push_back(name.empty() ? tables_.any().quoted_name() : dialect().quoted_table(name));
  const std::string list = backends::list_of(quoted, "\n");
  const std::int64_t single = tables_.pattern().empty() ? as_bigint(position_.table_oid) : 0;
  std::map<std::uint64_t, Child> now;
  std::uint64_t unseen = 0;
  roots_.clear();
  logs_children_ = false;
  Statement& families = statements_.get(kFamilies);
  for (const Query row(families.add(as_bigint(position_.horizon), options_.slot, options_.publication, list, single));
       row->next();) {
    const std::uint64_t oid = row->count(1);
    if (row->integer(2) != 0) roots_.insert(oid);
    if (!roots_.contains(oid)) now[oid] = {names.at(static_cast<std::size_t>(row->count(0) - 1))};
    logs_children_ = logs_children_ || row->integer(3) != 0;
    unseen = row->count(4);
  }
  for (const auto& [oid, child] : children_)
    now.try_emplace(oid, Child{child.table, child.left_before != 0 ? child.left_before : unseen});
  children_ = std::move(now);
  write_record();
}

void LoggedRelations::pass_horizon() {
  const auto is_past = [&](const auto& one) {
    return one.second.left_before != 0 && one.second.left_before <= position_.horizon;
  };
  for (const auto& one : children_)
    if (is_past(one) && described_.contains(one.first)) described_.at(one.first).is_judged = false;
  if (std::erase_if(children_, is_past) != 0) write_record();
}

/// The OIDs mean nothing in another cluster, nor once the source follows other tables.
std::string LoggedRelations::heading() const {
  return position_.server.substr(0, position_.server.find(' ')) + logs::word_of(position_.table);
}

// The record is the heading, and then for each table its name and the OIDs of its children.
void LoggedRelations::read_record() {
  std::string_view words = position_.children;
  if (detail::cut_word(words) != heading()) return;
  for (std::string table; !words.empty();) {
    const std::string_view word = detail::cut_word(words);
    if (const auto oid = detail::parse_number<std::uint64_t>(word))
      children_[*oid] = {table};
    else
      table = logs::value_of_word(word).value_or("");
  }
}

void LoggedRelations::write_record() {
  std::map<std::string, std::string> oids_by_table;
  for (const auto& [oid, child] : children_) oids_by_table[child.table] += ' ' + std::to_string(oid);
  position_.children = children_.empty() ? "" : heading();
  for (const auto& [table, oids] : oids_by_table) position_.children += ' ' + logs::word_of(table) + oids;
}

}  // namespace waybill::postgres
