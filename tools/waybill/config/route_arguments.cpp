// Parses the routes of `--to [PATTERN=]URL`, and declares the flags for maintenance.

#include "config/route_arguments.hpp"

#include <CLI/CLI.hpp>

#include "config/arguments.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/saved_routes.hpp"
#include "waybill/transports/connectors.hpp"

namespace waybill::cli {
namespace {

/// Returns whether the text is a URL without `PATTERN=` in front. A URL's query has `=` too, so the test goes by its
/// start: a known scheme, any `scheme://` before the first `=`, or an AWS ARN. An ARN is no valid destination, but
/// passes here so that the later check of the URL can say what to write instead.
bool is_bare_url(std::string_view text, const TransportRegistry& transports) {
  const auto colon = text.find(':');
  if (colon == std::string_view::npos) return false;
  if (transports.knows(text.substr(0, colon))) return true;
  if (text.starts_with("arn:aws") && text.find('?') <= text.find('=')) return true;
  return text.substr(colon).starts_with("://") && text.find('=') > colon;
}

/// Text that starts with a scheme is a URL that takes every event. Anything else is split at its first '='.
RouteOptions parse_route(std::string_view text, const TransportRegistry& transports) {
  if (is_bare_url(text, transports)) return {RoutePattern{}, std::string{text}};
  const auto equals = text.find('=');
  // In an address that lacks its scheme, what follows the = is the value of an option, and may be a secret.
  const bool has_query = text.find('?') < equals && !is_bare_url(text.substr(equals + 1), transports);
  if (equals == std::string_view::npos || has_query)
    throw ConfigError("--to '" + redact_url(text.substr(0, has_query ? text.find('?') : text.size())) +
                      (has_query ? "?***" : "") + "' is not a URL or PATTERN=URL; this build delivers to: " +
                      transports.schemes() + ", as in --to stdout: or --to 'order.*=stdout:'");
  return {RoutePattern::parse(text.substr(0, equals)), std::string{text.substr(equals + 1)}};
}

/// Adds an option that takes a positive duration or the word `never`, for which `target` is set to the value `never`.
void add_duration_or_never(CLI::App& app, const std::string& name, std::optional<Duration>& target,
                           const std::string& help, std::optional<Duration> never = {}) {
  const auto read = [&target, name, never](const std::string& text) {
    const bool is_never = !detail::find_choice(text, "never").empty();
    target = is_never ? never : parse_duration(text);
    if (is_never || (target && *target > Duration{0} && *target <= DurationRange{}.max)) return;
    throw CLI::ValidationError(name, "'" + text + "' is not a duration above 0 and up to " +
                                         format_duration(DurationRange{}.max) + "; write it like 12h or 30d, or never");
  };
  app.add_option_function<std::string>(name, read, help)->type_name("DURATION");
}

}  // namespace

std::vector<RouteOptions> parse_route_flags(const std::vector<std::string>& to, const TransportRegistry& transports) {
  std::vector<RouteOptions> routes;
  for (const std::string& text : to) routes.push_back(parse_route(text, transports));
  return routes;
}

std::vector<RouteOptions> effective_routes(const std::vector<std::string>& to, const Session& session) {
  std::vector<RouteOptions> routes =
      to.empty() || session.common.has_own_routes ? session.common.routes : parse_route_flags(to, session.transports);
  arrange_routes(routes, connectors_of(session.transports).check_url);
  return routes;
}

std::vector<std::string> rules_set_by_flags(const CLI::App& app) {
  std::vector<std::string> names;
  for (const RuleSpec& rule : rule_specs())
    if (const CLI::Option* flag = app.get_option_no_throw("--" + std::string{rule.name});
        flag != nullptr && flag->count() > 0)
      names.emplace_back(rule.name);
  // These flags are not named like a rule, but their defaults depend on the route or on the rule `idle-poll`.
  for (const std::string name : {"workers", "poll", "recovery"})
    if (const CLI::Option* flag = app.get_option_no_throw("--" + name); flag != nullptr && flag->count() > 0)
      names.push_back(name);
  return names;
}

void add_maintenance_options(CLI::App& app, MaintenanceOptions& options) {
  add_duration_or_never(app, "--archive-after", options.retention.archive_after,
                        "move events to the archive this long after they have finished; default: never");
  add_duration_or_never(app, "--purge-after", options.retention.purge_after,
                        "delete events this long after they have finished, archived or not; default: never");
  add_duration_or_never(
      app, "--upkeep-every", options.every,
      "how often to archive, purge and update the daily counts, or never; default: a tenth of the shorter "
      "of --archive-after and --purge-after, within 1s..10m",
      Duration{0});
}

}  // namespace waybill::cli
