// Enforces the TLS and authentication settings that libpq would silently ignore, such as a missing certificate file.
// Each such setting is either honoured, or the connection is refused.

#include "postgres/postgres_tls.hpp"

#include <libpq-fe.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <map>
#include <memory>
#include <new>
#include <string_view>

#include "postgres/postgres_errors.hpp"

namespace waybill::postgres {
namespace {

constexpr int kMinLibpqWithSystemRoots = 160000;

/// An older libpq refuses these settings in a URL or a service file, but does not look at their variables.
struct NewerLibpqVariable {
  const char* name;
  const char* keyword;
  std::string_view default_value;
};

constexpr std::array<NewerLibpqVariable, 3> kNewerVariables{{{"PGREQUIREAUTH", "require_auth", ""},
                                                             {"PGSSLCERTMODE", "sslcertmode", "allow"},
                                                             {"PGSSLNEGOTIATION", "sslnegotiation", "postgres"}}};

[[noreturn]] void refuse_to_connect(const std::string& reason) {
  throw ServerError(ErrorCode::denied, reason, {.breaks_connection = true});
}

/// To an older libpq, "system" is the name of a missing file. A newer one looks where its OpenSSL was built to look,
/// which is wrong if it was built for another distribution.
std::string system_ca_bundle() {
  const bool knows_system = PQlibVersion() >= kMinLibpqWithSystemRoots;
  if (knows_system && std::getenv("SSL_CERT_DIR") != nullptr) return "system";
  if (const char* named = std::getenv("SSL_CERT_FILE"); named != nullptr && *named != 0) return named;
  for (const char* file : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                           "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"})
    if (::access(file, F_OK) == 0) return file;
  if (knows_system) return "system";
  refuse_to_connect("sslrootcert=system: the system's authorities were not found; name their file in SSL_CERT_FILE");
}

}  // namespace

// Only a connection object merges the text with the service file and the variables, so this makes one with an invalid
// value, which fails before it looks up a host.
std::map<std::string, std::string> effective_settings(const std::string& connection) {
  const std::array<const char*, 4> keys{"dbname", "target_session_attrs", "password", nullptr};
  const std::array<const char*, 4> values{connection.c_str(), "invalid", "so that .pgpass is not read", nullptr};
  const std::unique_ptr<PGconn, decltype(&PQfinish)> failed(PQconnectStartParams(keys.data(), values.data(), 1),
                                                            PQfinish);
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> parts(PQconninfo(failed.get()), PQconninfoFree);
  if (!parts) throw std::bad_alloc();
  std::map<std::string, std::string> settings;
  for (const PQconninfoOption* part = parts.get(); part->keyword != nullptr; ++part)
    settings.emplace(part->keyword, part->val != nullptr ? part->val : "");
  return settings;
}

TlsOverrides tls_overrides(std::map<std::string, std::string> settings) {
  for (const auto& [name, keyword, default_value] : kNewerVariables)
    if (const char* value = std::getenv(name);
        value != nullptr && *value != 0 && value != default_value && !settings.contains(keyword))
      refuse_to_connect(std::string{name} + " is set, but libpq " + std::to_string(PQlibVersion() / 10000) +
                        " is too old to obey it; unset it, or use a newer libpq");

  const std::string& mode = settings["sslmode"];
  const bool trusts_system = settings["sslrootcert"] == "system";
  // Without such a file, libpq leaves out the check that the file was named for.
  if (trusts_system || mode == "require" || mode.starts_with("verify"))
    for (const std::string keyword : {"sslrootcert", "sslcrl", "sslcrldir"})
      if (const std::string& path = settings[keyword];
          !path.empty() && !(trusts_system && keyword == "sslrootcert") && ::access(path.c_str(), R_OK) != 0)
        refuse_to_connect(std::string{keyword}.append(": can't read '").append(path).append("'"));

  // "prefer" is the default of a libpq that does not know "system".
  if (!trusts_system) return {};
  if (mode != "prefer" && mode != "verify-full")
    refuse_to_connect("sslmode=" + mode + " is too weak for sslrootcert=system; use verify-full");
  return {"verify-full", system_ca_bundle()};
}

}  // namespace waybill::postgres
