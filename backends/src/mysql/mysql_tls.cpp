// Applies the URL option `tls=` to a MySQL connection, in MariaDB's Connector/C as well as in Oracle's client library.

#include "mysql/mysql_tls.hpp"

#include <array>

#include "mysql/mysql_certificate.hpp"
#include "mysql/mysql_errors.hpp"

#ifdef MARIADB_PACKAGE_VERSION
#include <mysql/plugin_auth.h>
#endif

namespace waybill::mysql {
namespace {

void set_tls_files(MYSQL* mysql, const MysqlOptions& options) {
  const auto set = [&](mysql_option option, const std::string& path) {
    if (!path.empty()) mysql_options(mysql, option, path.c_str());
  };
  set(MYSQL_OPT_SSL_CA, options.tls_ca);
  set(MYSQL_OPT_SSL_CERT, options.client_cert_file);
  set(MYSQL_OPT_SSL_KEY, options.client_key_file);
}

}  // namespace

#ifdef MARIADB_PACKAGE_VERSION
namespace {

// Unless it verifies certificates, Connector/C falls back to plain text with a server that offers no TLS, yet treats
// the connection as encrypted, so caching_sha2_password sends the password in clear. Only an authentication plugin can
// run between the server's greeting and the first answer. This one decides on TLS and sends no credentials, so the
// server then asks for the account's own plugin.
template <MysqlTls Mode>
int negotiate_tls(MYSQL_PLUGIN_VIO* channel, MYSQL* mysql) {
  if ((mysql->server_capabilities & CLIENT_SSL) == 0) {
    if (Mode == MysqlTls::required) return CR_ERROR;
    const Flag no = 0;
    mysql_options(mysql, MYSQL_OPT_SSL_ENFORCE, &no);
    // Each of these would turn TLS on again.
    mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &no);
    for (const auto file : {MYSQL_OPT_SSL_CA, MYSQL_OPT_SSL_CERT, MYSQL_OPT_SSL_KEY})
      mysql_options(mysql, file, nullptr);
  }
  return channel->write_packet(channel, nullptr, 0) == 0 ? CR_OK : CR_ERROR;
}

/// Mirrors the struct in <mysql/client_plugin.h>, which includes a header that is not installed.
struct AuthenticationPlugin {
  AuthenticationPlugin(const char* name, int (*function)(MYSQL_PLUGIN_VIO*, MYSQL*)) : authenticate(function) {
    head.type = 2;  // MYSQL_CLIENT_AUTHENTICATION_PLUGIN
    head.interface_version = 0x0100;
    head.name = name;
  }
  st_mysql_client_plugin head{};
  int (*authenticate)(MYSQL_PLUGIN_VIO*, MYSQL*);
};

}  // namespace

void set_tls(MYSQL* mysql, const MysqlOptions& options) {
  // From version 3.4 on, verifying is the default, and turns TLS on.
  const Flag verify = 0;
  mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
  if (options.tls == MysqlTls::off) return;
  const Flag yes = 1;
  mysql_options(mysql, MYSQL_OPT_SSL_ENFORCE, &yes);
  set_tls_files(mysql, options);
  if (options.tls == MysqlTls::verify || !options.tls_ca.empty())
    demand_trusted_certificate(mysql, options.tls == MysqlTls::verify);
  if (options.tls == MysqlTls::verify) return;
  static AuthenticationPlugin preferred("waybill_tls_preferred", negotiate_tls<MysqlTls::preferred>);
  static AuthenticationPlugin required("waybill_tls_required", negotiate_tls<MysqlTls::required>);
  st_mysql_client_plugin& plugin = (options.tls == MysqlTls::required ? required : preferred).head;
  // It is registered each time, since mysql_library_end() forgets it. Older versions report a repeat as an error.
  (void)mysql_client_register_plugin(mysql, &plugin);
  if (mysql_client_find_plugin(mysql, plugin.name, plugin.type) == nullptr) throw_last_error(mysql, "set up TLS");
  mysql_options(mysql, MYSQL_DEFAULT_AUTH, plugin.name);
}
#else
void set_tls(MYSQL* mysql, const MysqlOptions& options) {
  constexpr std::array<unsigned, 4> kModes{SSL_MODE_DISABLED, SSL_MODE_PREFERRED, SSL_MODE_REQUIRED,
                                           SSL_MODE_VERIFY_IDENTITY};
  unsigned mode = kModes[static_cast<std::size_t>(options.tls)];
  if (options.tls != MysqlTls::off) {
    set_tls_files(mysql, options);
    // In the weaker modes this library ignores the authority.
    if (!options.tls_ca.empty() && options.tls != MysqlTls::verify) mode = SSL_MODE_VERIFY_CA;
  }
  mysql_options(mysql, MYSQL_OPT_SSL_MODE, &mode);
  // In plain text caching_sha2_password wants the server's key; MariaDB's library asks for it by itself.
  const bool ask_for_key = options.tls < MysqlTls::required;
  mysql_options(mysql, MYSQL_OPT_GET_SERVER_PUBLIC_KEY, &ask_for_key);
}
#endif

}  // namespace waybill::mysql
