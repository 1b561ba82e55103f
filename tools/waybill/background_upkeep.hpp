#pragma once
// The upkeep of `relay`, `work` and `serve`.

#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "session.hpp"
#include "waybill/janitor.hpp"

namespace waybill::cli {

struct UpkeepArguments {
  Retention retention{};
  std::optional<Duration> every{};  ///< 0: never; not set: by the retention
};

/// --archive-after, --purge-after, --upkeep-every.
void add_upkeep_options(CLI::App& app, UpkeepArguments& arguments);
/// Throws ConfigError when they contradict each other, or the table can't be kept so.
void check_upkeep(const UpkeepArguments& arguments, const Session& session);

/// A Janitor with a thread and a connection of its own, since its searches may take longer than a lease. The thread
/// wakes only for a pass. Make it after the Daemon, which keeps signals from threads.
class BackgroundUpkeep {
 public:
  /// Throws as check_upkeep(). `draining`: nothing is done before drained().
  BackgroundUpkeep(const UpkeepArguments& arguments, const Session& session, bool draining = false);
  ~BackgroundUpkeep();
  BackgroundUpkeep(const BackgroundUpkeep&) = delete;
  BackgroundUpkeep& operator=(const BackgroundUpkeep&) = delete;

  /// When draining: one pass, if an option has asked for upkeep.
  void drained();
  /// A running pass ends after its step. Thread-safe.
  void stop();

 private:
  /// False: stopped.
  [[nodiscard]] bool rest(Duration time);
  void pass() noexcept;
  void complain(const std::string& complaint);

  const Session& session_;
  JanitorOptions options_;
  bool asked_;
  bool draining_;
  std::unique_ptr<IEventRepository> store_{};
  std::optional<Janitor> janitor_{};
  std::string complaint_{};  ///< of the last pass
  std::mutex mutex_;
  std::condition_variable stopped_changed_;
  bool stopped_{false};
  std::thread thread_;
};

}  // namespace waybill::cli
