// Makes MariaDB's Connector/C 3.4 check a server's TLS certificate as its earlier versions do. Left to itself, 3.4
// skips some or all of the checks in several cases, which mysql_certificate.hpp lists.

#include "mysql/mysql_certificate.hpp"

#ifdef MARIADB_PACKAGE_VERSION
#include <dlfcn.h>

#include <cstdio>

#include "mysql/mysql_errors.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kFirstLenientConnector = 30400;
constexpr int kVerificationCallback = 7031;  // Older headers lack MARIADB_OPT_TLS_VERIFICATION_CALLBACK.

/// Mirrors the start of MARIADB_TLS, whose header needs others that are not installed.
struct TlsChannel {
  void* data;
  void* transport;
  void* ssl;
};

/// The functions of the OpenSSL that Connector/C has loaded. The host program may have another one.
struct ConnectorsOpenSsl {
  template <class Function>
  Function* find(const char* name) {
    void* address = connector == nullptr ? nullptr : ::dlsym(connector, name);
    is_complete = is_complete && address != nullptr;
    return reinterpret_cast<Function*>(address);
  }

  using CheckHost = int(void*, const char*, std::size_t, unsigned, char**);
  using CheckAddress = int(void*, const char*, unsigned);

  void* connector = ::dlopen("libmariadb.so.3", RTLD_LAZY | RTLD_NOLOAD);
  bool is_complete = true;
  void* (*extra_data)(void*, int) = find<void*(void*, int)>("SSL_get_ex_data");
  void* (*certificate)(void*) = find<void*(void*)>("SSL_get0_peer_certificate");
  long (*verify_result)(void*) = find<long(void*)>("SSL_get_verify_result");
  const char* (*result_text)(long) = find<const char*(long)>("X509_verify_cert_error_string");
  CheckHost* check_host = find<CheckHost>("X509_check_host");
  CheckAddress* check_address = find<CheckAddress>("X509_check_ip_asc");
};

const ConnectorsOpenSsl& connectors_openssl() {
  static const ConnectorsOpenSsl functions;
  return functions;
}

/// Returns nullptr if the certificate is good. A `host` of nullptr is not checked.
const char* certificate_fault(void* ssl, const char* host) {
  const ConnectorsOpenSsl& openssl = connectors_openssl();
  void* certificate = openssl.certificate(ssl);
  if (certificate == nullptr) return "the server has no certificate";
  if (const long result = openssl.verify_result(ssl); result != 0) return openssl.result_text(result);
  const bool fits = host == nullptr || openssl.check_host(certificate, host, 0, 0, nullptr) == 1 ||
                    openssl.check_address(certificate, host, 0) == 1;
  return fits ? nullptr : "the certificate is for another host";
}

/// The library calls this after the handshake, before it sends the user's name. Zero accepts the server.
template <bool ForHost>
int verify_certificate(TlsChannel* channel, unsigned /*checks*/) {
  auto* mysql = static_cast<MYSQL*>(connectors_openssl().extra_data(channel->ssl, 0));
  const char* host = mysql->host != nullptr ? mysql->host : "localhost";
  const char* fault = certificate_fault(channel->ssl, ForHost ? host : nullptr);
  if (fault == nullptr) return 0;
  // The library takes a refusal as final only if the connection names an authority. It does not read this one.
  mysql_options(mysql, MYSQL_OPT_SSL_CAPATH, "refused");
  mysql->net.last_errno = kTlsError;
  (void)std::snprintf(mysql->net.last_error, sizeof mysql->net.last_error, "TLS/SSL error: %s", fault);
  return 1;
}

}  // namespace

void demand_trusted_certificate(MYSQL* mysql, bool for_host) {
  const Flag verify = for_host || mysql_get_client_version() >= kFirstLenientConnector ? 1 : 0;
  mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
  // With another library for TLS, or before 3.4.2, the checks of Connector/C are all there is.
  if (mysql_get_client_version() < kFirstLenientConnector || !connectors_openssl().is_complete) return;
  const auto callback = for_host ? &verify_certificate<true> : &verify_certificate<false>;
  (void)mysql_optionsv(mysql, static_cast<mysql_option>(kVerificationCallback), callback);
}

}  // namespace waybill::mysql
#endif
