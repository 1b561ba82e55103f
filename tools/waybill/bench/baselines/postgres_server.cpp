// The PostgreSQL side of `waybill bench`: it creates and drops a run's schemas, and has the hand-written baseline loop.

#include "baselines/postgres_client.hpp"
#include "interrupt.hpp"
#include "server.hpp"
#include "waybill/backends/open.hpp"

namespace waybill::bench {
namespace {

/// The baseline's table `plain` has Waybill's columns, but only the indexes that a hand-written outbox usually has.
constexpr const char* kCreatePlainTable =
    "CREATE TABLE plain (LIKE biz_outbox_event INCLUDING DEFAULTS INCLUDING IDENTITY, PRIMARY KEY (id), "
    "UNIQUE (event_no)); CREATE INDEX ON plain (id) WHERE publish_status = 0; "
    "CREATE INDEX ON plain (aggregate_type, aggregate_id)";

/// A competent hand-written loop with the customary indexes. It inserts, claims with SKIP LOCKED and settles a batch
/// with one statement each.
class NaivePostgresLoop final : public OutboxLoop {
 public:
  explicit NaivePostgresLoop(const Url& url) : client_(url) {}

  void append(std::span<const NewEvent> events) override {
    std::string sql =
        "INSERT INTO plain (event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel, "
        "event_payload, topic, routing_key, event_headers, trace_id) VALUES ";
    for (const NewEvent& event : events) {
      sql += sql.back() == ' ' ? "(" : ",(";
      for (const std::string* text : {&event.event_no, &event.aggregate_type, &event.aggregate_id, &event.event_type,
                                      &event.event_source, &event.publish_channel, &event.event_payload})
        sql += client_.quoted(*text) + ",";
      for (const auto* text : {&event.topic, &event.routing_key, &event.event_headers, &event.trace_id})
        sql += *text ? client_.quoted(**text) + "," : "NULL,";
      sql.back() = ')';
    }
    client_.run(sql);
  }

  std::size_t relay_batch(std::size_t limit) override {
    const auto rows = client_.query(
        "WITH due AS (SELECT id FROM plain WHERE publish_status = 0 ORDER BY id LIMIT " + std::to_string(limit) +
        " FOR UPDATE SKIP LOCKED) UPDATE plain SET publish_status = 1, locked_by = 'bench', lock_until = now() + "
        "'30s', "
        "last_publish_time = now(), version = version + 1, update_time = now() FROM due WHERE plain.id = due.id "
        "RETURNING plain.*");
    std::string ids;
    for (const PostgresClient::Row& row : rows) ids += (ids.empty() ? "" : ",") + row.front();
    if (rows.empty()) return 0;
    client_.run(
        "UPDATE plain SET publish_status = 2, published_time = now(), locked_by = NULL, lock_until = NULL, "
        "update_time = now() WHERE publish_status = 1 AND locked_by = 'bench' AND id IN (" +
        ids + ")");
    return rows.size();
  }

  void finish() override {}

 private:
  PostgresClient client_;
};

class PostgresServer final : public DatabaseServer {
 public:
  explicit PostgresServer(Url url) : url_(std::move(url)) {
    // A table of the user's could be named with its schema, and must never be measured on.
    std::erase_if(url_.query, [](const auto& option) { return option.first == "table" || option.first == "layout"; });
  }
  ~PostgresServer() override { drop_all(); }
  PostgresServer(const PostgresServer&) = delete;
  PostgresServer& operator=(const PostgresServer&) = delete;

  [[nodiscard]] std::string scheme() const override { return "postgres"; }

  [[nodiscard]] std::vector<RunCondition> conditions() const override {
    PostgresClient client(url_);
    const auto setting = [&](const std::string& name) { return client.query("SHOW " + name).front().front(); };
    return {{"server", "PostgreSQL " + setting("server_version")},
            {"flush", "fsync=" + setting("fsync") + ", synchronous_commit=" + setting("synchronous_commit")},
            {"indexes", postgres_options(url_, {}).full_indexes ? "full" : "lean"}};
  }

  [[nodiscard]] double cycle_speedup_goal() const override { return 1.1; }
  [[nodiscard]] Url url_of(const File& file) const override {
    return with_option(url_, "schema", database_name_of(file));
  }

  void create_baseline(const File& file) const override {
    static_cast<void>(init_store(url_of(file).to_string()));
    PostgresClient(url_of(file)).run(kCreatePlainTable);
  }
  [[nodiscard]] std::unique_ptr<OutboxLoop> open_baseline(const File& file) const override {
    return std::make_unique<NaivePostgresLoop>(url_of(file));
  }

  /// Vacuums the table after a bulk load, which autovacuum would otherwise do in the middle of a measurement. The URL
  /// loses its schema, because PostgresClient would then prepend SET LOCAL, and VACUUM can't share a transaction.
  void wait_until_idle(const File& file) const override {
    Url url = url_;
    std::erase_if(url.query, [](const auto& option) { return option.first == "schema"; });
    PostgresClient(url).run("VACUUM " + database_name_of(file) + ".biz_outbox_event");
  }

  [[nodiscard]] SqlRunner connect(const File& file) const override {
    return [client = std::make_shared<PostgresClient>(url_of(file))](const std::string& sql) {
      return client->query(sql);
    };
  }

 private:
  void create_database(const std::string& name) const override { PostgresClient(url_).run("CREATE SCHEMA " + name); }
  void drop_database(const std::string& name) const override {
    PostgresClient(url_).run("DROP SCHEMA IF EXISTS " + name + " CASCADE");
  }
  [[nodiscard]] std::string json_object_function() const override { return "json_build_object"; }

  void run_inserts_and_analyze(const File& file, const std::vector<std::string>& inserts) const override {
    PostgresClient client(url_of(file));
    for (const std::string& insert : inserts) {
      check_interrupt();
      client.run(insert);
    }
    client.run("ANALYZE biz_outbox_event");
  }

  Url url_;
};

}  // namespace

std::shared_ptr<DatabaseServer> postgres_server(const Url& url) { return std::make_shared<PostgresServer>(url); }

}  // namespace waybill::bench
