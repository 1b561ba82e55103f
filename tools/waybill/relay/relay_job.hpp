#pragma once
// What `relay`, `work` and `consume` do once their options are read: they run a RelayService as a daemon.

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "session.hpp"

namespace waybill::cli {

constexpr const char* kListenHelp = "serve metrics, health checks and a dashboard: a port of 127.0.0.1, or HOST:PORT";

struct RelayArguments {
  std::string verb{"relay"};
  ServiceOptions service{};  ///< What flags set directly. The stores are added later.
  std::vector<std::string> to_flags{};
  std::size_t workers{1};
  std::string order{"aggregate"};
  std::string dead_head{"block"};
  std::string retry{RetryPolicy{}.to_string()};
  std::string listen{};
  std::string listen_tokens_file{};
  std::vector<std::string> allowed_destination_globs{};  ///< The globs of --allow-destination.
  /// The function returns the sources of a store, and is empty if none are to run.
  std::function<std::vector<Source>(const Session&)> sources{};
  /// The function gets the first connection to a store before anything else does, and the next one if it has thrown.
  /// It may be empty.
  std::function<void(IEventRepository&)> prepare_store{};
  /// The function is called when the service is open, and its result lives until the run is over. It may be empty.
  std::function<std::shared_ptr<void>(const RelayService&)> while_running{};
  /// The function learns of a signal to stop, and how long work under way may still take. It may be empty.
  std::function<void(Duration)> on_stop{};
  bool drain{false};
  bool check_only{false};
  bool create_tables{false};

  [[nodiscard]] bool has_routes() const { return verb != "consume"; }
};

/// Returns the options for the stores of these sessions, whose connections `connect` makes. Throws ConfigError.
[[nodiscard]] ServiceOptions service_options(const RelayArguments& arguments, std::span<const Session> stores,
                                             const std::function<Store(const Session&)>& connect);
[[nodiscard]] Connectors service_connectors(const RelayArguments& arguments, const TransportRegistry& transports);

/// Runs the service, or with `check_only` only opens what that takes. Returns the exit status.
[[nodiscard]] int run_relay(const RelayArguments& arguments, const Session& session);

}  // namespace waybill::cli
