#pragma once
// A source that follows a log in memory, in virtual time. The test plays the database and the relay.

#include <functional>
#include <future>
#include <map>
#include <mutex>
#include <set>

#include "support/store_calls.hpp"
#include "support/temp_dir.hpp"
#include "support/text.hpp"
#include "support/virtual_time.hpp"
#include "waybill/transports/sources.hpp"

namespace waybill::test {

using namespace std::chrono_literals;

/// Use with TEST_CASE_METHOD. The source has a thread of its own, which sees and changes the members only while time
/// passes. A position in the log is the number of rows before it. At first the store is in memory.
class ScriptedLog {
 public:
  static constexpr const char* kName = "scripted:log";

  ScriptedLog();
  ~ScriptedLog();
  ScriptedLog(const ScriptedLog&) = delete;
  ScriptedLog& operator=(const ScriptedLog&) = delete;

  /// These choose the store, which keeps its events from one call to the next. The argument is a URL's options.
  void use_file(const std::string& store_options = {});
  /// The store is a file, but does not say that it lasts.
  void use_file_of_unknown_kind();

  /// Adds a row to the log. The result is valid until the next call.
  LogEvent& commit(const std::string& number, const std::string& aggregate = {});
  /// Does the same for an event that is due after `delay`. Its row's state is `states[number]`.
  LogEvent& commit_delayed(const std::string& number, Duration delay);
  /// Makes all calls of the log's server fail from now on, or none.
  template <class Error>
  void refuse_with(const Error& error) {
    refusal_ = [error] { throw Error(error); };
  }
  void cut_off() { refuse_with(StorageError(ErrorCode::unavailable, "no connection")); }
  void let_rival_read(const LogFeed& rival = {.reader = "rival"});
  void mend() { refusal_ = nullptr; }

  void open();
  /// Runs the source that was opened, or else a new one, for so long. It then goes on with each pass().
  void start(Duration time = 100ms);
  void pass(Duration time);
  /// Lets other threads go on during a call that may wait for them.
  void aside(const std::function<void()>& call);
  /// Ends the run as a service does, and throws what has ended it early.
  void stop();
  /// Lets a new source take what the log has.
  void run();

  /// Ends all events that are due, as a relay does.
  void deliver(Command command = Command::succeed);
  [[nodiscard]] std::vector<Event> stored(std::optional<Status> status = {}) const;
  [[nodiscard]] Numbers pending() const { return numbers_of(stored(Status::pending)); }
  [[nodiscard]] std::string trouble() const { return source->status().trouble; }
  /// Returns how many lines of the source's log have this part.
  [[nodiscard]] std::size_t logged(std::string_view part) const;

 private:
  class Log;
  class Reader;
  class WatchedConnection;
  class SqlConnection;

  void use_store(const std::string& url, bool may_last);
  void reach_store(const std::string& method);
  void reach_log(const std::string& method);

  VirtualTime time_;
  TempDir folder_{"waybill-log", quick_root()};
  /// Virtual time runs one thread at a time, but the thread sanitizer does not know that.
  std::recursive_mutex mutex_;
  std::unique_lock<std::recursive_mutex> test_has_turn_{mutex_};
  std::function<void()> refusal_;
  std::future<void> run_;
  std::vector<std::string> lines_;
  bool has_run_{false};

 public:
  // The log.
  IChangeLog::Settings settings{.name = kName, .shown = kName, .in_flight = 100, .buffer = 1U << 20U, .timeout = 1h};
  std::vector<LogEvent> rows;
  std::map<std::string, RowState> states;  ///< Of any other row, the table can't tell.
  std::string server_trouble;
  std::size_t confirmed{0};
  std::size_t known_as_delivered{0};
  std::vector<std::string> erased;
  LogFeed feed;  ///< The last reader has introduced itself so.
  int open_readers{0};

  // The store.
  std::unique_ptr<IEventRepository> store;  ///< This connection is not watched.
  bool has_existing_table{false};
  std::set<std::string> purged_at_once;  ///< The source does not find the events with these numbers.

  /// The calls of both, by the names of their methods. A note is written by `set_note NAME`.
  std::map<std::string, int> calls;
  std::map<std::string, std::function<void()>> before;  ///< These run before the calls of their names, and may throw.

  std::shared_ptr<const IChangeLog> change_log;
  BrokerSourceOptions options;
  SourceContext context;
  std::unique_ptr<IEventSource> source;
};

}  // namespace waybill::test
