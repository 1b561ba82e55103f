#pragma once
// The other side of zmq+pub: and zmq+ack:, for programs that receive events. `waybill::subscriber`.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/detail/typed_event.hpp"
#include "waybill/options.hpp"
#include "waybill/published.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// How far a subscriber has come; keep it, and a restart has no gap.
struct Bookmark {
  std::string epoch;  ///< which run of the publisher the position is of
  Position position{};
  bool operator==(const Bookmark&) const = default;
};
/// `EPOCH MICROSECONDS.ID`
[[nodiscard]] std::string to_string(const Bookmark& bookmark);
[[nodiscard]] std::optional<Bookmark> parse_bookmark(std::string_view text);

struct ReceivedEvent {
  std::string event_no;    ///< the idempotency key: an event may come again after a restart of this program
  std::string topic;       ///< empty: the event has none
  std::string attributes;  ///< CloudEvents attributes as JSON, with what the publisher adds (epoch, position)
  std::string payload;     ///< JSON, or the bytes of a binary body, whose type is the attribute datacontenttype
  Bookmark bookmark;       ///< of this event
  bool replayed{false};    ///< from the store, not from the live stream
};

/// The event as one line: CloudEvents 1.0, structured mode, as `stdout:` writes it.
[[nodiscard]] std::string to_cloudevent(const ReceivedEvent& event);

/// Events between the two may be lost: they are no longer in the publisher's store, or it offers no replay.
struct Gap {
  std::optional<Position> from;  ///< the last event before; nullopt: from the beginning
  std::optional<Position> to;    ///< the first that is there; nullopt: the live stream goes on
};

struct SubscriberOptions {
  std::vector<std::string> topics;   ///< prefixes, at most 100; empty: every event
  std::optional<Bookmark> bookmark;  ///< go on behind it
  bool from_start{false};            ///< without a bookmark: with the oldest event there is, instead of from now on
  std::string name;                  ///< zmq+ack: this subscriber's name
  LogSink log;
  /// zmq+pub: a file that keeps the bookmark, so that a restart goes on there. It is synced after each `progress`, and
  /// takes precedence over `bookmark` once it exists.
  std::string state_file{};
};

/// Called from within poll() and run(). What they throw comes out of there; the event then counts as not received, and
/// comes again with those behind it, after a pause that grows with each failure in a row.
struct SubscriberCallbacks {
  std::function<void(const ReceivedEvent&)> event;
  std::function<void(const Gap&)> gap;  ///< may be empty
  /// May be empty. After events, and now and then while it is quiet: the time to keep what was received, and the
  /// bookmark. zmq+ack acknowledges events when it has returned, and not before.
  std::function<void(const Bookmark&)> progress;
  /// Gets an event for which `event` has thrown PayloadError; the subscriber then goes on. If it is empty, poll()
  /// throws that error once, and the next poll() goes on behind the event.
  std::function<void(const ReceivedEvent&, const PayloadError&)> unfit{};

  /// Gives the events of one type to a function that takes T, a struct of waybill/typed.hpp, and if it wishes the
  /// ReceivedEvent too. T need be named only if the function takes `auto`. Other types go to the `event` that was set
  /// before, if any. A payload that does not fit goes to `unfit`.
  template <class T = void, class Function>
  SubscriberCallbacks& on(Function handler) {
    using Payload = detail::PayloadOf<T, Function>;
    static_assert(!detail::TypedHasResult<Function, Payload, ReceivedEvent>, "return void, and throw to fail");
    event = [own = std::move(handler), others = std::move(event)](const ReceivedEvent& one) mutable {
      using Typed = detail::TypedEvent<Payload>;
      if (Typed::is_named_in(one.attributes)) return Typed::call(own, Typed::read(one.payload), one);
      if (others) others(one);
    };
    return *this;
  }
};

struct SubscriberStats {
  std::uint64_t received{0};    ///< handed to the callback
  std::uint64_t replayed{0};    ///< of those, out of the store
  std::uint64_t duplicates{0};  ///< dropped: seen before
  std::uint64_t losses{0};      ///< noticed in the live stream; a replay makes them good
  std::uint64_t gaps{0};        ///< reported: could not be made good
  std::uint64_t malformed{0};   ///< messages that were not understood
  std::uint64_t unanswered{0};  ///< requests for a replay that got no answer in time; events wait meanwhile
};

/// Receives events in the order of publication, without gaps and, within its life, without duplicates: it subscribes
/// first, then replays, and drops what it has seen (by position, and the last 100,000 events). Connects again by
/// itself. Thread-confined, but for stop(), which is thread-safe and may be called from a signal handler.
class Subscriber {
 public:
  virtual ~Subscriber() = default;
  /// Works for at most `longest`, or until one batch of messages was handled. Returns how many events there were.
  virtual std::size_t poll(Duration longest) = 0;
  /// From the next poll() on, hands out again the events that were published since that time. `Timestamp{}` is the
  /// start. Throws ConfigError for a time in the future, and on zmq+ack, which keeps no events.
  virtual void rewind(Timestamp time);
  /// Returns a descriptor for an event loop of your own: call `poll(Duration{0})` whenever it is readable. It belongs
  /// to the subscriber. The built-in ones throw std::system_error if it can't be made; others may return -1.
  [[nodiscard]] virtual int descriptor() { return -1; }
  /// poll() until stop().
  void run();
  void stop() noexcept { stop_.store(true); }
  [[nodiscard]] bool stopped() const noexcept { return stop_.load(); }
  [[nodiscard]] virtual SubscriberStats stats() const = 0;
  /// The publisher was heard, and nothing is known to be missing.
  [[nodiscard]] virtual bool is_live() const = 0;
  /// nullopt: nothing to go on from yet.
  [[nodiscard]] virtual std::optional<Bookmark> bookmark() const = 0;

 private:
  std::atomic<bool> stop_{false};
};

/// `url` is the publisher's: zmq+pub://HOST:PORT, zmq+pub+ipc:///path, zmq+ack://…, with the options below. Throws
/// ConfigError.
[[nodiscard]] std::unique_ptr<Subscriber> make_subscriber(std::string_view url, SubscriberOptions options,
                                                          SubscriberCallbacks callbacks);
/// The options a subscriber's URL takes.
[[nodiscard]] std::span<const OptionSpec> subscriber_url_options();

}  // namespace waybill
