// How a new table of a pattern joins, while the stream goes on for the others. It is published first. What it had got
// until then is read from the table, once the transactions that wrote it have ended. Its logged rows must not
// overtake those, so they are deferred: the slot keeps them, and that part of the log is read again for them alone.

#include "common/text_lists.hpp"
#include "postgres/log/postgres_reader.hpp"
#include "postgres/log/postgres_sql.hpp"
#include "postgres/postgres_schema.hpp"

namespace waybill::postgres {
namespace {

constexpr std::string_view kOidsOfNames = R"(
SELECT COALESCE(to_regclass(name)::oid::bigint, 0)
FROM unnest(string_to_array(?, chr(10))) WITH ORDINALITY AS names (name, place) ORDER BY place)";
// The log has all inserts of a published table that needs no entry, that got it in the transaction which made its row
// type, or that has never had a page. TRUNCATE would have changed its file, and VACUUM its reltuples.
constexpr std::string_view kIsLoggedWhole = R"(
SELECT /* report */ entry.oid IS NULL
    OR own.relkind = 'r' AND EXISTS (SELECT FROM pg_depend
        WHERE classid = 'pg_type'::regclass AND objid = own.reltype AND deptype = 'i' AND pg_depend.xmin = entry.xmin)
    OR own.relfilenode = own.oid AND own.reltuples < 0 AND pg_relation_size(own.oid) = 0
FROM pg_class AS own LEFT JOIN pg_publication_rel AS entry
    ON prrelid = own.oid AND prpubid = (SELECT oid FROM pg_publication WHERE pubname = ?)
WHERE own.oid = to_regclass(?))";
// A table's row type is written anew when the table gets another name, schema or owner. The other query finds a row
// from before that transaction.
constexpr std::string_view kRenamedIn = R"(
SELECT /* report */ pg_type.xmin::text FROM pg_type JOIN pg_attribute ON attrelid = typrelid AND attnum = -1
WHERE typrelid = ?::bigint::oid AND pg_type.xmin <> pg_attribute.xmin)";
constexpr std::string_view kEarlyWriters = R"(
WITH locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted)
SELECT /* report */ count(*) FROM to_regclass(?) AS own, locks AS held JOIN locks AS writer USING (virtualtransaction)
WHERE held.mode = 'RowExclusiveLock'
    AND held.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND (held.relation = own OR held.relation IN (SELECT relid FROM pg_partition_tree(own)))
    AND age(writer.transactionid) > age(?::text::xid8::xid))";

}  // namespace

std::map<std::string, std::uint64_t> PostgresReader::matching_relations() {
  const std::vector<std::string> names = tables_.matching();
  std::vector<std::string> quoted;
  for (const std::string& name : names) quoted.push_back(dialect().quoted_table(name));
  const std::string list = backends::list_of(quoted, "\n");
  std::map<std::string, std::uint64_t> all;
  for (const Query row(connection_->statements().get(kOidsOfNames).add(list)); row->next();)
    all.emplace(names.at(all.size()), row->count(0));
  std::erase_if(all, [&](const auto& one) { return position_.aside.contains(one.first); });
  return all;
}

// A first start and a gap concern all tables alike.
void PostgresReader::choose_members(bool goes_on) {
  auto& members = position_.members;
  if (tables_.pattern().empty()) return members.clear();
  const auto is_as_recorded = [&](const std::map<std::string, std::uint64_t>& some) {
    tables_.keep_to(some);
    const ReplicationSlot::Coverage now = slot_.coverage(tables_);
    return now.missing.empty() && !now.is_later_than(position_.publication);
  };
  // A position of a single table, or of an earlier release, has only the publication's entries of its time.
  if (goes_on && members.empty())
    for (const auto& one : matching_relations())
      if (is_as_recorded({one})) members.insert(one);
  if (!goes_on || members.empty() || !is_as_recorded(members)) {
    std::map<std::string, std::uint64_t> all = matching_relations();
    if (!members.empty())
      std::erase_if(all,
                    [&](const auto& one) { return !members.contains(one.first) && !may_join(one.first, one.second); });
    members = std::move(all);
  }
  tables_.keep_to(members);
}

// Only check() calls this, when it has found the members published as they were.
void PostgresReader::look_for_newcomers() {
  const std::map<std::string, std::uint64_t> present = matching_relations();
  std::erase_if(newcomers_, [&](const auto& one) { return !present.contains(one.first); });
  const std::size_t members_before = position_.members.size();
  for (const auto& [name, oid] : present) {
    if (position_.strayed.erase(std::to_string(oid)) != 0) report_stray_rows(name);
    if (position_.members.contains(name)) continue;
    if (!newcomers_.contains(name) && !may_join(name, oid)) continue;
    Newcomer& newcomer = newcomers_[name];
    if (newcomer.oid != oid) newcomer = {oid};
    if (!newcomer.published_before) publish_newcomer(name, newcomer);
  }
  if (position_.members.size() != members_before) forget_dropped_members();
  std::erase_if(position_.unread, [&](const std::string& name) { return !present.contains(name); });
  obstacle_.clear();
  for (const auto& [name, newcomer] : newcomers_)
    if (!newcomer.obstacle.empty()) obstacle_ = newcomer.obstacle;
}

// A table is judged before it is published, so that the source leaves a backup or a history table as it is.
bool PostgresReader::may_join(const std::string& name, std::uint64_t oid) {
  const auto former = std::ranges::find_if(position_.members, [&](const auto& one) { return one.second == oid; });
  if (former != position_.members.end()) {
    if (const auto fresh = position_.fresh.find(former->first); fresh != position_.fresh.end())
      position_.fresh[name] = fresh->second;
    return true;
  }
  if (position_.unread.contains(name) || tables_.is_listed_in("own_tables", name)) return true;
  note_fresh(name);
  if (position_.fresh[name] == logs::kAskedFor) return true;
  if (relations_.was_partition(oid)) return set_aside(name, logs::Doubt::detached), false;
  if (!passes_as_new(name)) return false;
  Statements& statements = connection_->statements();
  const std::optional<std::string> renamed = first_text(statements.get(kRenamedIn).add(static_cast<std::int64_t>(oid)));
  const bool had_rows = renamed && backends::tolerating({ErrorCode::denied, ErrorCode::schema}, [&] {
                          const std::string sql = "SELECT /* report */ 1 FROM " + dialect().quoted_table(name) +
                                                  " WHERE age(xmin) > age(?::text::xid) LIMIT 1";
                          return first_integer(statements.driver().prepare(sql)->add(*renamed)).has_value();
                        });
  if (had_rows) set_aside(name, logs::Doubt::renamed);
  return !had_rows;
}

/// Admits the table at once if none of its rows has to be read.
void PostgresReader::publish_newcomer(const std::string& name, Newcomer& newcomer) try {
  Statements& statements = connection_->statements();
  logs::LogTables alone(statements, options_, log_server().table);
  alone.keep_to({{name, newcomer.oid}});
  newcomer.obstacle.clear();
  const std::vector<Finding> findings = slot_.requirements(alone, true);
  for (const Finding& one : findings)
    if (one.level == Finding::Level::error) newcomer.obstacle = one.detail + "; " + one.advice;
  if (!newcomer.obstacle.empty()) return;
  warn_of_unlogged_rows(findings);
  const bool was_published = slot_.coverage(alone).missing.empty();
  if (!was_published)
    change_schema(session(), [&] {
      session().pipeline().execute("SET LOCAL lock_timeout = '200ms'");
      slot_.publish(alone);
    });
  const auto has_its_oid = [&](const auto& member) { return member.second == newcomer.oid; };
  const auto former = std::find_if(position_.members.begin(), position_.members.end(), has_its_oid);
  const bool is_renamed = former != position_.members.end();
  if (is_renamed && position_.unread.contains(former->first))
    position_.unread.insert(name);
  else if (is_renamed && was_published)
    return admit(name);
  const std::string table = dialect().quoted_table(name);
  const bool skips_rows = position_.floors.contains(name) && tables_.is_listed_in("new_rows_of", name);
  if (!position_.unread.contains(name) &&
      (skips_rows || first_integer(statements.get(kIsLoggedWhole).add(slot_.publication(), table)) == 1))
    return admit(name);
  // A standby neither gives ids nor shows the locks of its primary.
  newcomer.published_before = session().is_read_only() ? 0 : statements.integer(kNewTransaction);
} catch (const ServerError& error) {
  if (error.traits().lock_timeout) return;  // The next look tries again.
  if (error.code() != ErrorCode::denied) throw;
  newcomer.obstacle = "the new table " + name + " can't be published: " + error.what() +
                      "; as the owner: ALTER PUBLICATION " + dialect().quoted(slot_.publication()) + " ADD TABLE " +
                      dialect().quoted_table(name);
}

// The log describes a table before its first row.
void PostgresReader::meet_logged_table(const std::string& name, std::uint64_t oid) {
  const auto is_known = [&] { return position_.members.contains(name) || position_.aside.contains(name); };
  if (is_known() || !tables_.fits(name)) return;
  check();
  // A table that is gone again is judged by its logged rows, unless this is a former name of a member.
  const auto has_its_oid = [&](const auto& member) { return member.second == oid; };
  if (!is_known() && !newcomers_.contains(name) && std::ranges::none_of(position_.members, has_its_oid) &&
      std::ranges::none_of(newcomers_, [&](const auto& one) { return one.second.oid == oid; }))
    note_fresh(name);
}

// A shard is not followed outside its pattern, where it may be an archive or belong to another source. Each look tells
// whether it has come back.
void PostgresReader::meet_other_row(std::uint64_t oid) {
  if (std::ranges::none_of(position_.members, [&](const auto& member) { return member.second == oid; })) return;
  if (position_.strayed.insert(std::to_string(oid)).second) awaits_newcomers_ = true;
}

bool PostgresReader::is_joining() const {
  return !newcomers_.empty() || !position_.unread.empty() || !position_.deferred.empty() || !position_.resumed.empty();
}

bool PostgresReader::waits_for_table(const std::string& name) const {
  return newcomers_.contains(name) || position_.unread.contains(name) || doubt_about(name) == logs::Doubt::unplaced;
}

/// Returns false if the open transaction's changes of that table were taken before, or are deferred.
bool PostgresReader::takes_change_of(const std::string& name) {
  if (!position_.resumed.empty() && begun_.commit < at_) {
    const auto resumed = position_.resumed.find(name);
    return resumed != position_.resumed.end() && resumed->second <= begun_.commit;
  }
  position_.resumed.clear();
  if (!waits_for_table(name) && !position_.deferred.contains(name)) return true;
  Lsn& from = position_.deferred.try_emplace(name, begun_.commit).first->second;
  from = std::min(from, begun_.commit);  // A restart of the server may have set the stream back.
  return false;
}

// One step is taken each time the stream has caught up, so the earlier events of other tables come first.
void PostgresReader::continue_joining() {
  check();
  if (resume_deferred()) return;
  if (!owes_table_rows()) admit_ready_newcomers();
  awaits_newcomers_ = owes_table_rows();
  if (awaits_newcomers_) open_snapshot({});
}

void PostgresReader::admit_ready_newcomers() {
  std::vector<std::string> ready;
  for (auto& [name, newcomer] : newcomers_) {
    if (newcomer.published_before && !has_early_writers(name, *newcomer.published_before))
      ready.push_back(name);
    else if (newcomer.obstacle.empty() && !std::exchange(newcomer.is_told, true))
      warn("the new table " + name + " is followed once the open transactions that hold it have ended");
  }
  if (ready.empty()) return;
  for (const std::string& name : ready) {
    // The transactions that have just ended may have filled it with copies.
    if (!passes_as_new(name)) {
      newcomers_.erase(name);
      continue;
    }
    position_.fresh.erase(name);
    if (position_.unread.insert(name).second)
      report_loss("table '" + name +
                  "' was not in its publication from its first row on; the rows that are still in it are read");
    admit(name);
  }
  position_.after.clear();
  forget_dropped_members();
}

bool PostgresReader::has_early_writers(const std::string& name, std::int64_t before) {
  const std::string table = dialect().quoted_table(name);
  const std::string xid = std::to_string(before);
  return first_integer(connection_->statements().get(kEarlyWriters).add(table, xid)) != 0;
}

/// Sets the stream back for the tables that wait no longer. Returns false if there is none.
bool PostgresReader::resume_deferred() {
  for (const auto& one : std::exchange(position_.deferred, {}))
    (waits_for_table(one.first) ? position_.deferred : position_.resumed).insert(one);
  if (position_.resumed.empty()) return false;
  // The last transaction comes again, and other rows of it count now.
  position_.rows = 0;
  begin_rows({}, {});
  received_ = 0;
  relations_.clear();
  connect_for_log(stream_, login_, session().is_pooled());
  if (ServerIdentity::of(*stream_).started != server_.started)
    throw StorageError(ErrorCode::unavailable, "the URL has led to two servers, as during a failover");
  open_stream();
  return true;
}

/// The part of the log that has these rows is gone.
void PostgresReader::forget_deferred() {
  for (const auto& [name, from] : std::exchange(position_.deferred, {}))
    if (doubt_about(name) == logs::Doubt::unplaced) forget_table(name);
  position_.resumed.clear();
}

void PostgresReader::admit(const std::string& name) {
  position_.members[name] = newcomers_.at(name).oid;
  newcomers_.erase(name);
  tables_.keep_to(position_.members);
  coverage_ = slot_.coverage(tables_);
  position_.publication = coverage_.text();
}

// It is done only when others have joined, so that a table which is renamed and comes back is not taken for a new one.
void PostgresReader::forget_dropped_members() {
  const std::vector<std::string> present = tables_.matching();
  std::erase_if(position_.members,
                [&](const auto& one) { return !std::binary_search(present.begin(), present.end(), one.first); });
  tables_.keep_to(position_.members);
}

}  // namespace waybill::postgres
