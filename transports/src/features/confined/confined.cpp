// Checks and opens allow-listed ("confined") destinations, whose URLs come from less trusted users. Besides the
// address, it restricts the URL's options, since some of those would read files or weaken TLS checks.

#include "waybill/transports/confined.hpp"

#include "components.hpp"
#include "features/confined/web_scheme.hpp"
#ifdef WAYBILL_WITH_SHAPING
#include "features/shaping/shaping.hpp"
#endif

namespace waybill {
namespace {

/// Options that name no file, socket, proxy, variable or identity, and weaken no check. A new option is refused until
/// it stands here.
constexpr std::string_view kSafeUrlOptions =
    " fields template content_type format mode timeout connect_timeout other"
    " group_id deduplication_id attributes"
    " batch_events batch_bytes method query hide_path concurrency deliver_on retry_on reject_on wait_on"
    " retry_after_max response_limit header bearer_token"
    " in_flight tls exchange routing_key key compression tombstones sasl retain no_subscriber message_id tag"
    " heartbeat required quorum replicas resend ";

/// Limits the option `concurrency`. Each request takes a socket, and all destinations share about a thousand.
constexpr std::int64_t kMaxAllowListedConcurrency = 64;

/// The variables that an `exec:` program inherits. The relay's other variables may hold its passwords.
constexpr const char* kInheritedEnvVariables = "PATH,LANG,LC_*,TZ";

void require_safe_url_options(const Url& url) {
  for (const auto& [name, value] : url.query)
    if (kSafeUrlOptions.find(" " + name + " ") == std::string_view::npos && (name != "replay" || value != "no"))
      throw ConfigError("option " + name + " is for routes of the relay's own configuration only; leave it out");
}

/// Throws the ConfigError that the transport's factory would throw for this URL, without opening anything.
void require_valid_transport_url(const Url& url, const TransportRegistry::Entry& entry) {
  if (entry.check_url) entry.check_url(url);
  if (transports::is_http_or_https(url)) {
    if (Options(url, entry.options).integer("concurrency") > kMaxAllowListedConcurrency)
      throw ConfigError("concurrency may be at most " + std::to_string(kMaxAllowListedConcurrency) + " here");
    if (const auto check = transports::linked().check_confined_http) check(url);
  } else if (url.scheme == "exec") {
    if (url.has_authority || url.path.empty()) throw ConfigError("exec: names no program; write exec:PROGRAM");
  } else if ((url.scheme == "stdout" || url.scheme == "handler") && (url.has_authority || !url.path.empty())) {
    throw ConfigError(url.scheme + ": takes no host or path");
  }
}

}  // namespace

void check_confined(const TransportRegistry& registry, std::string_view url, const AllowedDestinations* allowed) {
  transports::refuse_pasted_address(url, registry);
  registry.check(url);
  Url parsed = Url::parse(url);
  require_safe_url_options(parsed);  // first: what follows would read the files that options name
#ifdef WAYBILL_WITH_SHAPING
  transports::check_and_remove_shaping(parsed);
#endif
  require_valid_transport_url(parsed, registry.entries().find(parsed.scheme)->second);
  if (allowed == nullptr) return;
  if (const std::string why = allowed->refusal(parsed); !why.empty()) throw ConfigError(why);
}

std::unique_ptr<ITransport> open_confined(const TransportRegistry& registry, std::string_view url,
                                          const AllowedDestinations& allowed, OpenContext context) {
  check_confined(registry, url, &allowed);
  Url parsed = Url::parse(url);
  if (parsed.scheme == "exec") parsed.query.emplace_back("env", kInheritedEnvVariables);
  if (transports::is_http_or_https(parsed))
    context.refuse_address = [allowed, parsed](std::string_view address) { return allowed.refusal(parsed, address); };
  return registry.entries().find(parsed.scheme)->second.open(parsed, context);
}

}  // namespace waybill
