// Turns the source URLs of the command line or the configuration file into sources for a relay: brokers, or the logs of
// databases.

#include "config/source_list.hpp"

#include <algorithm>

#include "core/internal/redaction.hpp"
#include "core/internal/source_notes.hpp"
#include "waybill/backends/log.hpp"
#include "waybill/detail/unknown_scheme.hpp"

namespace waybill::cli {
namespace {

ResolvedSource resolve_source(const ConfiguredSource& given, const BrokerSourceOptions& options) {
  const Url url = Url::parse(given.url);
  ResolvedSource chosen{source_name(url), options};
  chosen.options.url = given.url;
  if (is_change_log_url(given.url)) {
    if constexpr (kWithChangeLog) chosen.change_log = open_log(given.url, given.table);
    if (!chosen.change_log)
      throw ConfigError("this build can't follow a database's log; build with -DWAYBILL_WITH_LOG=ON");
    chosen.name = chosen.change_log->settings().name;
  } else if (given.table) {
    throw ConfigError("only the source of a database's log has a [source.table]");
  }
  return chosen;
}

}  // namespace

bool is_change_log_url(std::string_view url) {
  const std::string_view scheme = url.substr(0, url.find(':'));
  return scheme == "mysql" || scheme == "mariadb" || scheme == "postgres" || scheme == "postgresql";
}

Source ResolvedSource::source() const {
  if constexpr (kWithChangeLog)
    if (change_log) return log_source(change_log, options);
  return broker_source(options);
}

RereadResult ResolvedSource::reread(const SourceContext& context, const std::function<bool()>& goes_on) const {
  if constexpr (kWithChangeLog)
    if (change_log) return reread_rows(change_log, options, context, goes_on);
  return reread_messages(options, context, goes_on);
}

std::vector<ResolvedSource> resolve_sources(const Session& store, std::span<const std::string> urls,
                                            const BrokerSourceOptions& options,
                                            const std::function<void(const ResolvedSource&)>& check) {
  std::vector<ConfiguredSource> given;
  for (const std::string& url : urls) given.push_back({url});
  std::vector<ResolvedSource> all;
  for (const ConfiguredSource& one : urls.empty() ? store.common.sources : given) {
    try {
      ResolvedSource chosen = resolve_source(one, options);
      if (check) check(chosen);
      // The name is the key of a source's stored place and of its metrics.
      if (std::any_of(all.begin(), all.end(), [&](const ResolvedSource& other) { return other.name == chosen.name; }))
        throw ConfigError(std::string{"it is listed twice; remove one, or give it another "} +
                          (kWithChangeLog && chosen.change_log ? "slot" : "group, queue or client_id"));
      all.push_back(std::move(chosen));
    } catch (const ConfigError& error) {
      if (urls.size() == 1) throw;
      std::rethrow_exception(
          detail::with_message_prefix(store.common.log_prefix + "source '" + redact_url(one.url) + "': ", error));
    }
  }
  return all;
}

std::vector<std::string> expected_sources(const Session& store) {
  std::vector<std::string> names;
  for (const ConfiguredSource& one : store.common.sources) {
    try {
      if (one.url.find("${") == std::string::npos) names.push_back(resolve_source(one, {}).name);
    } catch (const ConfigError&) {
      continue;  // The relay says what is wrong with it.
    }
  }
  return names;
}

std::vector<Source> sources_to_run(const Session& store, std::span<const std::string> urls,
                                   const BrokerSourceOptions& options) {
  std::vector<Source> sources;
  (void)resolve_sources(store, urls, options, [&](const ResolvedSource& one) { sources.push_back(one.source()); });
  return sources;
}

}  // namespace waybill::cli
