// Opens a connection to MySQL or MariaDB and logs in, with either client library: MariaDB's Connector/C or Oracle's.

#include "backends/internal/mysql_login.hpp"

#include <fcntl.h>

#include <cstdlib>
#include <memory>
#include <string>

#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_tls.hpp"
#include "sql/remote/remote_password.hpp"

namespace waybill::mysql {
namespace {

const char* c_str_or_null(const std::string& text) { return text.empty() ? nullptr : text.c_str(); }

/// Applies the option `cleartext`, which says whether the password itself may be sent to the server. Left to itself,
/// Connector/C sends it to any server that asks, and Oracle's library to none.
///
/// If the option is not given, it is allowed where the server is known, by a verified certificate or a local socket.
/// Connector/C has no switch for it, so it is given a list of the other authentication plugins.
void apply_cleartext_option(MYSQL* mysql, const MysqlOptions& options) {
  const bool knows_server = options.tls == MysqlTls::verify || !options.socket.empty();
  const bool is_allowed = options.cleartext.value_or(knows_server);
#ifdef MARIADB_PACKAGE_VERSION
  if (is_allowed) return;
#if MARIADB_PACKAGE_VERSION_ID >= 30300
  constexpr const char* kOtherPlugins =
      "waybill_tls_preferred,waybill_tls_required,mysql_native_password,caching_sha2_password,sha256_password,"
      "client_ed25519,parsec,auth_gssapi_client";
  if (mysql_options(mysql, MARIADB_OPT_RESTRICTED_AUTH, kOtherPlugins) == 0) return;
#endif
  (void)mysql;
  throw_error(kPluginNotAllowed, "connect", "a Connector/C before 3.3 can't refuse to send the password itself");
#else
  mysql_options(mysql, MYSQL_ENABLE_CLEARTEXT_PLUGIN, &is_allowed);
  // The library obeys its variable whatever the option says.
  if (options.cleartext == false && std::getenv("LIBMYSQL_ENABLE_CLEARTEXT_PLUGIN") != nullptr)
    throw StorageError(ErrorCode::denied, "cleartext=no contradicts LIBMYSQL_ENABLE_CLEARTEXT_PLUGIN");
#endif
}

bool try_login(MYSQL* mysql, const MysqlOptions& options) {
  const unsigned connect_timeout = whole_seconds(options.connect_timeout);
  const unsigned timeout = whole_seconds(options.timeout);
  mysql_options(mysql, MYSQL_OPT_CONNECT_TIMEOUT, &connect_timeout);
  mysql_options(mysql, MYSQL_OPT_READ_TIMEOUT, &timeout);
  mysql_options(mysql, MYSQL_OPT_WRITE_TIMEOUT, &timeout);
  mysql_options(mysql, MYSQL_SET_CHARSET_NAME, "utf8mb4");
  set_tls(mysql, options);
  apply_cleartext_option(mysql, options);
  const bool by_socket = !options.socket.empty();
  const unsigned protocol = by_socket ? MYSQL_PROTOCOL_SOCKET : MYSQL_PROTOCOL_TCP;
  mysql_options(mysql, MYSQL_OPT_PROTOCOL, &protocol);
  return mysql_real_connect(mysql, by_socket ? nullptr : options.host.c_str(), c_str_or_null(options.user),
                            c_str_or_null(options.password), c_str_or_null(options.database),
                            by_socket ? 0 : options.port, c_str_or_null(options.socket), 0) != nullptr;
}

}  // namespace

// The client library loads a plugin, such as that of MySQL's passwords, when a login first needs it. Of two threads
// that do so at once, the slower one fails, with the code of a wrong password. Its next try finds the plugin.
MYSQL* log_in(MysqlOptions options) {
  constexpr int kMostPlugins = 3;  // A login can lose this race once for each plugin that it needs.
  options.password = remote::fetch_current_password(options, options.password, options.connect_timeout);
  const std::string doing =
      "connect to " + (options.socket.empty() ? options.host + ":" + std::to_string(options.port) : options.socket);
  for (int races = 0;;) {
    std::unique_ptr<MYSQL, decltype(&mysql_close)> mysql(mysql_init(nullptr), mysql_close);
    if (mysql == nullptr) throw StorageError(ErrorCode::unavailable, "connect: out of memory");
    if (try_login(mysql.get(), options)) {
      (void)::fcntl(mysql->net.fd, F_SETFD, FD_CLOEXEC);  // No program that this one starts inherits the login.
      return mysql.release();
    }
    const std::string reason = mysql_error(mysql.get());
    const bool offers_no_tls = mysql->server_capabilities != 0 && (mysql->server_capabilities & CLIENT_SSL) == 0;
    if (offers_no_tls && options.tls >= MysqlTls::required) throw_error(kTlsError, doing, "the server offers no TLS");
    // In its own message, Connector/C 3.3 quotes an overwritten buffer as the plugin's name.
    if (mysql_errno(mysql.get()) == kPluginNotAllowed || reason.ends_with("plugin not enabled"))
      throw_error(kPluginNotAllowed, doing, "this account's way to log in is not allowed");
    if (offers_no_tls && options.tls == MysqlTls::preferred && mysql_errno(mysql.get()) == kTlsError)
      options.tls = MysqlTls::off;  // Oracle's library checks an authority only in a mode that requires TLS.
    else if (races++ == kMostPlugins || !reason.ends_with("it is already loaded"))
      throw_login_error(mysql.get(), doing);
  }
}

}  // namespace waybill::mysql
