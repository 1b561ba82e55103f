#include "postgres/log/logged_relations.hpp"

#include "common/text_lists.hpp"
#include "postgres/postgres_binary.hpp"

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

// These queries begin with the age of the oldest transaction that may be unread, by the horizon and by the slot. What
// an older one has written into the catalogue holds for all unread rows.
//
// Returns each followed table and its descendants: the table's number in the list, or 1 for the one that is given by
// its OID; the relation; whether that is the table; whether its children are logged under their own names; an id above
// all transactions that this query sees; the transaction that has attached a child which was a table of its own before,
// if that may be unread; and the server's time.
constexpr std::string_view kFamilies = R"(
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
// Returns the columns that are as they were for all unread rows. The system column -1 dates the relation's creation.
constexpr std::string_view kSettledColumns = R"(
WITH /* report */ unread(oldest) AS (
    SELECT LEAST(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                 (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646))
SELECT own.attname::text FROM pg_attribute AS own JOIN pg_attribute AS created USING (attrelid), unread
WHERE attrelid = ?::bigint::oid AND own.attnum > 0 AND created.attnum = -1
    AND ((own.xmin = created.xmin AND own.cmin = created.cmin) OR age(own.xmin) NOT BETWEEN 0 AND oldest))";
// A file has lost rows only by DELETE while it is the one of its relation. A relation gets a new file by TRUNCATE, but
// also by VACUUM FULL or pg_repack. The log tells these apart once it has been read so far, if it names the relation's
// truncations. Returns the relations of a table that hold rows: each with its file, and whether the log has told.
constexpr std::string_view kFiles = R"(
WITH RECURSIVE /* report */ unread(oldest) AS (
    SELECT LEAST(age((NULLIF(?::bigint, 0) & 4294967295)::text::xid),
                 (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = ?), 2147483646)),
family(oid) AS (SELECT to_regclass(?)::oid UNION SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = oid)
SELECT oid::bigint, relfilenode::bigint, age(xmin) NOT BETWEEN 0 AND oldest AND EXISTS (
    SELECT FROM pg_publication WHERE pubname = ? AND pubtruncate AND NOT (pubviaroot AND relispartition))
FROM pg_class, unread WHERE oid = ANY (ARRAY(TABLE family)) AND relkind = 'r')";
constexpr std::string_view kOidOfTable = "SELECT to_regclass(?)::oid::bigint";
// A table that has a child has relhassubclass. Setting that flag or clearing it writes the table's row in pg_class
// anew, so a row without it that is older than a transaction shows that there was no child in that transaction.
constexpr std::string_view kMayHaveHadChild = R"(
SELECT /* report */ count(*) FROM pg_class
WHERE oid = ANY (string_to_array(?, ' ')::oid[]) AND relkind = 'r' AND age(xmin) BETWEEN 0 AND age(?::text::xid)
    AND xmin <> (SELECT xmin FROM pg_attribute WHERE attrelid = oid AND attnum = -1))";
// Returns a row if the relation is a child, which tells whether it has become one after a transaction.
constexpr std::string_view kJoinedSince = R"(
SELECT /* report */ age(xmin) BETWEEN 0 AND age(?::text::xid) - 1 FROM pg_inherits WHERE inhrelid = ?::bigint::oid)";
// pg_repack makes its copies in such a schema.
constexpr std::string_view kIsSchemaOfExtension = R"(
SELECT /* report */ count(*) FROM pg_namespace JOIN pg_depend ON classid = 'pg_namespace'::regclass AND objid = oid
WHERE nspname = ? AND deptype = 'e')";
// Returns the conditions of the partitions that have been attached since before a transaction. That of a default
// partition changes with its siblings, so it and all below it are left out.
constexpr std::string_view kOlderPartitions = R"(
WITH RECURSIVE /* report */ older(oid) AS (
    SELECT unnest(string_to_array(?, ' ')::oid[])
    UNION SELECT inhrelid FROM older JOIN pg_inherits ON inhparent = oid
    WHERE age(pg_inherits.xmin) NOT BETWEEN 0 AND age(?::text::xid)
        AND inhrelid <> (SELECT partdefid FROM pg_partitioned_table WHERE partrelid = inhparent))
SELECT pg_get_partition_constraintdef(oid) FROM older JOIN pg_class USING (oid)
WHERE relkind = 'r' AND relispartition)";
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

}  // namespace

LoggedRelations::LoggedRelations(Statements& statements, const logs::LogOptions& options, logs::LogTables& tables,
                                 logs::LogPosition& position, Reader reader)
    : statements_(statements), options_(options), tables_(tables), position_(position), reader_(std::move(reader)) {}

// A single table is the relation that has last had its name: it is followed through a rename, until another one takes
// its place. The server describes a relation again after each change, also after it was attached or detached.
void LoggedRelations::describe(Relation relation, const std::string& single) {
  const std::uint64_t oid = relation.oid;
  if (tables_.pattern().empty() && relation.name == single && std::exchange(position_.table_oid, oid) != oid) {
    for (auto& one : described_) one.second.is_judged = false;
    position_.emptied = std::max(position_.emptied, kServerEpoch + Duration{reader_.transaction.time});
  }
  Described& known = described_[oid];
  if (known.relation != relation || !known.followed || known.followed->is_unplaced) known = {std::move(relation)};
}

void LoggedRelations::clear() {
  described_.clear();
  bound_.clear();
}

bool LoggedRelations::is_table(std::uint64_t oid) const {
  if (tables_.pattern().empty()) return oid == position_.table_oid;
  const auto found = described_.find(oid);
  return found != described_.end() && !is_child(oid) && tables_.fits(found->second.relation.name);
}

// A relation is judged at its first row, since the server also describes partitions whose rows it logs as their root's.
const LoggedRelations::Followed* LoggedRelations::of_row(std::uint64_t oid) {
  const auto found = described_.find(oid);
  if (found == described_.end()) logs::refuse_message("a row comes before the description of its table");
  Described& one = found->second;
  if (!one.is_judged) {
    one.followed = judge(one.relation);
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
  if (!is_child(oid) && !is_shard && !lacks_column(relation)) {
    reader_.await_commit();
    look();
  }
  return is_child(oid) ? std::optional(children_.at(oid).table) : std::nullopt;
}

// A partition's name may fit the pattern too, so its parent comes first.
std::optional<LoggedRelations::Followed> LoggedRelations::judge(const Relation& relation) {
  const bool is_single = tables_.pattern().empty();
  if (is_single && is_table(relation.oid)) return follow(relation, "");
  const auto is_aside = [&](const std::string& name) {
    const auto found = position_.aside.find(name);
    return found != position_.aside.end() && found->second != static_cast<std::uint64_t>(logs::Doubt::unplaced);
  };
  if (const std::optional<std::string> parent = parent_of(relation)) {
    if (is_aside(*parent)) return std::nullopt;
    Followed followed = follow(relation, *parent);
    const auto attached = position_.attached.find(std::to_string(relation.oid));
    if (attached != position_.attached.end()) followed.attached = static_cast<std::uint32_t>(attached->second);
    return followed;
  }
  if (is_aside(relation.name)) return std::nullopt;
  if (roots_.contains(relation.oid) && is_table(relation.oid)) return follow(relation, relation.name);
  if (lacks_column(relation)) return std::nullopt;
  const bool is_answered = tables_.is_listed_in("own_tables", relation.name);
  const bool is_root =
      first_integer(statements_.get(kIsPartitionOf).add(as_bigint(position_.table_oid), as_bigint(relation.oid))) != 0;
  if (!is_answered && !is_root && has_other_parent(relation)) return std::nullopt;
  if (is_table(relation.oid)) return follow(relation, relation.name);
  if (!is_root && !may_have_been_child(relation)) return std::nullopt;
  Followed followed = follow(relation, is_single ? "" : relation.name);
  followed.is_unplaced = true;
  return followed;
}

// A child has all the columns of its parent, but some may have been added or renamed since its rows were written.
bool LoggedRelations::lacks_column(const Relation& relation) {
  const logs::LogTable& table = tables_.any();
  if (mapped_columns(table, relation, true).empty()) return true;
  const std::vector<std::string> absent = mapped_columns(table, relation, false);
  if (absent.empty()) return false;
  const std::string name = table.quoted_name();
  const auto oid = static_cast<std::uint64_t>(first_integer(statements_.get(kOidOfTable).add(name)).value_or(0));
  return std::ranges::find_first_of(absent, settled_columns(oid)) != absent.end();
}

// It is not among the followed tables' children, so any parent is another one. Only a child that came, got rows and was
// handed over, all while no source ran, was ours before; but tools fill a table before they attach it all the time.
bool LoggedRelations::has_other_parent(const Relation& relation) {
  const std::string xid = std::to_string(reader_.transaction.xid);
  const auto is_late = first_integer(statements_.get(kJoinedSince).add(xid, as_bigint(relation.oid)));
  if (is_late == 1 && logs_children_ && !tables_.is_listed_in("other_tables", relation.name))
    reader_.warn("the rows of " + relation.name +
                 " are passed over, since it has been attached to another table than '" + tables_.label() + "'");
  return is_late.has_value();
}

// Whoever detaches a child changes all its inherited columns, so one that is unchanged shows that nobody has.
bool LoggedRelations::may_have_been_child(const Relation& relation) {
  const std::vector<std::string> shared = mapped_columns(tables_.any(), relation, true);
  if (std::ranges::find_first_of(shared, settled_columns(relation.oid)) != shared.end()) return false;
  const std::string schema = relation.name.substr(0, relation.name.find('.'));
  if (first_integer(statements_.get(kIsSchemaOfExtension).add(schema)) != 0) return false;
  const std::string oids = roots();
  const std::string xid = std::to_string(reader_.transaction.xid);
  return logs_children_ || first_integer(statements_.get(kMayHaveHadChild).add(oids, xid)) != 0;
}

// The bounds of partitions do not overlap, so the server is asked whether the row lies within those of another one.
bool LoggedRelations::has_other_place(const Followed& followed, std::span<const logs::Value> values) {
  const std::string oids = roots();
  const std::string xid = std::to_string(reader_.transaction.xid);
  const std::vector<std::string> bounds = backends::texts_of(statements_.get(kOlderPartitions).add(oids, xid));
  const logs::LogTable& table = tables_.at(followed.name);
  std::vector<std::string> columns;
  std::vector<std::optional<std::string>> parameters;
  for (std::size_t at = 0; at < values.size(); ++at) {
    const logs::Column* const column = table.facts().column(followed.columns[at].name);
    if (column == nullptr) continue;
    columns.push_back(table.server().parameter_like(*column) + " AS " + dialect().quoted(column->name));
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

// The source's publication has no deletes, since PostgreSQL refuses those of the application on a table that publishes
// them and has no replica identity. But the only other ways for a row to go all leave their mark: its relation is no
// longer a part of the table, or has another file. Of a row that was never seen in the table, the relation is not
// known, so no relation may show such a mark.
std::vector<bool> LoggedRelations::were_deleted(std::span<const logs::Sighting> missing) {
  struct File {
    std::uint64_t oid;
    std::uint64_t number;
    bool is_told;
  };
  std::map<std::string, std::vector<File>> files;
  std::map<std::string, bool> is_same_table;
  look();
  std::vector<bool> answers;
  for (const logs::Sighting& row : missing) {
    if (!files.contains(row.table)) {
      const std::string name = tables_.at(row.table).quoted_name();
      Statement& query =
          statements_.get(kFiles).add(as_bigint(position_.horizon), options_.slot, name, options_.publication);
      files[row.table] = backends::rows_of(query, [](const Statement& one) {
        return File{one.count(0), one.count(1), one.integer(2) != 0};
      });
      const auto member = position_.members.find(row.table);
      is_same_table[row.table] = first_integer(statements_.get(kOidOfTable).add(name)) ==
                                 as_bigint(member == position_.members.end() ? position_.table_oid : member->second);
    }
    const bool is_undisturbed = position_.emptied == Timestamp{} || position_.emptied < row.recorded.written;
    const auto moved = position_.rewritten.find(row.recorded.file);
    std::string_view recorded = moved == position_.rewritten.end() ? row.recorded.file : moved->second;
    const auto oid = detail::parse_number<std::uint64_t>(detail::cut_word(recorded, '.'));
    const auto number = detail::parse_number<std::uint64_t>(recorded);
    // A relation's first file has its OID for a number.
    const auto is_intact = [&](const File& one) {
      return one.number == number.value_or(one.oid) || (one.is_told && is_undisturbed);
    };
    const std::vector<File>& all = files[row.table];
    const auto own = std::ranges::find(all, oid.value_or(0), &File::oid);
    answers.push_back(oid ? own != all.end() && is_intact(*own)
                          : is_undisturbed && is_same_table[row.table] && std::ranges::all_of(all, is_intact));
  }
  return answers;
}

std::string LoggedRelations::roots() const {
  std::string oids;
  for (const std::uint64_t oid : roots_) oids += (oids.empty() ? "" : " ") + std::to_string(oid);
  return oids;
}

LoggedRelations::Followed LoggedRelations::follow(const Relation& relation, const std::string& name) {
  Followed followed{.name = name, .relation = relation.name};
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
  Timestamp time{};
  const auto attached_before = std::exchange(position_.attached, {});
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
    time = logs::time_of(row->count(6));
    // A child that was detached and attached again has had events before.
    if (!row->is_null(5) && (!is_child(oid) || attached_before.contains(std::to_string(oid))))
      position_.attached[std::to_string(oid)] = row->count(5);
  }
  for (const auto& [oid, child] : children_) {
    const bool has_left =
        now.try_emplace(oid, Child{child.table, child.left_before != 0 ? child.left_before : unseen}).second;
    if (has_left && child.left_before == 0) position_.emptied = time;
  }
  children_ = std::move(now);
  std::erase_if(position_.rewritten, [&](const auto& one) {
    std::string_view file = one.second;
    const std::uint64_t oid = detail::parse_number<std::uint64_t>(detail::cut_word(file, '.')).value_or(0);
    return !roots_.contains(oid) && !is_child(oid);
  });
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
