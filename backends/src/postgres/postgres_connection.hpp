#pragma once
// One of Waybill's own connections to PostgreSQL: how it is opened, how its session is set up, and how it is notified
// of commits.

#include "backends/internal/postgres_login.hpp"
#include "postgres/postgres_floors.hpp"
#include "waybill/backends/postgres.hpp"

namespace waybill::postgres {

/// Appends one batch within a transaction, as remote::BatchWriter describes.
[[nodiscard]] std::vector<AppendResult> insert_batch(Statements& statements, backends::Batch& batch);

/// Implements remote::Connection with libpq.
///
/// To be woken by commits, an idle relay runs LISTEN and takes an advisory lock, the "wake lock". A trigger on the
/// table sends NOTIFY only while that lock is held, so writers do not pay for notifications while the relays are busy.
class Connection final : public remote::Connection {
 public:
  /// Throws StorageError.
  explicit Connection(const PostgresOptions& options);

  [[nodiscard]] PGconn* handle() const noexcept { return handle_.get(); }
  [[nodiscard]] Pipeline& pipeline() noexcept { return pipeline_; }
  [[nodiscard]] ClaimScanFloors& scan_floors() noexcept { return scan_floors_; }
  /// Returns true behind a pooler, where nothing may be left in the session.
  [[nodiscard]] bool is_pooled() const noexcept { return is_pooled_; }
  /// Throws StorageError `schema` unless claims can read the columns of biz_outbox_event. It looks once, because the
  /// server ends a connection's statements when a column gets another type.
  void require_claimable_columns(Statements& rows);
  /// Lets writers commit without notifying, from the next statement on.
  void stop_listening();

  Statements& statements() noexcept override { return statements_; }
  void begin() override;
  void commit() override { pipeline_.commit(); }
  void roll_back() override { pipeline_.roll_back(); }
  void shorten_lock_wait() override { pipeline_.execute("SET LOCAL lock_timeout = '1s'"); }
  void limit_transactions(std::chrono::seconds limit) override;
  void listen() override;
  NotificationSource notification_source() noexcept override;
  std::vector<AppendResult> append(backends::Batch& batch) override { return insert_batch(statements_, batch); }
  std::vector<Finding> outbox_findings() override;
  std::vector<Finding> writer_findings(Statements& table) override;

 private:
  void set_session(const PostgresOptions& options);

  std::unique_ptr<PGconn, decltype(&PQfinish)> handle_;
  Pipeline pipeline_{handle_.get()};
  SessionValues session_values_{clock()};
  Statements statements_;
  ClaimScanFloors scan_floors_{session_values_};
  bool is_pooled_{false};
  bool has_readable_columns_{false};
  std::string watched_table_;
  /// The table's OID is 0 if writers do not notify, and empty until that is known.
  std::optional<std::int64_t> watched_table_oid_;
  bool has_wake_lock_{false};
  /// The pause before the next try for the wake lock. It is set while an open writer prevents getting the lock.
  std::optional<Duration> wake_lock_retry_delay_;
};

}  // namespace waybill::postgres
