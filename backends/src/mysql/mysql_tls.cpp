#include "mysql/mysql_tls.hpp"

#include <array>

#include "mysql/mysql_errors.hpp"

#ifdef MARIADB_PACKAGE_VERSION
#include <mysql/plugin_auth.h>
#endif

namespace waybill::mysql {

#ifdef MARIADB_PACKAGE_VERSION
namespace {

// Unless it verifies certificates, Connector/C falls back to plain text with a server that offers no TLS, yet treats
// the connection as encrypted, so caching_sha2_password sends the password in clear. Only an authentication plugin can
// run between the server's greeting and the first answer. This one decides on TLS and sends no credentials, so the
// server then asks for the account's own plugin.
template <MysqlTls Mode>
int settle_tls(MYSQL_PLUGIN_VIO* channel, MYSQL* mysql) {
  if ((mysql->server_capabilities & CLIENT_SSL) == 0) {
    if (Mode == MysqlTls::required) return CR_ERROR;
    const Flag no = 0;
    mysql_options(mysql, MYSQL_OPT_SSL_ENFORCE, &no);
    mysql_options(mysql, MYSQL_OPT_SSL_CA, nullptr);  // A CA would turn TLS on again.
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
  // From version 3.4 on this is the default, and turns TLS on.
  const Flag verify = options.tls == MysqlTls::verify ? 1 : 0;
  mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
  if (options.tls == MysqlTls::off) return;
  mysql_ssl_set(mysql, nullptr, nullptr, options.tls_ca.empty() ? nullptr : options.tls_ca.c_str(), nullptr, nullptr);
  if (options.tls == MysqlTls::verify) return;
  static AuthenticationPlugin preferred("waybill_tls_preferred", settle_tls<MysqlTls::preferred>);
  static AuthenticationPlugin required("waybill_tls_required", settle_tls<MysqlTls::required>);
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
  const unsigned mode = kModes[static_cast<std::size_t>(options.tls)];
  mysql_options(mysql, MYSQL_OPT_SSL_MODE, &mode);
  if (!options.tls_ca.empty()) mysql_options(mysql, MYSQL_OPT_SSL_CA, options.tls_ca.c_str());
  // In plain text caching_sha2_password wants the server's key; MariaDB's library asks for it by itself.
  const bool ask_for_key = options.tls < MysqlTls::required;
  mysql_options(mysql, MYSQL_OPT_GET_SERVER_PUBLIC_KEY, &ask_for_key);
}
#endif

}  // namespace waybill::mysql
