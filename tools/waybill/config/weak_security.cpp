// Finds the settings in a URL that weaken its security, such as certificate checks that are turned off.

#include "config/weak_security.hpp"

#include <algorithm>
#include <array>
#include <string>

#include "core/internal/choice.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/text.hpp"
#include "core/internal/text_file.hpp"
#include "session.hpp"
#include "waybill/error.hpp"
#include "waybill/options.hpp"
#include "waybill/url.hpp"

namespace waybill::cli {
namespace {

/// The warnings about one URL.
struct UrlSecurityFindings {
  void add(const std::string& what, const std::string& advice) {
    findings.push_back({Finding::Level::warning, "security", "'" + url.redacted() + "' " + what, advice});
  }
  [[nodiscard]] std::string option_value(std::string_view option) const {
    const std::string* value = url.option(option);
    return value == nullptr ? "" : *value;
  }
  [[nodiscard]] bool has_option(std::string_view option) const { return !option_value(option).empty(); }

  Url url;
  std::vector<Finding> findings{};
};

bool leaves_machine_unencrypted(const std::string& address) {
  if (!address.starts_with("http://")) return false;
  const std::string host = Url::parse(address.substr(0, address.find_first_of("/?#", 7))).host;
  const bool is_loopback_number =
      host.starts_with("127.") && host.find_first_not_of("0123456789.") == std::string::npos;
  return host != "localhost" && host != "::1" && !is_loopback_number;
}

#ifdef WAYBILL_WITHOUT_KAFKA
constexpr bool kHasKafka = false;
#else
constexpr bool kHasKafka = true;
#endif

/// Checks the `name=value` settings that are passed through to librdkafka. Those that the Kafka transport refuses, such
/// as the ones that switch verification off, need no warning.
void check_librdkafka_settings(const std::string& settings, char separator, UrlSecurityFindings& found) {
  for (std::string_view value : detail::split_at(separator, settings)) {
    const std::string name{detail::trim(detail::cut_word(value, '='))};
    const auto is = [&](std::string_view names) { return !detail::find_choice(name, names).empty(); };
    if (found.has_option("client_cert_file") &&
        is("ssl.certificate.pem|ssl.key.pem|ssl.keystore.location|ssl.engine.location"))
      found.add("has librdkafka's " + name + ", which is used instead of client_cert_file or client_key_file",
                "leave one of them out");
    const bool allows_no_proof = value.find("SECLEVEL=0") != std::string_view::npos;
    if (is("ssl.cipher.suites") && allows_no_proof)
      found.add("has SECLEVEL=0 in ssl.cipher.suites, which lets in ciphers without encryption or a certificate",
                "leave it out");
  }
}

void check_kafka_security(UrlSecurityFindings& found) {
  if (leaves_machine_unencrypted(found.option_value("token_url")))
    found.add("sends the client's secret to token_url without encryption", "write token_url=https://");
  check_librdkafka_settings(found.option_value("librdkafka"), ';', found);
  if (found.has_option("librdkafka_file"))
    check_librdkafka_settings(read_text_file(found.option_value("librdkafka_file"), "librdkafka_file"), '\n', found);
}

/// Parses `verify` on its own, so that it takes every spelling of a boolean and the URL's other options don't matter.
bool skips_verification(const Url& url) {
  constexpr std::array<OptionSpec, 1> kVerify{{{"verify", OptionType::boolean, "yes", ""}}};
  Url alone;
  if (const std::string* value = url.option("verify")) alone.query.emplace_back("verify", *value);
  return !Options(alone, kVerify).boolean("verify");
}

}  // namespace

std::vector<Finding> find_security_weaknesses(std::string_view text) {
  UrlSecurityFindings found;
  try {
    found.url = Url::parse(text);
    if (found.url.scheme == "http" && (found.has_option("ca_file") || found.has_option("client_cert_file")))
      found.add("names a certificate, but is not encrypted", "write https://");
    else if (skips_verification(found.url))
      found.add("has verify=no, which accepts any certificate", "leave verify out, and name a ca_file if need be");
    if (kHasKafka && found.url.scheme == "kafka") check_kafka_security(found);
  } catch (const ConfigError&) {
    return found.findings;  // The error is reported when the URL is opened.
  }
  return found.findings;
}

std::vector<Finding> find_security_weaknesses(const CommonOptions& common, IEventRepository& store) {
  std::vector<Finding> all;
  const auto look_at = [&](const std::string& url) {
    for (Finding& finding : find_security_weaknesses(url))
      if (std::none_of(all.begin(), all.end(), [&](const Finding& one) { return one.detail == finding.detail; }))
        all.push_back(std::move(finding));
  };
  for (const RouteOptions& route : common.routes) look_at(route.url);
  for (const ConfiguredSource& source : common.sources) look_at(source.url);
  for (const auto& [subscription, start] : common.subscriptions) look_at(subscription.to);
  for (const RouteState& route : saved_routes(store).value_or(std::vector<RouteState>{})) look_at(route.target());
  return all;
}

}  // namespace waybill::cli
