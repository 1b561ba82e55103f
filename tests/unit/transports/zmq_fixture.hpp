#pragma once
// A relay over zmq+pub on an in-memory store, and subscribers of it, in one process. Endpoints are paths in a folder of
// the test's own.

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "support/process.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/relay.hpp"
#include "waybill/transports/subscriber.hpp"
#include "waybill/transports/zmq.hpp"

namespace waybill::test {

/// Log lines of other threads. Thread-safe.
class LogLines {
 public:
  [[nodiscard]] LogSink sink() {
    return [this](LogLevel, std::string_view line) {
      const std::lock_guard lock(mutex_);
      lines_ += std::string(line) + "\n";
    };
  }
  /// What follows the last `text`, up to a blank, a comma or the line's end; empty when it is not there.
  [[nodiscard]] std::string word_after(const std::string& text) const {
    const std::lock_guard lock(mutex_);
    const std::size_t at = lines_.rfind(text);
    if (at == std::string::npos) return {};
    const std::string rest = lines_.substr(at + text.size());
    return rest.substr(0, rest.find_first_of(" ,\n"));
  }
  [[nodiscard]] bool hold(const std::string& text) const {
    const std::lock_guard lock(mutex_);
    return lines_.find(text) != std::string::npos;
  }

 private:
  mutable std::mutex mutex_;
  std::string lines_;
};

/// A publisher of its own store. Not thread-safe; the publisher's threads are its own.
class PublisherBed {
 public:
  /// With `is_own_store`, the events are in the example store of the manual.
  explicit PublisherBed(bool is_own_store = false);

  /// Events PREFIX`first`..PREFIX`last` on `topic`, each of its own aggregate.
  void append(const std::string& prefix, int first, int last, const std::string& topic = "order.paid");
  /// Delivers what is due; each batch gets a time of its own.
  void deliver();
  /// append() and deliver().
  void publish(const std::string& prefix, int first, int last, const std::string& topic = "order.paid");
  /// PREFIX1..PREFIX`count`, each a JSON text of so many letters.
  void publish_large(const std::string& prefix, int count, std::size_t letters);
  /// Publishes, and has not said so yet: the events stay in progress.
  [[nodiscard]] std::vector<Event> publish_only(const std::string& prefix, int first, int last);
  /// Publishes, and dies before it can say so: the events stay in progress until their lease runs out.
  void publish_and_die(const std::string& prefix, int first, int last);
  /// Time passes, and the leases that have run out are taken back: how many.
  std::size_t take_back_leases();
  /// A new publisher, as after a restart, on the same endpoints.
  void restart();
  /// The same with a store that was made anew: empty, and its ids begin again.
  void restart_with_new_store();
  void stop() { transport_.reset(); }

  [[nodiscard]] std::string url() const { return "zmq+pub+ipc://" + path("pub"); }
  [[nodiscard]] std::string path(const std::string& name) const { return (dir_.path() / name).string(); }
  [[nodiscard]] ITransport& transport() { return *transport_; }
  [[nodiscard]] IEventRepository& store() { return *store_; }

  ZmqPubOptions options;  ///< for the next restart()
  std::shared_ptr<ManualClock> clock = std::make_shared<ManualClock>();
  LogLines log;

 private:
  TempDir dir_{"waybill-zmq"};
  const bool is_own_store_;
  std::unique_ptr<IEventRepository> store_;
  std::unique_ptr<ITransport> transport_;

  void make_store();
};

/// A subscriber that keeps what it got, and sees to it that its bookmark goes forward only.
class Reader {
 public:
  explicit Reader(const std::string& url, SubscriberOptions wanted = {});

  /// Polls until it has so many events; says whether it has.
  [[nodiscard]] bool get(std::size_t count);
  /// Polls for a short while: what may still come has come.
  void settle();
  /// Polls until the publisher has been heard: what is published from now on is live.
  void join();

  [[nodiscard]] std::vector<std::string> numbers() const;
  [[nodiscard]] SubscriberStats stats() const { return subscriber_->stats(); }
  /// Returns the last one that the subscriber has reported. Its epoch is empty if there was none.
  [[nodiscard]] const Bookmark& bookmark() const { return bookmark_; }
  [[nodiscard]] Subscriber& subscriber() { return *subscriber_; }

  std::vector<ReceivedEvent> events;
  std::vector<Gap> gaps;
  std::function<void(const ReceivedEvent&)> before;  ///< called first with each event; may throw

 private:
  std::unique_ptr<Subscriber> subscriber_;
  Bookmark bookmark_;
};

[[nodiscard]] inline SubscriberOptions from_start() {
  SubscriberOptions options;
  options.from_start = true;
  return options;
}

/// PREFIX`first`..PREFIX`last`.
[[nodiscard]] std::vector<std::string> numbered(const std::string& prefix, int first, int last);

}  // namespace waybill::test
