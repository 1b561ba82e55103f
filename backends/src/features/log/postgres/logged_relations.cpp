// Implements LoggedRelations, which decides to which followed table a row in PostgreSQL's log belongs. The log may name
// a row by its partition or inheritance child, which may have been detached or dropped since. So the children of the
// followed tables are saved in the reader's position.
//
// The catalogue shows only the present, while the log is read later. The queries here bridge that by the xmin of
// catalogue rows, which is the transaction that last wrote them. If it is older than every unread transaction, the row
// was the same when the unread rows were written. The position's "horizon" is a transaction id below which all
// transactions have been read. A relation's pg_attribute row with attnum -1, that of a system column, serves as the
// record of the transaction that created it.
//
// The comment `report` in a query lets it run with the planner's default settings (see postgres_pipeline.hpp).

#include "features/log/postgres/logged_relations.hpp"

#include "common/text_lists.hpp"
#include "postgres/postgres_binary.hpp"

namespace waybill::postgres {
namespace {

constexpr std::uint64_t kFirstNormalObjectId = 16384;
constexpr std::array<std::pair<std::uint64_t, std::string_view>, 7> kBuiltInTypes{{{16, "bool"},
                                                                                   {17, "bytea"},
                                                                                   {20, "bigint"},
                                                                                   {21, "smallint"},
                                                                                   {23, "integer"},
                                                                                   {1042, "bpchar"},
                                                                                   {1184, "timestamptz"}}};

// The next three queries begin with `unread`: the age of the oldest transaction that may not have been read yet,
// according to their first two parameters, the horizon and the slot. So `age(x) BETWEEN 0 AND oldest` means that the
// transaction x may be unread.
//
// Takes the publication, the quoted names of the followed tables (one a line), and the single table's OID or 0. Returns
// a row for each followed table and each of its descendants, with these columns:
// - 0: the table's number in the list of names, or 1 for the table that is given by its OID;
// - 1: the relation's OID;
// - 2: whether the relation is the followed table itself;
// - 3: whether the table's children are logged under their own names;
// - 4: a transaction id above all that this query sees;
// - 5: the transaction that attached a child which was a table of its own before, if that transaction may be unread;
// - 6: the server's time.
constexpr std::string_view kTablesWithDescendantsSql = R"(
WITH RECURSIVE /* report */ unread(oldest) AS (
    SELECT LEAST(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                 (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646)),
family(number, relid, is_root, logs_children, joined) AS (
    SELECT number, oid, true, CASE WHEN relkind <> 'p' THEN relhassubclass ELSE NOT EXISTS (
        SELECT FROM pg_publication, unread
        WHERE pubname = ? AND pubviaroot AND age(pg_publication.xmin) NOT BETWEEN 0 AND oldest) END, NULL::text
    FROM (SELECT number, to_regclass(name)::oid
          FROM unnest(string_to_array(?, chr(10))) WITH ORDINALITY AS names(name, number)
          UNION SELECT 1, ?::bigint::oid) AS roots(number, oid) JOIN pg_class USING (oid)
    UNION SELECT number, inhrelid, false, logs_children, pg_inherits.xmin::text
    FROM family JOIN pg_inherits ON inhparent = relid)
SELECT number, relid::bigint, is_root, logs_children, pg_snapshot_xmax(pg_current_snapshot())::text::bigint,
    (SELECT joined::bigint FROM pg_attribute, unread WHERE logs_children AND attrelid = relid AND attnum = -1
        AND xmin::text <> joined AND age(joined::xid) BETWEEN 0 AND oldest),
    (extract(epoch FROM clock_timestamp()) * 1000000)::bigint
FROM family ORDER BY is_root DESC)";
// Returns a relation's unchanged columns: those that have not been altered since any unread row was written. The
// catalogue row of the system column -1 tells when the relation was created.
constexpr std::string_view kUnchangedColumnsSql = R"(
WITH /* report */ unread(oldest) AS (
    SELECT LEAST(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                 (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646))
SELECT own.attname::text FROM pg_attribute AS own JOIN pg_attribute AS created USING (attrelid), unread
WHERE attrelid = ?::bigint::oid AND own.attnum > 0 AND created.attnum = -1
    AND ((own.xmin = created.xmin AND own.cmin = created.cmin) OR age(own.xmin) NOT BETWEEN 0 AND oldest))";
// As long as a relation keeps its file, only DELETE can have removed rows from it. TRUNCATE gives it a new file, but so
// do VACUUM FULL and pg_repack, which remove nothing. The log tells these cases apart if the relation's truncations are
// published, and the log has been read past the change. Returns each relation of a table that holds rows, with its file
// and whether both conditions are met.
constexpr std::string_view kRelationFilesSql = R"(
WITH RECURSIVE /* report */ unread(oldest) AS (
    SELECT LEAST(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                 (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646)),
family(oid) AS (SELECT to_regclass(?)::oid UNION SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = oid)
SELECT oid::bigint, relfilenode::bigint, age(xmin) NOT BETWEEN 0 AND oldest AND EXISTS (
    SELECT FROM pg_publication WHERE pubname = ? AND pubtruncate AND NOT (pubviaroot AND relispartition))
FROM pg_class, unread WHERE oid = ANY (ARRAY(TABLE family)) AND relkind = 'r')";
constexpr std::string_view kTableOidSql = "SELECT to_regclass(?)::oid::bigint";
// Counts the tables that may have had a child during a transaction. A table with a child has relhassubclass set, and
// setting or clearing that flag rewrites its row in pg_class. So if the flag is clear and the row is older than the
// transaction, the table had no child then.
constexpr std::string_view kMayHaveHadChildSql = R"(
SELECT /* report */ count(*) FROM pg_class
WHERE oid = ANY (string_to_array(?, ' ')::oid[]) AND relkind = 'r' AND age(xmin) BETWEEN 0 AND age(?::text::xid)
    AND xmin <> (SELECT xmin FROM pg_attribute WHERE attrelid = oid AND attnum = -1))";
// Takes a transaction id and a relation's OID. Returns no row if the relation has no parent, and otherwise whether it
// was attached after that transaction.
constexpr std::string_view kAttachedSinceXidSql = R"(
SELECT /* report */ age(xmin) BETWEEN 0 AND age(?::text::xid) - 1 FROM pg_inherits WHERE inhrelid = ?::bigint::oid)";
// Tells whether a schema belongs to an extension. pg_repack makes its copies of tables in such a schema.
constexpr std::string_view kIsExtensionSchemaSql = R"(
SELECT /* report */ count(*) FROM pg_namespace JOIN pg_depend ON classid = 'pg_namespace'::regclass AND objid = oid
WHERE nspname = ? AND deptype = 'e')";
// Returns the bounds of the partitions that were attached before a given transaction. A default partition's bounds
// change with its siblings, so it and its descendants are left out.
constexpr std::string_view kOlderPartitionBoundsSql = R"(
WITH RECURSIVE /* report */ older(oid) AS (
    SELECT unnest(string_to_array(?, ' ')::oid[])
    UNION SELECT inhrelid FROM older JOIN pg_inherits ON inhparent = oid
    WHERE age(pg_inherits.xmin) NOT BETWEEN 0 AND age(?::text::xid)
        AND inhrelid <> (SELECT partdefid FROM pg_partitioned_table WHERE partrelid = inhparent))
SELECT pg_get_partition_constraintdef(oid) FROM older JOIN pg_class USING (oid)
WHERE relkind = 'r' AND relispartition)";
constexpr std::string_view kIsPartitionOfSql =
    "SELECT count(*) FROM pg_partition_ancestors(?::bigint::oid) WHERE relid = ?::bigint::oid";

std::int64_t as_bigint(std::uint64_t number) { return static_cast<std::int64_t>(number); }

/// Returns the mapping's columns that the relation has if `are_there` is true, and otherwise those that it lacks.
std::vector<std::string> mapped_columns_by_presence(const logs::LogTable& table, const Relation& relation,
                                                    bool are_there) {
  std::vector<std::string> names;
  for (const logs::Column& column : table.facts().columns) {
    const auto is_it = [&](const Relation::Column& one) { return one.name == column.name; };
    if (table.uses_column(column.name) && std::ranges::any_of(relation.columns, is_it) == are_there)
      names.push_back(column.name);
  }
  return names;
}

}  // namespace

LoggedRelations::LoggedRelations(Statements& statements, const logs::LogOptions& options, logs::LogTables& tables,
                                 logs::LogPosition& position, ReaderContext reader)
    : statements_(statements),
      options_(options),
      tables_(tables),
      position_(position),
      reader_context_(std::move(reader)) {}

// A single table is the relation that has last had its name: it is followed through a rename, until another one takes
// its place. The server describes a relation again after each change, also after it was attached or detached.
void LoggedRelations::handle_relation_message(Relation relation, const std::string& single) {
  const std::uint64_t oid = relation.oid;
  if (tables_.pattern().empty() && relation.name == single && std::exchange(position_.table_oid, oid) != oid) {
    for (auto& one : described_relations_) one.second.is_classified = false;
    position_.last_bulk_removal =
        std::max(position_.last_bulk_removal, kServerEpoch + Duration{reader_context_.transaction.commit_time_micros});
  }
  DescribedRelation& known = described_relations_[oid];
  if (known.relation != relation || !known.followed || known.followed->has_unknown_parent)
    known = {std::move(relation)};
}

void LoggedRelations::clear() {
  described_relations_.clear();
  bound_columns_by_table_.clear();
}

bool LoggedRelations::is_followed_table(std::uint64_t oid) const {
  if (tables_.pattern().empty()) return oid == position_.table_oid;
  const auto found = described_relations_.find(oid);
  return found != described_relations_.end() && !is_child(oid) && tables_.matches_pattern(found->second.relation.name);
}

// A relation is classified at its first row, not at its description, because the server also describes partitions whose
// rows it then logs under the name of their root.
const LoggedRelations::FollowedRelation* LoggedRelations::followed_relation_of(std::uint64_t oid) {
  const auto found = described_relations_.find(oid);
  if (found == described_relations_.end())
    logs::throw_corrupt_log_message("a row comes before the description of its table");
  DescribedRelation& one = found->second;
  if (!one.is_classified) {
    one.followed = classify(one.relation);
    one.is_classified = true;
  }
  if (!one.followed) return nullptr;
  // The children of one table may have their columns in different orders.
  if (std::vector<Relation::Column>& bound = bound_columns_by_table_[one.followed->name];
      bound != one.relation.columns) {
    tables_.at(one.followed->name).bind_columns(one.followed->columns);
    bound = one.relation.columns;
  }
  return &*one.followed;
}

// An unknown relation may be a child that was created since the last refresh, possibly by the transaction that is being
// read. So the catalogue is read again once that transaction is visible.
std::optional<std::string> LoggedRelations::parent_of(const Relation& relation) {
  const std::uint64_t oid = relation.oid;
  const bool is_shard = !tables_.pattern().empty() && followed_table_oids_.contains(oid);
  if (!is_child(oid) && !is_shard && !lacks_mapped_column(relation)) {
    reader_context_.await_commit();
    refresh_children();
  }
  return is_child(oid) ? std::optional(children_.at(oid).table) : std::nullopt;
}

// Returns the followed table to which the relation's rows belong, or nullopt if they are to be skipped. The relation
// may be a followed table itself, or a known child of one. A partition's own name may match the pattern too, so its
// parent is looked for first.
//
// Any other relation may have been a child that was detached or dropped before it was recorded. It is skipped if its
// columns, its present parent or the catalogue rule that out. If nothing does, the result has `has_unknown_parent`, and
// the operator must decide. `is_answered` says that the operator has done so with `own_tables`, and `is_root` that the
// single followed table is itself a partition of this relation.
std::optional<LoggedRelations::FollowedRelation> LoggedRelations::classify(const Relation& relation) {
  const bool is_single = tables_.pattern().empty();
  if (is_single && is_followed_table(relation.oid)) return make_followed_relation(relation, "");
  const auto is_suspended = [&](const std::string& name) {
    const auto found = position_.suspended_tables.find(name);
    return found != position_.suspended_tables.end() &&
           found->second != static_cast<std::uint64_t>(logs::SuspensionReason::unknown_parent);
  };
  if (const std::optional<std::string> parent = parent_of(relation)) {
    if (is_suspended(*parent)) return std::nullopt;
    FollowedRelation followed = make_followed_relation(relation, *parent);
    const auto attached = position_.attach_xid_by_child.find(std::to_string(relation.oid));
    if (attached != position_.attach_xid_by_child.end())
      followed.attach_xid = static_cast<std::uint32_t>(attached->second);
    return followed;
  }
  if (is_suspended(relation.name)) return std::nullopt;
  if (followed_table_oids_.contains(relation.oid) && is_followed_table(relation.oid))
    return make_followed_relation(relation, relation.name);
  if (lacks_mapped_column(relation)) return std::nullopt;
  const bool is_answered = tables_.is_listed_in("own_tables", relation.name);
  const bool is_root =
      first_integer(statements_.get(kIsPartitionOfSql).add(as_bigint(position_.table_oid), as_bigint(relation.oid))) !=
      0;
  if (!is_answered && !is_root && has_other_parent(relation)) return std::nullopt;
  if (is_followed_table(relation.oid)) return make_followed_relation(relation, relation.name);
  if (!is_root && !may_have_been_child(relation)) return std::nullopt;
  FollowedRelation followed = make_followed_relation(relation, is_single ? "" : relation.name);
  followed.has_unknown_parent = true;
  return followed;
}

// Returns whether the relation can't be a child, because it lacks a mapped column. A child has all columns of its
// parent, but a column that was added or renamed after the rows were written proves nothing.
bool LoggedRelations::lacks_mapped_column(const Relation& relation) {
  const logs::LogTable& table = tables_.any_table();
  if (mapped_columns_by_presence(table, relation, true).empty()) return true;
  const std::vector<std::string> absent = mapped_columns_by_presence(table, relation, false);
  if (absent.empty()) return false;
  const std::string name = table.quoted_name();
  const auto oid = static_cast<std::uint64_t>(first_integer(statements_.get(kTableOidSql).add(name)).value_or(0));
  return std::ranges::find_first_of(absent, unchanged_columns(oid)) != absent.end();
}

// Returns whether the relation has a parent now. It is no child of a followed table, so that is an unrelated table. It
// could have been attached to a followed table, filled, and moved to that parent, all while no source ran. But tools
// fill a table before attaching it all the time, so that case gives only a warning.
bool LoggedRelations::has_other_parent(const Relation& relation) {
  const std::string xid = std::to_string(reader_context_.transaction.xid);
  const auto is_late = first_integer(statements_.get(kAttachedSinceXidSql).add(xid, as_bigint(relation.oid)));
  if (is_late == 1 && may_log_rows_under_other_names_ && !tables_.is_listed_in("other_tables", relation.name))
    reader_context_.warn("the rows of " + relation.name +
                         " are passed over, since it has been attached to another table than '" +
                         tables_.name_or_pattern() + "'");
  return is_late.has_value();
}

// Detaching a child rewrites the catalogue rows of all its inherited columns. So one unchanged column proves that the
// relation has not been detached.
bool LoggedRelations::may_have_been_child(const Relation& relation) {
  const std::vector<std::string> shared = mapped_columns_by_presence(tables_.any_table(), relation, true);
  if (std::ranges::find_first_of(shared, unchanged_columns(relation.oid)) != shared.end()) return false;
  const std::string schema = relation.name.substr(0, relation.name.find('.'));
  if (first_integer(statements_.get(kIsExtensionSchemaSql).add(schema)) != 0) return false;
  const std::string oids = followed_table_oid_list();
  const std::string xid = std::to_string(reader_context_.transaction.xid);
  return may_log_rows_under_other_names_ || first_integer(statements_.get(kMayHaveHadChildSql).add(oids, xid)) != 0;
}

// Returns whether the row lies within the bounds of a partition that was attached before the row's transaction.
// Partitions do not overlap, so the row's own relation can't then have been one. The server evaluates the bounds on a
// one-row subquery with the row's values.
bool LoggedRelations::fits_older_partition(const FollowedRelation& followed, std::span<const logs::Value> values) {
  const std::string oids = followed_table_oid_list();
  const std::string xid = std::to_string(reader_context_.transaction.xid);
  const std::vector<std::string> bounds = backends::texts_of(statements_.get(kOlderPartitionBoundsSql).add(oids, xid));
  const logs::LogTable& table = tables_.at(followed.name);
  std::vector<std::string> columns;
  std::vector<std::optional<std::string>> parameters;
  for (std::size_t at = 0; at < values.size(); ++at) {
    const logs::Column* const column = table.facts().column(followed.columns[at].name);
    if (column == nullptr) continue;
    columns.push_back(table.server_traits().typed_parameter_sql(*column) + " AS " + dialect().quoted(column->name));
    parameters.emplace_back(values[at]);
  }
  if (bounds.empty() || columns.empty()) return false;
  return backends::tolerating({ErrorCode::schema, ErrorCode::invalid}, [&] {
    const auto query = statements_.driver().prepare("SELECT /* report */ 1 FROM (SELECT " + backends::list_of(columns) +
                                                    ") AS t WHERE (" + backends::list_of(bounds, ") OR (") + ")");
    for (const std::optional<std::string>& one : parameters) query->add(one);
    return first_integer(*query).has_value();
  });
}

// The source's publication has no deletes, because PostgreSQL would then refuse the application's DELETE on a table
// without a replica identity. So a DELETE is proven by exclusion. Every other way for a row to disappear leaves a
// trace: its relation is no longer part of the table, or has a new file. For a row that was never seen in the table the
// relation is unknown, so none of the table's relations may show such a trace.
//
// `row.recorded_info.storage_file` is OID.FILENODE of the relation in which the row was seen, or empty.
// LogPosition::rewritten_relation_files maps it to a later file if the relation is known to have been rewritten, and
// not truncated.
std::vector<bool> LoggedRelations::were_deleted(std::span<const logs::RowLookupResult> missing) {
  struct RelationFile {
    std::uint64_t oid;
    std::uint64_t number;
    bool truncations_are_read;
  };
  std::map<std::string, std::vector<RelationFile>> files;
  std::map<std::string, bool> is_same_table;
  refresh_children();
  std::vector<bool> answers;
  for (const logs::RowLookupResult& row : missing) {
    if (!files.contains(row.table)) {
      const std::string name = tables_.at(row.table).quoted_name();
      Statement& query =
          statements_.get(kRelationFilesSql)
              .add(as_bigint(position_.transaction_id_horizon), options_.slot, name, options_.publication);
      files[row.table] = backends::rows_of(query, [](const Statement& one) {
        return RelationFile{one.count(0), one.count(1), one.integer(2) != 0};
      });
      const auto member = position_.followed_tables.find(row.table);
      is_same_table[row.table] =
          first_integer(statements_.get(kTableOidSql).add(name)) ==
          as_bigint(member == position_.followed_tables.end() ? position_.table_oid : member->second);
    }
    const bool is_undisturbed =
        position_.last_bulk_removal == Timestamp{} || position_.last_bulk_removal < row.recorded_info.written_at;
    const auto moved = position_.rewritten_relation_files.find(row.recorded_info.storage_file);
    std::string_view recorded =
        moved == position_.rewritten_relation_files.end() ? row.recorded_info.storage_file : moved->second;
    const auto oid = detail::parse_number<std::uint64_t>(detail::cut_word(recorded, '.'));
    const auto number = detail::parse_number<std::uint64_t>(recorded);
    // The number of a relation's first file equals its OID.
    const auto is_intact = [&](const RelationFile& one) {
      return one.number == number.value_or(one.oid) || (one.truncations_are_read && is_undisturbed);
    };
    const std::vector<RelationFile>& all = files[row.table];
    const auto own = std::ranges::find(all, oid.value_or(0), &RelationFile::oid);
    answers.push_back(oid ? own != all.end() && is_intact(*own)
                          : is_undisturbed && is_same_table[row.table] && std::ranges::all_of(all, is_intact));
  }
  return answers;
}

std::string LoggedRelations::followed_table_oid_list() const {
  std::string oids;
  for (const std::uint64_t oid : followed_table_oids_) oids += (oids.empty() ? "" : " ") + std::to_string(oid);
  return oids;
}

// The log gives each column's type as an OID. A built-in type that needs special handling is named by kBuiltInTypes,
// and a user-defined type by the table's current definition. Any other is read as text.
LoggedRelations::FollowedRelation LoggedRelations::make_followed_relation(const Relation& relation,
                                                                          const std::string& name) {
  FollowedRelation followed{.name = name, .own_name = relation.name};
  const logs::LogTable& table = tables_.reload_table(name);
  bound_columns_by_table_.erase(name);
  for (const auto& [column, oid] : relation.columns) {
    const logs::Column* now = oid >= kFirstNormalObjectId ? table.facts().column(column) : nullptr;
    std::string type = now != nullptr ? now->type : "text";
    for (const auto& [known, known_name] : kBuiltInTypes)
      if (known == oid) type = known_name;
    followed.columns.push_back({.name = column, .type = std::move(type), .collation = {}});
  }
  // A column that was added after the row was written counts as NULL. An unchanged column had a value that the log
  // omits.
  const std::vector<std::string> absent = mapped_columns_by_presence(table, relation, false);
  if (absent.empty()) return followed;
  if (const auto lost = std::ranges::find_first_of(absent, unchanged_columns(relation.oid)); lost != absent.end())
    followed.flaw = "the log lacks the column " + *lost + ", as when the publication has a list of columns";
  return followed;
}

std::vector<std::string> LoggedRelations::unchanged_columns(std::uint64_t oid) {
  return backends::texts_of(statements_.get(kUnchangedColumnsSql)
                                .add(as_bigint(position_.transaction_id_horizon), options_.slot, as_bigint(oid)));
}

// Rebuilds children_ from the catalogue; kTablesWithDescendantsSql lists the columns. A child that has left stays in
// the map, since the unread log may have rows of it. It gets `unseen`, a transaction id above the one that removed it,
// and is forgotten when the horizon has reached that id.
void LoggedRelations::refresh_children() {
  if (!std::exchange(has_loaded_saved_children_, true)) load_saved_children();
  const std::vector<std::string> names = tables_.matching_table_names();
  std::vector<std::string> quoted;
  quoted.reserve(names.size());
  for (const std::string& name : names)
    quoted.push_back(name.empty() ? tables_.any_table().quoted_name() : dialect().quoted_table(name));
  const std::string list = backends::list_of(quoted, "\n");
  const std::int64_t single = tables_.pattern().empty() ? as_bigint(position_.table_oid) : 0;
  std::map<std::uint64_t, ChildRelation> now;
  std::uint64_t unseen = 0;
  Timestamp time{};
  const auto attached_before = std::exchange(position_.attach_xid_by_child, {});
  followed_table_oids_.clear();
  may_log_rows_under_other_names_ = false;
  Statement& families = statements_.get(kTablesWithDescendantsSql);
  for (const Query row(families.add(as_bigint(position_.transaction_id_horizon), options_.slot, options_.publication,
                                    list, single));
       row->next();) {
    const std::uint64_t oid = row->count(1);
    if (row->integer(2) != 0) followed_table_oids_.insert(oid);
    if (!followed_table_oids_.contains(oid)) now[oid] = {names.at(static_cast<std::size_t>(row->count(0) - 1))};
    may_log_rows_under_other_names_ = may_log_rows_under_other_names_ || row->integer(3) != 0;
    unseen = row->count(4);
    time = logs::time_of(row->count(6));
    // A child that was detached and attached again has had events before.
    if (!row->is_null(5) && (!is_child(oid) || attached_before.contains(std::to_string(oid))))
      position_.attach_xid_by_child[std::to_string(oid)] = row->count(5);
  }
  for (const auto& [oid, child] : children_) {
    const bool has_left =
        now.try_emplace(oid,
                        ChildRelation{child.table, child.detached_before_xid != 0 ? child.detached_before_xid : unseen})
            .second;
    if (has_left && child.detached_before_xid == 0) position_.last_bulk_removal = time;
  }
  children_ = std::move(now);
  std::erase_if(position_.rewritten_relation_files, [&](const auto& one) {
    std::string_view file = one.second;
    const std::uint64_t oid = detail::parse_number<std::uint64_t>(detail::cut_word(file, '.')).value_or(0);
    return !followed_table_oids_.contains(oid) && !is_child(oid);
  });
  save_children();
}

void LoggedRelations::forget_children_before_horizon() {
  const auto is_past = [&](const auto& one) {
    return one.second.detached_before_xid != 0 && one.second.detached_before_xid <= position_.transaction_id_horizon;
  };
  for (const auto& one : children_)
    if (is_past(one) && described_relations_.contains(one.first))
      described_relations_.at(one.first).is_classified = false;
  if (std::erase_if(children_, is_past) != 0) save_children();
}

/// Returns the cluster and the followed table. The recorded OIDs are valid only while both stay the same.
std::string LoggedRelations::saved_children_heading() const {
  return position_.server_identity.substr(0, position_.server_identity.find(' ')) +
         logs::encode_word(position_.table_or_pattern);
}

// LogPosition::child_relations is a list of words: saved_children_heading(), and then each table's name followed by the
// OIDs of its children.
void LoggedRelations::load_saved_children() {
  std::string_view words = position_.child_relations;
  if (detail::cut_word(words) != saved_children_heading()) return;
  for (std::string table; !words.empty();) {
    const std::string_view word = detail::cut_word(words);
    if (const auto oid = detail::parse_number<std::uint64_t>(word))
      children_[*oid] = {table};
    else
      table = logs::decode_word(word).value_or("");
  }
}

void LoggedRelations::save_children() {
  std::map<std::string, std::string> oids_by_table;
  for (const auto& [oid, child] : children_) oids_by_table[child.table] += ' ' + std::to_string(oid);
  position_.child_relations = children_.empty() ? "" : saved_children_heading();
  for (const auto& [table, oids] : oids_by_table) position_.child_relations += ' ' + logs::encode_word(table) + oids;
}

}  // namespace waybill::postgres
