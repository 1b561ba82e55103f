// A relay as a program of a user's would have it: a RelayService and a signal handler. It takes the trial's settings as
// arguments of the form KEY=VALUE, with the keys of `waybill relay`. A `name` belongs to the next `store`.

#include <csignal>
#include <cstdio>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "waybill/backends/open.hpp"
#include "waybill/transports/connectors.hpp"
#include "waybill/transports/handler_relay.hpp"

namespace {

struct Settings {
  waybill::ServiceOptions options{.log = waybill::warn_on_stderr};
  std::vector<waybill::RouteOptions> routes;
  std::vector<std::string> allowed;
  std::string name;
};

void set(Settings& settings, const std::string& key, const std::string& value) {
  waybill::ServiceOptions& options = settings.options;
  const auto duration = [&] { return waybill::parse_duration(value).value(); };
  const auto add_store = [&] {
    options.stores.push_back({.store = waybill::open_store(value), .name = settings.name});
  };
  const std::map<std::string, std::function<void()>> setters{
      {"name", [&] { settings.name = value; }},
      {"store", add_store},
      {"to", [&] { settings.routes.push_back({.url = value}); }},
      {"match", [&] { settings.routes.back().pattern = waybill::RoutePattern::parse(value); }},
      {"breaker", [&] { settings.routes.back().policy.breaker = value; }},
      {"pause_after", [&] { settings.routes.back().policy.pause_after = duration(); }},
      {"allow-destination", [&] { settings.allowed.push_back(value); }},
      {"order", [&] { options.ordering = value == "none" ? waybill::Ordering::none : waybill::Ordering::aggregate; }},
      {"batch", [&] { options.batch = std::stoul(value); }},
      {"workers", [&] { options.workers = static_cast<unsigned>(std::stoul(value)); }},
      {"overlap", [&] { options.overlap = value == "True"; }},
      {"partitions", [&] { options.partitions = value == "True"; }},
      {"write-once", [&] { options.write_once = value == "True"; }},
      {"retry", [&] { options.retry = waybill::RetryPolicy::parse(value); }},
      {"lease", [&] { options.lease = duration(); }},
      {"poll", [&] { options.poll = duration(); }},
      {"recovery", [&] { options.recovery = duration(); }},
      {"archive-after", [&] { options.maintenance.retention.archive_after = duration(); }},
      {"purge-after", [&] { options.maintenance.retention.purge_after = duration(); }},
      {"upkeep-every", [&] { options.maintenance.every = duration(); }}};
  setters.at(key)();
}

}  // namespace

int main(int argc, char** argv) {
  std::signal(SIGCHLD, SIG_IGN);  // Many daemons do so, and the system then keeps no child's exit status.
  try {
    Settings settings;
    for (const std::string& argument : std::vector<std::string>(argv + 1, argv + argc))
      set(settings, argument.substr(0, argument.find('=')), argument.substr(argument.find('=') + 1));
    for (waybill::ServedStore& store : settings.options.stores) store.routes = settings.routes;
    waybill::RelayService service(settings.options,
                                  waybill::builtin_connectors(waybill::AllowedDestinations(settings.allowed)));
    const waybill::StopOnSignals signals([&](int) { service.stop(); });
    service.run();
  } catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
  }
}
