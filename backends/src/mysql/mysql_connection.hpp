#pragma once
// One connection of ours: how it is opened, what its session is set to, and when it counts as broken.

#include <memory>
#include <string>

#include "mysql/mysql_errors.hpp"
#include "mysql/mysql_statement.hpp"
#include "mysql/mysql_writer.hpp"
#include "sql/remote/remote_connection.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::mysql {

using remote::Transaction;

class Connection final : public remote::Connection {
 public:
  /// Throws StorageError.
  explicit Connection(const MysqlOptions& options);

  [[nodiscard]] Statements& statements() noexcept override { return statements_; }
  [[nodiscard]] MYSQL* handle() const noexcept { return handle_.get(); }
  /// A text without parameters that can't be prepared (BEGIN, SET). DDL goes through change_schema().
  void execute(const std::string& sql);
  /// Runs DDL, which commits by itself, unless the server is read-only.
  void change_schema(const std::string& sql) { statements_.driver().execute(sql, ""); }
  /// Returns true on a node of a Galera cluster.
  [[nodiscard]] bool has_other_primaries() const noexcept override { return in_galera_; }
  /// With binlog_format=STATEMENT the error that a write gets, else 0. It is tried: the log may leave this database
  /// out.
  [[nodiscard]] unsigned refusal_under_statement_log();

  /// Begins a read-only transaction in a consistent snapshot, whose reader may be slow or pause for up to an hour. The
  /// session keeps those limits, so use it for nothing else.
  void begin_snapshot();

  void begin() override;
  void commit() override { end_transaction("COMMIT"); }
  void roll_back() override { end_transaction("ROLLBACK"); }
  void limit_transactions(std::chrono::seconds limit) override { limit_ = limit; }
  void shorten_lock_wait() override;
  void restore_lock_wait() override;
  void follow_clock() override;
  /// The server times a session's statement from the clock that follow_clock() has set, so any commit would seem old.
  [[nodiscard]] bool can_time_commits() const noexcept override { return clock() == nullptr; }
  [[nodiscard]] bool exempts_administrators() const noexcept override { return true; }
  void fit_to(const std::string& table) override;
  [[nodiscard]] bool has_exact_times() const noexcept override { return has_exact_times_; }
  bool claim_index_has_tries(Statements& rows) override;
  std::vector<AppendResult> append(backends::Batch& batch) override {
    return insert_batch(statements_, batch, facts());
  }
  void require_room(const NewEvent& event) override { facts().require_room(event); }
  std::vector<Finding> outbox_findings() override;
  std::vector<Finding> writer_findings(Statements& table) override;
  /// Prepares the statements anew, for the time zone that the store has now.
  void read_zone(const MysqlOptions& options);

 private:
  struct Close {
    void operator()(MYSQL* mysql) const noexcept { mysql_close(mysql); }
  };
  void set_session(const MysqlOptions& options);
  void end_transaction(const std::string& sql);
  [[nodiscard]] bool attempt(std::string_view sql) noexcept;
  [[nodiscard]] const InsertFacts& facts() { return facts_ ? *facts_ : facts_.emplace(statements_); }

  std::unique_ptr<MYSQL, Close> handle_;
  Statements statements_;
  std::optional<InsertFacts> facts_;
  Timestamp followed_{};
  std::chrono::seconds limit_;             ///< See limit_transactions().
  std::chrono::seconds session_limit_{0};  ///< The limit that the session was last given.
  bool in_galera_{false};
  bool has_exact_times_{true};
};

/// The client libraries and the server take their time limits in whole seconds, from 1.
[[nodiscard]] unsigned whole_seconds(Duration duration);

/// Returns the options for one of their hosts, as MysqlOptions::other_hosts says. Throws StorageError.
[[nodiscard]] MysqlOptions on_primary(MysqlOptions options);

}  // namespace waybill::mysql
