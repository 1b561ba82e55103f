#pragma once
// The MySQL and MariaDB store. What a program calls inside its own transaction is in mysql_outbox.hpp.

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"
#include "waybill/registry.hpp"
#include "waybill/table_model.hpp"
#include "waybill/time.hpp"

namespace waybill {

enum class MysqlTls {
  off,        ///< plain text
  preferred,  ///< TLS when the server offers it
  required,   ///< TLS or nothing; the certificate is only checked against `tls_ca`, if there is one
  verify,     ///< TLS, and the certificate is for this host and signed by `tls_ca` (or the system's authorities)
};

struct MysqlOptions {
  std::string host{"localhost"};
  std::uint16_t port{3306};
  std::string socket;  ///< path of a Unix socket; empty: TCP
  std::string user;
  std::string password;
  std::string database;
  MysqlTls tls{MysqlTls::preferred};
  std::string tls_ca;                                  ///< PEM file
  Duration connect_timeout{std::chrono::seconds{5}};   ///< whole seconds, from 1
  Duration timeout{std::chrono::seconds{30}};          ///< of one statement's answer; whole seconds, from 1
  Duration look_every{std::chrono::milliseconds{20}};  ///< how often wait_for_work looks
  OpenMode mode{OpenMode::read_write};
  Limits limits{};
  bool full_indexes{false};             ///< `init`: also those for questions on big tables, or what delivery needs
  bool text_payload{true};              ///< `init`: LONGTEXT keeps a payload's bytes; JSON normalises it (MySQL)
  std::uint32_t attempts{10000};        ///< failed deliveries remembered; 0: none
  std::optional<TableModel> table;      ///< deliver from this table of the user's; empty: biz_outbox_event
  std::shared_ptr<const IClock> clock;  ///< empty: the server's clock
  LogSink log;
  /// The zone in which other programs write DATETIMEs: `Asia/Shanghai`, `+08:00`. The first store that is opened for
  /// writing with it moves waybill's tables of events to that zone, and the database remembers it. For `table` it is
  /// the default of TableModel::time_zone. Empty: as the database remembers, or else UTC.
  std::string time_zone{};
  /// Further hosts, each with its port. Of all hosts the first that takes writes is used, or else the first that
  /// answers.
  std::vector<std::pair<std::string, std::uint16_t>> other_hosts{};
  /// With OpenMode::create, the store gets this preset (waybill/rules.hpp). By default only a new store gets one,
  /// `production`.
  std::string preset{};
  /// An option that has its default gives way to the store's rule, unless it is among these names of URL options.
  std::vector<std::string> named{};
  /// `init` alters a biz_outbox_event that the application made, so that it becomes waybill's own.
  bool convert{false};
  /// Each connection takes its password from the first line of this file. While the file is missing or empty,
  /// `password` is used.
  std::string password_file{};
  /// A program and its arguments, divided by blanks, which prints the password for each new connection. It replaces the
  /// other passwords, and must end within connect_timeout.
  std::string password_command{};
  /// The PEM files of the client's certificate and of its key, which each new connection reads.
  std::string client_cert_file{};
  std::string client_key_file{};
  /// Whether the server may ask for the password itself, as for IAM, PAM and LDAP. If it is empty, the server may with
  /// MysqlTls::verify or a socket.
  std::optional<bool> cleartext{};
};

/// Throws StorageError: `schema` (no database, no tables, old, future), `denied`, `unavailable`. Throws
/// ConfigError for a time_zone that is none, or not the one that the database remembers.
[[nodiscard]] std::unique_ptr<IEventRepository> open_mysql(const MysqlOptions& options);
/// `mysql://user[:password]@host[:port][,host[:port]]/database?options` -> options. Throws ConfigError.
[[nodiscard]] MysqlOptions mysql_options(const Url& url, const OpenContext& context);
/// The table of URL options, for help and docs.
[[nodiscard]] std::span<const OptionSpec> mysql_option_specs() noexcept;
/// The whole schema as SQL text that the plain client of either server runs. With a table of the user's the server is
/// asked what that one is like.
[[nodiscard]] std::string mysql_schema_sql(const MysqlOptions& options);

}  // namespace waybill
