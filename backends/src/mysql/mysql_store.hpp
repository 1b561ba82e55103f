#pragma once
// The store for MySQL and MariaDB. Most of it is shared with PostgreSQL, in sql/remote/. This file declares the rest.

#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_digits.hpp"
#include "sql/remote/remote_operations.hpp"
#include "sql/times/store_times.hpp"

namespace waybill::mysql {

class Store final : public remote::Store {
 public:
  using Options = MysqlOptions;

  explicit Store(const MysqlOptions& options);

  [[nodiscard]] const MysqlOptions& options() const noexcept { return options_; }
  [[nodiscard]] Connection& connection() { return static_cast<Connection&>(remote::Store::connection()); }

  void before_append(std::span<const NewEvent> events) override {
    json_rounding_warner_.look(table().upkeep(), events);
  }
  std::vector<Event> read_indexed(Statements& view, const EventFilter& filter, const Page& page,
                                  std::string_view columns) override;
  bool has_indexed_backlog(Statements& view) override;
  std::string_view missing_replay_index_ddl() override;
  void build_replay_index() override;

 private:
  std::unique_ptr<remote::Connection> connect() override { return std::make_unique<Connection>(options_); }
  void migrate() override;
  bool apply_rules() override;

  MysqlOptions options_;
  DigitWatch json_rounding_warner_{options_.log};
};

/// Removes the preset if the application has put its own biz_outbox_event in place since the last `init`.
void notice_replaced_outbox(Store& store);
void create_subscription_tables(Store& store);
[[nodiscard]] std::unique_ptr<backends::StoreTimeFormat> times_of(Store& store, OpenMode mode);
[[nodiscard]] std::vector<Finding> findings_of(Store& store);
/// Returns the part of these findings that is about the server's settings, the user's rights and the payload's type.
[[nodiscard]] std::vector<Finding> setup_findings(Connection& connection, backends::Table& table);
/// Returns the part that is about Galera clusters and replication, which is empty for a standalone server.
[[nodiscard]] std::vector<Finding> cluster_findings(Connection& connection);

}  // namespace waybill::mysql
