#include "output/route_findings.hpp"

#include <algorithm>
#include <array>

#include "config/command_line.hpp"
#include "output/text.hpp"
#include "waybill/detail/route_commands.hpp"
#include "waybill/quoting.hpp"

namespace waybill::cli {
namespace {

struct Cure {
  std::array<std::string_view, 6> signs;  ///< any of them in the reason, in lower case
  std::string_view text;
};

/// The first that fits.
constexpr auto kCures = std::to_array<Cure>({
    {{"can't start '"}, "install the program, or correct its path and permissions for the relay's user"},
    {{"subscribers are"}, "start the subscribers that the route's URL requires"},
    {{"http 3"}, "put the address that it redirects to into the route's URL"},
    {{"http 410"}, "the receiver has retired this address: give the route another one"},
    {{"http 429"}, "the receiver asks for fewer requests: set a rate for the route"},
    {{"http 5"}, "the service behind this address fails or is overloaded: see its log"},
    {{"http 407", "the proxy", "unsupported proxy"}, "check the proxy's address and credentials"},
    {{"http 401", "http 403", "authenticat", "authoriz", "access_refused", "password"},
     "check the route's credentials, and what they may do at the destination"},
    {{"dns:", "resolve", "lookup", "not known"}, "correct the host's name in the route's URL, or the relay's DNS"},
    {{"refused"}, "nothing listens there: start the destination, or correct host and port in the route's URL"},
    {{"certificate"}, "renew the certificate, or name its authority with ca_file= in the route's URL"},
    {{"tls ", "tls:", "is no http"}, "check that the scheme and the port of the route's URL fit each other"},
    {{"no whole answer"}, "the destination hangs or is slow: see its log, or raise timeout= in the route's URL"},
    {{"no connection", "timed out", "unreachable"},
     "check that the host runs, and the network and firewall on the way"},
    {{"standard output"}, "see to whatever takes the relay's output"},
});

RouteTrouble trouble_of(const RouteState& route, Timestamp now, const Session& session) {
  const auto command = [&](std::string_view verb) {
    return "`" + command_for(session, verb) + " " + shell_operand(route.pattern.to_string()) + "`";
  };
  if (route.paused) return trouble_of_pause(route.name, *route.paused, now, command("resume"));
  const DestinationState& state = route.destination;
  PausedEndpoint worst{route.name, state.down_since.value_or(now), {}, state.last_error};
  if (!state.down_since) {
    worst = *std::min_element(state.endpoints.begin(), state.endpoints.end(),
                              [](const PausedEndpoint& a, const PausedEndpoint& b) { return a.since < b.since; });
    const std::size_t more = state.endpoints_paused - 1;
    worst.name = route.name + " (" + worst.name + (more > 0 ? " and " + std::to_string(more) + " more)" : ")");
  }
  const Duration lasts = age_of(worst.since, now);
  return {route.name, false, lasts, worst.name + " is down for " + format_age(lasts) + ": " + worst.error,
          std::string{cure_for(worst.error)} + "; a running relay keeps trying, at once after " + command("try")};
}

}  // namespace

std::string_view cure_for(std::string_view error) {
  // What follows a status is the receiver's own text.
  const std::string reason = folded(error.starts_with("HTTP ") ? error.substr(0, error.find_first_of(" :", 5)) : error);
  for (const Cure& cure : kCures)
    for (const std::string_view sign : cure.signs)
      if (!sign.empty() && reason.find(sign) != std::string::npos) return cure.text;
  return "check that the destination runs, and see its log";
}

RouteTrouble trouble_of_pause(const std::string& name, const RoutePause& pause, Timestamp now,
                              const std::string& resume) {
  return {name, !pause.down_since, age_of(pause.down_since.value_or(pause.since), now),
          name + " is " + pause_text(pause),
          pause.down_since ? "mend the destination; a probe that gets through resumes it, and so does " + resume
                           : resume + " lets it deliver again"};
}

std::vector<RouteTrouble> route_troubles(IEventRepository& store, const Session& session) {
  std::vector<RouteTrouble> troubles;
  for (const RouteState& route : saved_routes(store).value_or(std::vector<RouteState>{}))
    if (route.paused || route.destination.down_since || !route.destination.endpoints.empty())
      troubles.push_back(trouble_of(route, store.now(), session));
  return troubles;
}

}  // namespace waybill::cli
