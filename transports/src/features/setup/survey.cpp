// Checks a destination's URL for `waybill setup`. It completes a pasted address, opens the transport as a dry run, and
// tries to connect, without sending any event.

#include "waybill/transports/survey.hpp"

#include <algorithm>

#include "brokers/connector.hpp"
#include "components.hpp"
#include "core/internal/text.hpp"
#include "transports/internal/trial.hpp"
#ifdef WAYBILL_WITH_HTTP
#include "http/http_client.hpp"
#include "http/http_options.hpp"
#endif

namespace waybill {
namespace {

/// Returns whether the parameter is an option, or a misspelt one. A short name is near many by chance, as `code` is
/// near `mode`, so its value has to fit as well.
bool is_meant_as_option(std::string_view parameter, std::span<const OptionSpec> specs) {
  constexpr std::size_t kShort = 6;
  const std::string_view name = detail::cut_word(parameter, '=');
  std::vector<std::string> names;
  for (const OptionSpec& spec : specs) names.emplace_back(spec.name);
  const std::string near = nearest_name(name, names);
  if (near.empty() || near == name || name.size() > kShort) return !near.empty();
  try {
    Url url;
    url.query.emplace_back(near, parameter);
    (void)Options(url, specs);
    return true;
  } catch (const ConfigError&) {
    return false;
  }
}

/// Parses a pasted HTTP URL. Its query may mix Waybill's options with parameters that are meant for the receiver,
/// and the latter are moved into the option `query`. It works on the text, because they must keep their escapes, and
/// may be repeated.
Url move_receiver_params_to_query(std::string_view text, std::span<const OptionSpec> specs,
                                  std::vector<Finding>& findings) {
  std::string ours{detail::cut_word(text, '?')};
  std::string theirs;
  std::size_t count = 0;
  for (const std::string_view parameter : detail::split_at('&', text)) {
    if (parameter.empty()) continue;
    if (is_meant_as_option(parameter, specs) || parameter.find('#') != std::string_view::npos)
      ours.append(ours.find('?') == std::string::npos ? "?" : "&").append(parameter);
    else
      theirs.append(count++ == 0 ? "" : "&").append(parameter);
  }
  Url url = Url::parse(ours);
  if (count == 0) return url;
  if (const std::string* query = url.option("query")) theirs.insert(0, *query + "&");
  std::erase_if(url.query, [](const auto& option) { return option.first == "query"; });
  url.query.emplace_back("query", theirs);
  findings.push_back(
      {Finding::Level::ok,
       "query",
       count == 1 ? "1 parameter is no option of Waybill's, and is sent to the receiver"
                  : std::to_string(count) + " parameters are no options of Waybill's, and are sent to the receiver",
       {}});
  return url;
}

void add_default_topic_if_missing(const brokers::Broker& broker, bool has_topic, Url& url,
                                  std::vector<Finding>& findings) {
  const std::string placeholder = has_topic ? "{topic}" : "{event_type}";
  if (broker.topic_option.empty() && url.path.size() <= 1)
    url.path = "/" + placeholder;
  else if (!broker.topic_option.empty() && url.option(broker.topic_option) == nullptr)
    url.query.emplace_back(broker.topic_option, placeholder);
  else
    return;
  findings.push_back(
      {Finding::Level::ok,
       "topic",
       "the URL names none, so each event goes to its " + placeholder + (has_topic ? "" : "; the table has no topic"),
       {}});
}

Finding unreachable_finding(const std::string& why) {
  return {Finding::Level::warning, "destination", why,
          "correct the URL, or start the destination; until then its events wait"};
}

Finding probe_broker(const brokers::Broker& broker, const Url& url) {
  brokers::Connector<brokers::IProducer> connector(broker, broker.producer, url);
  if (url.option("client_id") != nullptr)
    return {Finding::Level::ok,
            "destination",
            connector.with_broker_address("not tried, since a relay with this client_id would lose its connection"),
            {}};
  try {
    (void)connector.connect();
    return {Finding::Level::ok, "destination", connector.with_broker_address("connected; nothing was sent"), {}};
  } catch (const TransportError& error) {
    return unreachable_finding(connector.with_broker_address(error.what()));
  }
}

#ifdef WAYBILL_WITH_HTTP
Finding probe_web_server(Url url) {
  const std::span<const OptionSpec> specs = transports::http_option_specs();
  std::erase_if(url.query, [&](const auto& option) {  // Those of shaping are not the transport's.
    return std::none_of(specs.begin(), specs.end(), [&](const OptionSpec& one) { return one.name == option.first; });
  });
  const HttpOptions options = transports::http_options(url);
  Url server;
  server.scheme = url.scheme;
  server.has_authority = true;
  server.host = url.host;
  server.port = url.port;
  const std::string address = server.to_string();
  const std::string why = transports::HttpClient(options).try_connection(address, options.connect_timeout);
  if (!why.empty()) return unreachable_finding(address + ": " + why);
  return {Finding::Level::ok,
          "destination",
          address + ": connected; nothing was sent, so its path and login are untried",
          {}};
}
#endif

Finding probe_destination(const Url& url) {
  if (const brokers::Broker* broker = brokers::find_broker(url.scheme)) return probe_broker(*broker, url);
#ifdef WAYBILL_WITH_HTTP
  if (url.scheme == "http" || url.scheme == "https") return probe_web_server(url);
#endif
  return {Finding::Level::ok, "destination", url.redacted() + " needs no connection to a server", {}};
}

}  // namespace

DestinationSurvey survey_destination(std::string_view text, bool has_topic, OpenContext context) {
  TransportRegistry registry{"transport"};
  register_trial_transports(registry, {});
  DestinationSurvey survey;
  const bool is_web = registry.knows("http") && (text.starts_with("http://") || text.starts_with("https://"));
  Url url = is_web ? move_receiver_params_to_query(text, registry.entries().at("http").options, survey.findings)
                   : Url::parse(text);
  const brokers::Broker* broker = brokers::find_broker(url.scheme);
  if (broker != nullptr) add_default_topic_if_missing(*broker, has_topic, url, survey.findings);
  survey.url = url.to_string();
  transports::refuse_pasted_address(survey.url, registry);
  const std::string* exchange = broker != nullptr ? url.option(broker->topic_option) : nullptr;
  const std::string& place = exchange != nullptr ? *exchange : url.path;
  if (!has_topic && (is_web || broker != nullptr) && place.find("{topic}") != std::string::npos)
    throw ConfigError("'" + url.redacted() +
                      "' needs a {topic}, and the table has none; write {event_type} or a name instead");
  context.log = [&](LogLevel level, std::string_view line) {
    if (level != LogLevel::info)
      survey.findings.push_back({Finding::Level::warning, "destination", std::string{line}, {}});
  };
  // The registry has trial transports, which check the options and files as the real ones do, and are never used.
  (void)registry.open(survey.url, context);
  survey.findings.insert(survey.findings.begin(), probe_destination(url));
  if (survey.findings.front().level == Finding::Level::ok)
    for (Finding& finding : durability_findings(survey.url)) survey.findings.push_back(std::move(finding));
  return survey;
}

}  // namespace waybill
