// Makes MariaDB's Connector/C 3.4 check a server's TLS certificate as its earlier versions do. Left to itself, 3.4
// ignores the certificate authority unless it also checks the host name, checks less for a loopback address, and can be
// told by an environment variable to check nothing. So a callback replaces its verification, and asks OpenSSL directly.

#include "mysql/mysql_certificate.hpp"

#ifdef MARIADB_PACKAGE_VERSION
#include <dlfcn.h>

#include <cstdio>

#include "mysql/mysql_errors.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kFirstLaxTlsConnectorVersion = 30400;
constexpr int kTlsVerifyCallbackOption = 7031;  // Older headers lack MARIADB_OPT_TLS_VERIFICATION_CALLBACK.

/// Mirrors the start of MARIADB_TLS, whose header needs others that are not installed.
struct TlsChannel {
  void* data;
  void* transport;
  void* ssl;
};

/// The functions of the OpenSSL that Connector/C has loaded. The host program may have another one.
struct ConnectorOpenSslFunctions {
  template <class Function>
  Function* find(const char* name) {
    void* address = connector == nullptr ? nullptr : ::dlsym(connector, name);
    has_all_functions = has_all_functions && address != nullptr;
    return reinterpret_cast<Function*>(address);
  }

  using CheckHost = int(void*, const char*, std::size_t, unsigned, char**);
  using CheckAddress = int(void*, const char*, unsigned);

  void* connector = ::dlopen("libmariadb.so.3", RTLD_LAZY | RTLD_NOLOAD);
  bool has_all_functions = true;
  void* (*get_ex_data)(void*, int) = find<void*(void*, int)>("SSL_get_ex_data");
  void* (*get_peer_certificate)(void*) = find<void*(void*)>("SSL_get0_peer_certificate");
  long (*verify_result)(void*) = find<long(void*)>("SSL_get_verify_result");
  const char* (*verify_error_string)(long) = find<const char*(long)>("X509_verify_cert_error_string");
  CheckHost* check_host = find<CheckHost>("X509_check_host");
  CheckAddress* check_address = find<CheckAddress>("X509_check_ip_asc");
};

const ConnectorOpenSslFunctions& connector_openssl_functions() {
  static const ConnectorOpenSslFunctions functions;
  return functions;
}

/// Returns nullptr if the certificate is good. A `host` of nullptr is not checked.
const char* certificate_fault(void* ssl, const char* host) {
  const ConnectorOpenSslFunctions& openssl = connector_openssl_functions();
  void* certificate = openssl.get_peer_certificate(ssl);
  if (certificate == nullptr) return "the server has no certificate";
  if (const long result = openssl.verify_result(ssl); result != 0) return openssl.verify_error_string(result);
  const bool fits = host == nullptr || openssl.check_host(certificate, host, 0, 0, nullptr) == 1 ||
                    openssl.check_address(certificate, host, 0) == 1;
  return fits ? nullptr : "the certificate is for another host";
}

/// The library calls this after the handshake, before it sends the user's name. Zero accepts the server.
template <bool ForHost>
int verify_certificate(TlsChannel* channel, unsigned /*checks*/) {
  auto* mysql = static_cast<MYSQL*>(connector_openssl_functions().get_ex_data(channel->ssl, 0));
  const char* host = mysql->host != nullptr ? mysql->host : "localhost";
  const char* fault = certificate_fault(channel->ssl, ForHost ? host : nullptr);
  if (fault == nullptr) return 0;
  // The library takes a refusal as final only if the connection names a certificate authority. So a dummy path is set,
  // which the library never opens.
  mysql_options(mysql, MYSQL_OPT_SSL_CAPATH, "refused");
  mysql->net.last_errno = kTlsError;
  (void)std::snprintf(mysql->net.last_error, sizeof mysql->net.last_error, "TLS/SSL error: %s", fault);
  return 1;
}

}  // namespace

void demand_trusted_certificate(MYSQL* mysql, bool for_host) {
  const Flag verify = for_host || mysql_get_client_version() >= kFirstLaxTlsConnectorVersion ? 1 : 0;
  mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
  // With another library for TLS, or before 3.4.2, the checks of Connector/C are all there is.
  if (mysql_get_client_version() < kFirstLaxTlsConnectorVersion || !connector_openssl_functions().has_all_functions)
    return;
  const auto callback = for_host ? &verify_certificate<true> : &verify_certificate<false>;
  (void)mysql_optionsv(mysql, static_cast<mysql_option>(kTlsVerifyCallbackOption), callback);
}

}  // namespace waybill::mysql
#endif
