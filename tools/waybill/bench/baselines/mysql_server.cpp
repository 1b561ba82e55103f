// The MySQL and MariaDB side of `waybill bench`: it creates and drops a run's databases.

#include "backends/internal/mysql_login.hpp"
#include "baselines/naive_mysql.hpp"
#include "interrupt.hpp"
#include "process.hpp"
#include "server.hpp"

namespace waybill::bench {
namespace {

class MysqlServer final : public DatabaseServer {
 public:
  explicit MysqlServer(Url url) : url_(std::move(url)) {}
  ~MysqlServer() override { drop_all(); }
  MysqlServer(const MysqlServer&) = delete;
  MysqlServer& operator=(const MysqlServer&) = delete;

  [[nodiscard]] std::string scheme() const override { return "mysql"; }

  [[nodiscard]] std::vector<RunCondition> conditions() const override {
    const auto row = admin_connection().query("SELECT VERSION(), @@innodb_flush_log_at_trx_commit, @@log_bin").front();
    return {{"server", row[0]},
            {"flush", "innodb_flush_log_at_trx_commit=" + row[1] + ", log_bin=" + row[2]},
            {"indexes", mysql_options(url_, {}).full_indexes ? "full" : "lean"}};
  }

  [[nodiscard]] double cycle_speedup_goal() const override {
    if (mysql_options(url_, {}).full_indexes) return 1.2;
    return is_mariadb() ? 2.0 : 1.5;
  }

  [[nodiscard]] Url url_of(const File& file) const override {
    Url url = url_;
    url.path = "/" + database_name_of(file);
    return url;
  }

  void create_baseline(const File& file) const override { NaiveMysqlLoop::create(url_of(file)); }
  [[nodiscard]] std::unique_ptr<OutboxLoop> open_baseline(const File& file) const override {
    return std::make_unique<NaiveMysqlLoop>(url_of(file));
  }

  /// Waits for InnoDB to flush after a bulk load: until the dirty pages fall by fewer than 100 in two seconds, but for
  /// about a minute at most.
  void wait_until_idle(const File& file) const override {
    MysqlClient client(url_of(file));
    const auto dirty_pages = [&] {
      const auto rows = client.query("SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_pages_dirty'");
      return rows.empty() ? 0 : std::stoull(rows.front().at(1));
    };
    const auto start = std::chrono::steady_clock::now();
    for (auto before = dirty_pages(); seconds_since(start) < 60;) {
      interruptible_sleep(std::chrono::seconds{2});
      const auto after = dirty_pages();
      if (after + 100 > before) break;
      before = after;
    }
  }

  [[nodiscard]] SqlRunner connect(const File& file) const override {
    return
        [client = std::make_shared<MysqlClient>(url_of(file))](const std::string& sql) { return client->query(sql); };
  }

 private:
  void create_database(const std::string& name) const override {
    MysqlOptions server = mysql_options(url_, {});
    server.database.clear();
    mysql::require_writable(server);
    admin_connection().run("CREATE DATABASE " + name + " CHARACTER SET utf8mb4");
  }
  void drop_database(const std::string& name) const override {
    admin_connection().run("DROP DATABASE IF EXISTS " + name);
  }
  [[nodiscard]] std::string json_object_function() const override { return "JSON_OBJECT"; }

  void run_inserts_and_analyze(const File& file, const std::vector<std::string>& inserts) const override {
    MysqlClient client(url_of(file));
    client.run(is_mariadb() ? "SET max_recursive_iterations = 1000000" : "SET cte_max_recursion_depth = 1000000");
    for (const std::string& insert : inserts) {
      check_interrupt();
      client.run(insert);
    }
    client.run("ANALYZE TABLE biz_outbox_event");
  }

  [[nodiscard]] MysqlClient admin_connection() const {
    Url url = url_;
    url.path.clear();
    return MysqlClient(url);
  }

  [[nodiscard]] bool is_mariadb() const {
    return admin_connection().query("SELECT VERSION()").front().front().find("MariaDB") != std::string::npos;
  }

  Url url_;
};

}  // namespace

std::shared_ptr<DatabaseServer> mysql_server(const Url& url) { return std::make_shared<MysqlServer>(url); }

}  // namespace waybill::bench
