#pragma once
// What every verb works with: the common options, the registries, logging, the way to open the store.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "relay/observer.hpp"
#include "waybill/backends/builtin.hpp"
#include "waybill/relay_service.hpp"
#include "waybill/rules.hpp"
#include "waybill/transports/builtin.hpp"

namespace CLI {
class App;
}

namespace waybill::cli {

constexpr const char* kCommonGroup = "Common options";  ///< of flags that every verb has
constexpr const char* kUsualConfig = "waybill.toml";
constexpr unsigned kMostWorkers = 256;  ///< of a relay, over all routes of a store
constexpr unsigned kMostWorkersOfAllStores = 1024;
constexpr std::size_t kMostStores = 256;

[[nodiscard]] inline bool is_memory_store(std::string_view url) { return url.starts_with("memory:"); }

/// One [[source]].
struct ConfiguredSource {
  std::string url{};
  std::optional<TableModel> table{};  ///< The table whose log it reads, if the URL does not say enough.
};

/// One [[store]]. What it has not is the file's.
struct ListedStore {
  std::string name{};
  std::string url{};
  std::optional<TableModel> table{};
  std::vector<RouteOptions> routes{};
  std::vector<ConfiguredSource> sources{};
};

struct CommonOptions {
  std::string store;
  std::string config;
  std::string log_level{"info"};
  std::string log_format{"text"};
  bool quiet{false};
  bool json{false};
  std::optional<TableModel> table{};        ///< the configuration file's [table]
  std::vector<RouteOptions> routes{};       ///< and its [[route]]s
  ConfiguredSubscriptions subscriptions{};  ///< and its [[subscription]]s
  std::vector<ConfiguredSource> sources{};  ///< and its [[source]]s
  std::string store_in_file{};              ///< and its store, also where a flag or a variable wins
  std::vector<ListedStore> listed{};        ///< and its [[store]]s, while `store` is none of them
  std::string listed_as{};                  ///< the name of the one that `store` is
  bool has_own_routes{false};               ///< `routes` are that store's, and no `to` replaces them
  std::string served_as{};                  ///< the name of `store` while it is served as one of the [[store]]s
  std::string log_prefix{};                 ///< names the store where several write to one log
  std::string store_variable{};             ///< the environment variable that gave `store`, if one did
  std::string otlp{};                       ///< of the verbs that have add_otlp_option()
  std::string env_file{};                   ///< the path of the configuration file's env-file
  std::vector<std::string> variables{};     ///< the values that its ${NAME}s have taken
  std::string preset{};                     ///< of the verbs that have add_preset_option()
  std::vector<std::string> warnings{};      ///< from reading the settings, when the log was not set up yet
};

/// One run of the command. Thread-confined, but for log() and open(), which are thread-safe.
class Session {
 public:
  Session();

  /// --store, --config, --json, --quiet, --log-level, --log-format.
  void add_common_options(CLI::App& app);
  /// --otlp, for verbs that use observer().
  void add_otlp_option(CLI::App& app);
  /// --preset, for verbs that may create the tables. It becomes an option of store_url().
  void add_preset_option(CLI::App& app);
  /// A new one, as --otlp says. Throws ConfigError.
  [[nodiscard]] std::unique_ptr<Observer> observer() const;
  /// Throws ConfigError when no store was named, and what the store's factory throws.
  [[nodiscard]] std::unique_ptr<IEventRepository> open(OpenMode mode) const;
  /// The same for a URL that was changed on the way.
  [[nodiscard]] std::unique_ptr<IEventRepository> open(const Url& url, OpenMode mode) const;
  /// Opens the store for a verb that takes events in, so that it tells senders apart where its table can.
  [[nodiscard]] std::unique_ptr<IEventRepository> open_receiving() const;
  /// Returns open() as a Store, which the session must outlive.
  [[nodiscard]] Store connector(OpenMode mode) const;
  [[nodiscard]] Url store_url() const;
  /// Returns what a store is opened with: the mode, the log and the [table] of the configuration.
  [[nodiscard]] OpenContext open_context(OpenMode mode) const;
  /// For messages: without password.
  [[nodiscard]] std::string store_name() const;
  /// To standard error, from the level asked for.
  [[nodiscard]] LogSink log() const;
  /// Takes the lines of --log-level debug; empty at any other level.
  [[nodiscard]] std::function<void(std::string_view)> debug_log() const;
  /// A line for people on standard error; not with --quiet.
  void tell(const std::string& line) const;
  /// Ends a --check that has passed: tells `line`, or with --json prints it in an object.
  void pass_check(const std::string& line) const;
  /// Why the verb ends, on standard error, as a line of the log where that is JSON.
  void complain(std::string_view verb, const std::string& message) const;

  CommonOptions common;
  BackendRegistry stores{"store"};
  TransportRegistry transports{"transport"};

 private:
  void write_line(std::string_view level, const std::string& text) const;
};

}  // namespace waybill::cli
