// The part of a benchmark's database handling that MySQL and PostgreSQL share: naming, creating, filling and dropping.

#include "server.hpp"

#include <unistd.h>

#include <algorithm>
#include <stdexcept>

namespace waybill::bench {

std::string DatabaseServer::database_name_of(const File& file) {
  static const pid_t kRun = ::getpid();  // A forked child must come to the same name.
  std::string name = "waybill_bench_" + std::to_string(kRun) + "_" + file.stem().string();
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

void DatabaseServer::create(const File& file) {
  create_database(database_name_of(file));
  created_databases_.push_back(file);
}

void DatabaseServer::drop(const File& file) noexcept {
  try {
    drop_database(database_name_of(file));
  } catch (const std::runtime_error&) {
    // An unreachable server keeps the tables, under a name that shows where they came from.
  }
  std::erase(created_databases_, file);
}

void DatabaseServer::drop_all() noexcept {
  while (!created_databases_.empty()) drop(File(created_databases_.back()));
}

void DatabaseServer::fill(const File& file, const ServerFixtureRows& rows) const {
  constexpr std::uint64_t kRowsAtOnce = 50'000;
  const bool is_old = rows.age.count() != 0;
  const std::string then = ", CURRENT_TIMESTAMP - INTERVAL '" + std::to_string(rows.age.count()) + "' DAY";
  const std::string columns = is_old ? ", create_time, update_time" : "";
  const std::string state = is_old ? rows.state + then + then : rows.state;
  std::vector<std::string> inserts;
  for (std::uint64_t done = 0; done < rows.count; done += kRowsAtOnce) {
    const std::uint64_t last = rows.first_row_number + std::min(rows.count, done + kRowsAtOnce) - 1;
    inserts.push_back(
        "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, topic, event_payload, publish_status, retry_count" +
        columns + ") WITH RECURSIVE numbers (n) AS (SELECT " + std::to_string(rows.first_row_number + done) +
        " UNION ALL SELECT n + 1 FROM numbers WHERE n < " + std::to_string(last) +
        ") SELECT CONCAT('FILL', LPAD(CONCAT(n), 16, '0')), 'ORDER', " + rows.aggregate_id_sql +
        ", 'ORDER_CREATED', 'order-service', 'MQ', 'order.created', " + json_object_function() +
        "('n', n, 'note', REPEAT('x', 230)), " + state + " FROM numbers");
  }
  run_inserts_and_analyze(file, inserts);
}

std::shared_ptr<DatabaseServer> database_server_of([[maybe_unused]] const Url& url) {
#ifdef WAYBILL_WITH_MYSQL
  if (url.scheme == "mysql" || url.scheme == "mariadb") return mysql_server(url);
#endif
#ifdef WAYBILL_WITH_POSTGRES
  if (url.scheme == "postgres" || url.scheme == "postgresql") return postgres_server(url);
#endif
  return nullptr;
}

}  // namespace waybill::bench
