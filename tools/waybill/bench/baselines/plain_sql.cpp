// Implements PlainSql, the baseline of the measures `calls` and `steady`.

#include "baselines/plain_sql.hpp"

#include <future>
#include <stdexcept>

#include "baselines/naive.hpp"
#include "interrupt.hpp"
#include "process.hpp"

namespace waybill::bench {
namespace {

/// The samples have nothing that would need escaping.
std::string insert_sql_for(std::span<const NewEvent> events) {
  std::string sql =
      "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
      "publish_channel, topic, event_payload) VALUES ";
  for (const NewEvent& event : events) {
    sql += sql.back() == ' ' ? "(" : ",(";
    for (const std::string& text :
         {event.event_no, event.aggregate_type, event.aggregate_id, event.event_type, event.event_source,
          event.publish_channel, event.topic.value_or(""), event.event_payload})
      sql.append("'").append(text).append("',");
    sql.back() = ')';
  }
  return sql;
}

DatabaseServer::SqlRunner connect_to_sqlite(const std::filesystem::path& file, bool full_sync) {
  const std::shared_ptr<sqlite3> database = open_database(file);
  execute(database.get(), full_sync ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = NORMAL");
  execute(database.get(), "PRAGMA cache_size = -16384");
  return [database](const std::string& sql) {
    std::vector<std::vector<std::string>> rows;
    const Statement statement = prepare(database.get(), sql);
    const int columns = sqlite3_column_count(statement.get());
    int code = SQLITE_ROW;
    while ((code = sqlite3_step(statement.get())) == SQLITE_ROW) {
      std::vector<std::string>& row = rows.emplace_back();
      row.reserve(static_cast<std::size_t>(columns));
      for (int column = 0; column < columns; ++column) row.push_back(text_of(statement.get(), column));
    }
    require_ok(database.get(), code == SQLITE_DONE);
    return rows;
  };
}

}  // namespace

PlainSql::PlainSql(const Context& context, const std::filesystem::path& file) {
  if (const DatabaseServer* server = context.store.server()) {
    sql_ = server->connect(file);
    return;
  }
  sql_ = connect_to_sqlite(file, context.full_sync);
  sqlite_inserter_ = std::make_unique<NaiveLoop>(file, context.full_sync);
}

void PlainSql::insert(std::span<const NewEvent> events) {
  if (sqlite_inserter_) return sqlite_inserter_->append(events);
  sql_(insert_sql_for(events));
}

void PlainSql::skip_existing_rows() { last_id_ = sql_("SELECT MAX(id) FROM biz_outbox_event").front().front(); }

std::string PlainSql::now_sql() const {
  return sqlite_inserter_ ? std::to_string(now_microseconds()) : "CURRENT_TIMESTAMP(6)";
}

std::string PlainSql::read_next_rows(const std::string& columns) {
  check_interrupt();
  const std::string behind = " WHERE id > " + last_id_;
  const auto rows = sql_("SELECT " + columns + " FROM biz_outbox_event" + behind + " ORDER BY id LIMIT " +
                         std::to_string(kPlainRowsAtOnce));
  if (rows.empty()) return {};
  last_id_ = rows.back().front();
  return behind + " AND id <= " + last_id_;
}

bool PlainSql::read_next() { return !read_next_rows("*").empty(); }

bool PlainSql::deliver_next() {
  const std::string rows = read_next_rows("*");
  if (rows.empty()) return false;
  sql_("UPDATE biz_outbox_event SET publish_status = 2, published_time = " + now_sql() +
       ", update_time = " + now_sql() + ", version = version + 1" + rows);
  return true;
}

bool PlainSql::update_next(const std::string& assignments) {
  const std::string rows = read_next_rows("id");
  if (!rows.empty()) sql_("UPDATE biz_outbox_event SET " + assignments + ", update_time = " + now_sql() + rows);
  return !rows.empty();
}

bool PlainSql::delete_next() {
  const std::string rows = read_next_rows("id");
  if (!rows.empty()) sql_("DELETE FROM biz_outbox_event" + rows);
  return !rows.empty();
}

double plain_sql_steady_rate(const Context& context, const std::filesystem::path& file, EventGenerator& samples,
                             std::uint64_t events) {
  const std::uint64_t steps = events / kPlainRowsAtOnce;
  PlainSql writer(context, file);
  PlainSql deleter(context, file);
  writer.skip_existing_rows();
  const auto begun = std::chrono::steady_clock::now();
  std::future<void> deleting = std::async(std::launch::async, [&] {
    for (std::uint64_t step = 0; step < steps; ++step)
      if (!deleter.delete_next()) throw std::runtime_error("the bare loop has run out of rows");
  });
  for (std::uint64_t step = 0; step < steps; ++step) {
    for (std::uint64_t done = 0; done < kPlainRowsAtOnce; done += kClaimBatchSize)
      writer.insert(samples.next_events(kClaimBatchSize));
    writer.deliver_next();
  }
  deleting.get();
  return static_cast<double>(steps * kPlainRowsAtOnce) / seconds_since(begun);
}

}  // namespace waybill::bench
