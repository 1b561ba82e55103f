#pragma once
// A source whose broker follows a script, and whose SQLite store fails when a test says so. The source runs on the
// thread that calls run(), so the order of all calls is fixed.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "support/catch.hpp"
#include "support/temp_dir.hpp"
#include "support/text.hpp"
#include "support/virtual_time.hpp"
#include "waybill/transports/broker_client.hpp"
#include "waybill/transports/sources.hpp"

namespace waybill::test {

using Messages = std::vector<brokers::Message>;
using Texts = std::vector<std::string>;

/// What a broker does, and what it was asked.
struct BrokerScript {
  std::deque<std::function<Messages()>> steps;  ///< Each receive() takes one.
  std::function<void()> at_end;                 ///< Is called by the receive() that finds no step.
  bool ready{true};
  std::string trouble;
  std::optional<std::uint64_t> lag;
  std::vector<brokers::Loss> losses;
  std::string checkpoint;
  /// Is called with "ready" and with each entry of `calls`, and may throw.
  std::function<void(const std::string&)> before{[](const std::string&) {}};

  Texts calls;                  ///< Has "ack", "ack first N" and "keep alive".
  std::vector<Duration> waits;  ///< Has one entry for each receive().
  std::size_t room{0};
  std::vector<brokers::Settings> connections;
};

/// What the source's connections to the store were asked.
struct StoreWatch {
  /// Is called with the name of a method and the events that it writes, and may throw.
  std::function<void(const std::string&, std::span<const NewEvent>)> before{
      [](const std::string&, std::span<const NewEvent>) {}};
  std::map<std::string, std::size_t> calls;
  std::vector<std::size_t> room_asked_for;
};

/// Holds a broker, a store and a source between them. Thread-confined, except for status(). It connects on a thread
/// and pauses after errors, so a test makes a VirtualTime first.
class ScriptedSource {
 public:
  /// Both arguments are URL options, such as `accept=any` and `max_events=3`.
  explicit ScriptedSource(const std::string& source_options = {}, const std::string& store_options = {});
  ~ScriptedSource();
  ScriptedSource(const ScriptedSource&) = delete;
  ScriptedSource& operator=(const ScriptedSource&) = delete;

  /// These apply to the sources that are opened later.
  void set_source_options(const std::string& text);
  void set_store_options(const std::string& text);

  /// Adds a step in which the broker does `action` and then gives the messages.
  void then(Messages messages, std::function<void()> action = {});
  /// Makes the next `times` calls of this method of the store fail.
  void fail(const std::string& method, ErrorCode code, std::size_t times = 1);

  void open();
  /// Runs the source that was opened, or else a new one, until it ends or the script does.
  void run();
  /// Runs a new source on one batch.
  void take(Messages messages);
  /// Does as run(), and returns the code of the StorageError that ended the source.
  [[nodiscard]] std::optional<ErrorCode> run_to_error();
  void stop() { source_->stop(); }
  RereadResult reread(const std::function<bool()>& goes_on = {});

  [[nodiscard]] SourceStatus status() const { return source_->status(); }
  /// Returns a connection that is not watched.
  [[nodiscard]] IEventRepository& store() { return *connection_; }
  [[nodiscard]] std::vector<Event> events(Status status = Status::pending);
  [[nodiscard]] std::vector<Event> dead() { return events(Status::failed); }
  /// Returns the numbers of the pending events.
  [[nodiscard]] Texts numbers();
  /// Returns how many lines of the log have this part.
  [[nodiscard]] std::size_t logged(std::string_view part) const;

  BrokerScript broker;
  StoreWatch watch;
  BrokerSourceOptions options;
  SourceContext context;
  Texts log;

 private:
  TempDir folder_{"waybill-sources", quick_root()};
  std::uint16_t port_;
  std::unique_ptr<IEventRepository> connection_;
  std::unique_ptr<IEventSource> source_;
  bool has_run_{false};
};

/// Returns an event as `put` reads it. `more` are further members, each with a comma in front.
[[nodiscard]] std::string event_json(const std::string& number, const std::string& payload = "{}",
                                     const std::string& more = {});
[[nodiscard]] std::string cloudevent_json(const std::string& id, const std::string& source = "/shop",
                                          const std::string& more = {});
[[nodiscard]] brokers::Message message_with(std::string body, std::string position = {});
/// Returns a message for each of the events E`first` to E`last`.
[[nodiscard]] Messages event_messages(int first, int last);

}  // namespace waybill::test
