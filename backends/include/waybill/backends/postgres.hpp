#pragma once
// The PostgreSQL store. What a program calls inside its own transaction is in postgres_outbox.hpp.

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"
#include "waybill/registry.hpp"
#include "waybill/table_model.hpp"

namespace waybill {

struct PostgresOptions {
  /// A URI or `key=value` pairs, as libpq takes them. What it leaves out comes from the `PG*` variables and `.pgpass`.
  std::string connection{};
  std::string schema{};  ///< The schema of the tables. If it is empty, the role's search_path decides.
  Duration timeout{std::chrono::seconds{30}};  ///< How long to wait for the answer to a statement.
  /// The interval at which wait_for_work() polls if no notification comes.
  Duration look_every{std::chrono::milliseconds{20}};
  OpenMode mode{OpenMode::read_write};
  Limits limits{};
  bool full_indexes{false};               ///< `init` also creates the indexes for searching large tables.
  std::uint32_t attempts{10000};          ///< How many failed deliveries are remembered.
  std::optional<TableModel> table{};      ///< A table of the user's to deliver from, instead of biz_outbox_event.
  std::string time_zone{};                ///< The zone of that table's `timestamp` columns.
  std::shared_ptr<const IClock> clock{};  ///< If it is empty, the server's clock counts.
  LogSink log{};
  /// With OpenMode::create, the store gets this preset (waybill/rules.hpp). By default only a new store gets one,
  /// `production`.
  std::string preset{};
  /// The URL options that the user gave explicitly. Any other option that has its default yields to the store's rule.
  std::vector<std::string> named{};
  /// `init` alters a biz_outbox_event that the application made, so that it becomes waybill's own.
  bool convert{false};
  /// Each connection takes its password from the first line of this file. While the file is missing or empty,
  /// the password in `connection` is used.
  std::string password_file{};
  /// A program and its arguments, divided by blanks, which prints the password for each new connection. It replaces the
  /// other passwords, and must end within connect_timeout.
  std::string password_command{};
  /// Any server may ask for the password itself. Otherwise only a verified one may, or one on a Unix socket.
  bool cleartext{false};
};

/// Throws StorageError `schema` (no database, no tables, or those of another version), `denied` or `unavailable`.
[[nodiscard]] std::unique_ptr<IEventRepository> open_postgres(const PostgresOptions& options);
/// Reads `postgres://user[:password]@host[:port]/database?options`. Throws ConfigError.
[[nodiscard]] PostgresOptions postgres_options(const Url& url, const OpenContext& context);
/// Returns the table of URL options, for help and docs.
[[nodiscard]] std::span<const OptionSpec> postgres_option_specs() noexcept;

}  // namespace waybill
