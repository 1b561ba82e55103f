// The part of PostgresReader that starts following a new table, such as a new shard, whose name matches the source's
// pattern of tables (docs/concepts/log-tables.md). Meanwhile the stream continues for the "members": the tables that
// are followed already.
//
// The log lacks the rows that the table got before it was published, and the later rows must not overtake those. So the
// table joins in steps:
// 1. It is verified (log_members.cpp) and published. From then on its logged rows are "deferred": the reader skips
//    them, but does not let the slot advance past them.
// 2. Once the transactions that wrote to it before the publication have ended, its rows are read from the table.
// 3. The table is "resumed": the stream goes back to the first deferred row, and takes only this table's rows until it
//    is where it was.
//
// Unlike a buffer for the deferred rows, this needs no memory and survives a restart. But the other tables wait during
// step 3.

#include "common/text_lists.hpp"
#include "features/log/postgres/postgres_reader.hpp"
#include "features/log/postgres/postgres_sql.hpp"
#include "postgres/postgres_schema.hpp"

namespace waybill::postgres {
namespace {

// Takes quoted names, one a line, and returns their OIDs in the same order, with 0 for a missing table.
constexpr std::string_view kTableOidsSql = R"(
SELECT COALESCE(to_regclass(name)::oid::bigint, 0)
FROM unnest(string_to_array(?, chr(10))) WITH ORDINALITY AS names (name, place) ORDER BY place)";
// Tells whether the log has all inserts of a published table. That is so if the publication covers it without an entry
// of its own, if it got its entry in the transaction that created its row type, or if it has never had a page. TRUNCATE
// would have changed its file, and VACUUM its reltuples.
constexpr std::string_view kAreAllInsertsLoggedSql = R"(
SELECT /* report */ entry.oid IS NULL
    OR own.relkind = 'r' AND EXISTS (SELECT FROM pg_depend
        WHERE classid = 'pg_type'::regclass AND objid = own.reltype AND deptype = 'i' AND pg_depend.xmin = entry.xmin)
    OR own.relfilenode = own.oid AND own.reltuples < 0 AND pg_relation_size(own.oid) = 0
FROM pg_class AS own LEFT JOIN pg_publication_rel AS entry
    ON prrelid = own.oid AND prpubid = (SELECT oid FROM pg_publication WHERE pubname = ?)
WHERE own.oid = to_regclass(?))";
// Returns the transaction that last gave a table another name, schema or owner, since each of those rewrites its row
// type. may_follow_new_table() then looks for a row from before that transaction.
constexpr std::string_view kLastRenameXidSql = R"(
SELECT /* report */ pg_type.xmin::text FROM pg_type JOIN pg_attribute ON attrelid = typrelid AND attnum = -1
WHERE typrelid = ?::bigint::oid AND pg_type.xmin <> pg_attribute.xmin)";
// Counts the open transactions that write to a table or its partitions, and are older than a given transaction.
constexpr std::string_view kCountOlderWritersSql = R"(
WITH locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted)
SELECT /* report */ count(*) FROM to_regclass(?) AS own, locks AS held JOIN locks AS writer USING (virtualtransaction)
WHERE held.mode = 'RowExclusiveLock'
    AND held.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND (held.relation = own OR held.relation IN (SELECT relid FROM pg_partition_tree(own)))
    AND age(writer.transactionid) > age(?::text::xid8::xid))";

}  // namespace

std::map<std::string, std::uint64_t> PostgresReader::matching_relations() {
  const std::vector<std::string> names = tables_.matching_table_names();
  std::vector<std::string> quoted;
  for (const std::string& name : names) quoted.push_back(dialect().quoted_table(name));
  const std::string list = backends::list_of(quoted, "\n");
  std::map<std::string, std::uint64_t> all;
  for (const Query row(connection_->statements().get(kTableOidsSql).add(list)); row->next();)
    all.emplace(names.at(all.size()), row->count(0));
  std::erase_if(all, [&](const auto& one) { return position_.suspended_tables.contains(one.first); });
  return all;
}

// Sets LogPosition::followed_tables at a start. `goes_on` is false at a first start and after a gap, when all tables
// are treated alike.
void PostgresReader::choose_member_tables(bool goes_on) {
  auto& members = position_.followed_tables;
  if (tables_.pattern().empty()) return members.clear();
  const auto is_as_recorded = [&](const std::map<std::string, std::uint64_t>& some) {
    tables_.restrict_to(some);
    const ReplicationSlot::PublicationCoverage now = slot_.coverage(tables_);
    return now.unpublished_tables.empty() && !now.may_have_gap_since(position_.publication_coverage);
  };
  // A position of a single table, or of an earlier release, lists no members. They are then the tables whose entries in
  // the publication are as old as the position.
  if (goes_on && members.empty())
    for (const auto& one : matching_relations())
      if (is_as_recorded({one})) members.insert(one);
  if (!goes_on || members.empty() || !is_as_recorded(members)) {
    std::map<std::string, std::uint64_t> all = matching_relations();
    if (!members.empty())
      std::erase_if(all, [&](const auto& one) {
        return !members.contains(one.first) && !may_follow_new_table(one.first, one.second);
      });
    members = std::move(all);
  }
  tables_.restrict_to(members);
}

// Only check_server() calls this, after it has found that the publication of the members is unchanged.
void PostgresReader::discover_new_tables() {
  const std::map<std::string, std::uint64_t> present = matching_relations();
  std::erase_if(joining_tables_, [&](const auto& one) { return !present.contains(one.first); });
  const std::size_t members_before = position_.followed_tables.size();
  for (const auto& [name, oid] : present) {
    if (position_.stray_shards.erase(std::to_string(oid)) != 0) report_stray_rows(name);
    if (position_.followed_tables.contains(name)) continue;
    if (!joining_tables_.contains(name) && !may_follow_new_table(name, oid)) continue;
    JoiningTable& joining = joining_tables_[name];
    if (joining.oid != oid) joining = {oid};
    if (!joining.first_published_xid) publish_joining_table(name, joining);
  }
  if (position_.followed_tables.size() != members_before) forget_dropped_members();
  std::erase_if(position_.unread_tables, [&](const std::string& name) { return !present.contains(name); });
  for (const auto& [name, joining] : joining_tables_)
    if (!joining.obstacle.empty()) obstacle_ = joining.obstacle;
}

// Returns whether a table that is no member may join. A member under a new name may, and so may a table that the
// operator has asked for. Any other is "suspended", which means that its rows are not sent, if it is a detached
// partition, if its rows look like copies, or if it had rows before it got its name. This is checked before the table
// is published, so that the source never changes a backup or a history table.
bool PostgresReader::may_follow_new_table(const std::string& name, std::uint64_t oid) {
  const auto former =
      std::ranges::find_if(position_.followed_tables, [&](const auto& one) { return one.second == oid; });
  if (former != position_.followed_tables.end()) {
    if (const auto unverified = position_.unverified_tables.find(former->first);
        unverified != position_.unverified_tables.end())
      position_.unverified_tables[name] = unverified->second;
    return true;
  }
  if (position_.unread_tables.contains(name) || tables_.is_listed_in("own_tables", name)) return true;
  mark_unverified(name);
  if (position_.unverified_tables[name] == logs::kNeedsNoVerification) return true;
  if (relations_.was_partition(oid)) return suspend_table(name, logs::SuspensionReason::detached_partition), false;
  if (!verify_or_suspend(name)) return false;
  Statements& statements = connection_->statements();
  const std::optional<std::string> renamed =
      first_text(statements.get(kLastRenameXidSql).add(static_cast<std::int64_t>(oid)));
  const bool had_rows = renamed && backends::tolerating({ErrorCode::denied, ErrorCode::schema}, [&] {
                          const std::string sql = "SELECT /* report */ 1 FROM " + dialect().quoted_table(name) +
                                                  " WHERE age(xmin) > age(?::text::xid) LIMIT 1";
                          return first_integer(statements.driver().prepare(sql)->add(*renamed)).has_value();
                        });
  if (had_rows) suspend_table(name, logs::SuspensionReason::renamed_with_rows);
  return !had_rows;
}

/// Step 1: adds the table to the publication. If the log has all of its rows that are wanted, it becomes a member at
/// once. Otherwise `first_published_xid` gets a new transaction id, and step 2 waits for the writers below that.
void PostgresReader::publish_joining_table(const std::string& name, JoiningTable& joining) try {
  Statements& statements = connection_->statements();
  logs::LogTables alone(statements, options_, log_server().table);
  alone.restrict_to({{name, joining.oid}});
  joining.obstacle.clear();
  const std::vector<Finding> findings = slot_.check_requirements(alone, true);
  for (const Finding& one : findings)
    if (one.level == Finding::Level::error) joining.obstacle = one.detail + "; " + one.advice;
  if (!joining.obstacle.empty()) return;
  warn_of_unlogged_rows(findings);
  const bool was_published = slot_.coverage(alone).unpublished_tables.empty();
  if (!was_published)
    change_schema(session(), [&] {
      session().pipeline().execute("SET LOCAL lock_timeout = '200ms'");
      slot_.publish_missing_tables(alone);
    });
  const auto has_its_oid = [&](const auto& member) { return member.second == joining.oid; };
  const auto former = std::find_if(position_.followed_tables.begin(), position_.followed_tables.end(), has_its_oid);
  const bool is_renamed = former != position_.followed_tables.end();
  if (is_renamed && position_.unread_tables.contains(former->first))
    position_.unread_tables.insert(name);
  else if (is_renamed && was_published)
    return add_member_table(name);
  const std::string table = dialect().quoted_table(name);
  const bool skips_rows = position_.skip_floors.contains(name) && tables_.is_listed_in("new_rows_of", name);
  if (!position_.unread_tables.contains(name) &&
      (skips_rows || first_integer(statements.get(kAreAllInsertsLoggedSql).add(slot_.publication(), table)) == 1))
    return add_member_table(name);
  // A standby assigns no transaction ids, and does not show the locks of its primary.
  joining.first_published_xid = session().is_read_only() ? 0 : statements.integer(kAssignXidSql);
} catch (const ServerError& error) {
  if (error.traits().lock_timeout) return;  // The next discover_new_tables() tries again.
  if (error.code() != ErrorCode::denied) throw;
  joining.obstacle = "the new table " + name + " can't be published: " + error.what() +
                     "; as the owner: ALTER PUBLICATION " + dialect().quoted(slot_.publication()) + " ADD TABLE " +
                     dialect().quoted_table(name);
}

// Handles a table's description, which the log has before its first row, so that a new table is noticed in time.
void PostgresReader::notice_table_in_log(const std::string& name, std::uint64_t oid) {
  const auto is_known = [&] {
    return position_.followed_tables.contains(name) || position_.suspended_tables.contains(name);
  };
  if (is_known() || !tables_.matches_pattern(name)) return;
  check_server();
  // A table that has been dropped again is verified by its logged rows, unless this is a former name of a member.
  const auto has_its_oid = [&](const auto& member) { return member.second == oid; };
  if (!is_known() && !joining_tables_.contains(name) && std::ranges::none_of(position_.followed_tables, has_its_oid) &&
      std::ranges::none_of(joining_tables_, [&](const auto& one) { return one.second.oid == oid; }))
    mark_unverified(name);
}

// Notes a row of a member whose name no longer matches the pattern. It is not followed under that name, since it may
// now be an archive or belong to another source. discover_new_tables() reports a loss if it matches again.
void PostgresReader::record_row_of_renamed_table(std::uint64_t oid) {
  if (std::ranges::none_of(position_.followed_tables, [&](const auto& member) { return member.second == oid; })) return;
  if (position_.stray_shards.insert(std::to_string(oid)).second) has_pending_join_step_ = true;
}

bool PostgresReader::has_joining_tables() const {
  return !joining_tables_.empty() || !position_.unread_tables.empty() || !position_.deferred_table_lsns.empty() ||
         !position_.resumed_table_lsns.empty() || attached_partitions_.wanted_rows().has_value();
}

bool PostgresReader::waits_for_table(const std::string& name) const {
  return joining_tables_.contains(name) || position_.unread_tables.contains(name) ||
         suspension_reason_of(name) == logs::SuspensionReason::unknown_parent;
}

/// Returns whether the open transaction's changes of that table are to be taken now. While the stream repeats a part of
/// the log (step 3), only those of the resumed tables are, each from its first deferred commit on. Otherwise the
/// changes of a table that waits are deferred, and LogPosition::deferred_table_lsns keeps the first such commit's LSN.
bool PostgresReader::accept_or_defer_change(const std::string& name) {
  if (!position_.resumed_table_lsns.empty() && last_begin_.commit_lsn < read_up_to_lsn_) {
    const auto resumed = position_.resumed_table_lsns.find(name);
    return resumed != position_.resumed_table_lsns.end() && resumed->second <= last_begin_.commit_lsn;
  }
  position_.resumed_table_lsns.clear();
  if (!waits_for_table(name) && !position_.deferred_table_lsns.contains(name)) return true;
  Lsn& from = position_.deferred_table_lsns.try_emplace(name, last_begin_.commit_lsn).first->second;
  from = std::min(from, last_begin_.commit_lsn);  // A restart of the server may have set the stream back.
  return false;
}

// Takes the next step of joining. It is called each time the stream has caught up, so that the earlier events of other
// tables come first. The wanted rows of an attached partition (attached_partitions.hpp) are read last.
void PostgresReader::continue_joining() {
  check_server();
  if (replay_deferred_rows()) return;
  if (!needs_table_read()) add_ready_member_tables();
  has_pending_join_step_ = needs_table_read();
  if (has_pending_join_step_) return open_snapshot({});
  if (std::optional<logs::TableRead::Part> rows = attached_partitions_.wanted_rows()) {
    has_pending_join_step_ = true;
    begin_part_read(begin_snapshot({}), *std::move(rows));
  }
}

// Step 2: makes a member of each joining table whose earlier writers have ended, and enters it into
// LogPosition::unread_tables, so that its rows are read from the table.
void PostgresReader::add_ready_member_tables() {
  std::vector<std::string> ready;
  for (auto& [name, joining] : joining_tables_) {
    if (joining.first_published_xid && !has_writers_older_than(name, *joining.first_published_xid))
      ready.push_back(name);
    else if (joining.obstacle.empty() && !std::exchange(joining.has_warned, true))
      warn("the new table " + name + " is followed once the open transactions that hold it have ended");
  }
  if (ready.empty()) return;
  for (const std::string& name : ready) {
    // The transactions that have just ended may have filled it with copies.
    if (!verify_or_suspend(name)) {
      joining_tables_.erase(name);
      continue;
    }
    position_.unverified_tables.erase(name);
    if (position_.unread_tables.insert(name).second)
      report_loss("table '" + name +
                  "' was not in its publication from its first row on; the rows that are still in it are read");
    add_member_table(name);
  }
  position_.table_read_cursor.clear();
  forget_dropped_members();
}

bool PostgresReader::has_writers_older_than(const std::string& name, std::int64_t before) {
  const std::string table = dialect().quoted_table(name);
  const std::string xid = std::to_string(before);
  return first_integer(connection_->statements().get(kCountOlderWritersSql).add(table, xid)) != 0;
}

/// Step 3: restarts the stream at the first deferred row of the tables that no longer wait. Returns false if there is
/// no such table.
bool PostgresReader::replay_deferred_rows() {
  for (const auto& one : std::exchange(position_.deferred_table_lsns, {}))
    (waits_for_table(one.first) ? position_.deferred_table_lsns : position_.resumed_table_lsns).insert(one);
  if (position_.resumed_table_lsns.empty()) return false;
  // The last transaction will come again, and this time other rows of it are taken.
  position_.transaction_rows_read = 0;
  set_current_transaction({}, {});
  received_lsn_ = 0;
  relations_.clear();
  open_replication_connection(stream_, login_, session().is_pooled());
  if (ServerIdentity::of(*stream_).postmaster_start_time != server_.postmaster_start_time)
    throw StorageError(ErrorCode::unavailable, "the URL has led to two servers, as during a failover");
  open_stream();
  return true;
}

/// Gives up the deferred rows, because the part of the log that has them is gone or skipped.
void PostgresReader::discard_deferred_rows() {
  for (const auto& [name, from] : std::exchange(position_.deferred_table_lsns, {}))
    if (suspension_reason_of(name) == logs::SuspensionReason::unknown_parent) forget_table(name);
  position_.resumed_table_lsns.clear();
}

void PostgresReader::add_member_table(const std::string& name) {
  position_.followed_tables[name] = joining_tables_.at(name).oid;
  joining_tables_.erase(name);
  tables_.restrict_to(position_.followed_tables);
  publication_coverage_ = slot_.coverage(tables_);
  position_.publication_coverage = publication_coverage_.text();
}

// Members that no longer exist are forgotten only when other tables have joined. So a table that is renamed and then
// renamed back is not taken for a new one.
void PostgresReader::forget_dropped_members() {
  const std::vector<std::string> present = tables_.matching_table_names();
  std::erase_if(position_.followed_tables,
                [&](const auto& one) { return !std::binary_search(present.begin(), present.end(), one.first); });
  tables_.restrict_to(position_.followed_tables);
}

}  // namespace waybill::postgres
