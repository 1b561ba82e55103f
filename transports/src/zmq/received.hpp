#pragma once
// What both kinds of subscriber do with sockets and messages.

#include <algorithm>

#include "waybill/transports/subscriber.hpp"
#include "zmq/seen.hpp"
#include "zmq/subscriber_url.hpp"
#include "zmq/wire.hpp"
#include "zmq/zmq_api.hpp"

namespace waybill::transports {

inline constexpr int kReadAtOnce = 1000;
inline constexpr int kMostWaiting = 100;            ///< messages for a relay that is away
inline constexpr std::chrono::seconds kSilence{5};  ///< then something may be wrong with the relay, or lost

/// For the user, after a while.
[[nodiscard]] inline std::string nothing_heard(const SubscriberUrl& url) {
  return "nothing is heard of " + url.endpoint + ": is the relay running, and are the keys right?";
}

/// Makes `event` that of the three frames topic, attributes and payload, which begin at `first`. Pass the same one for
/// a run of messages, so that its memory is used again.
inline void read_event(const Frames& frames, std::size_t first, const Place& place, ReceivedEvent& event) {
  event.event_no = place.event_no;
  event.topic = text_of(frames[first]);
  event.attributes = text_of(frames[first + 1]);
  event.payload = text_of(frames[first + 2]);
  event.bookmark.epoch = place.epoch;
  event.bookmark.position = place.position;
}

/// Gives events to a subscriber's callbacks, each once, and says how long to pause after a failure. Thread-confined.
class Handover {
 public:
  explicit Handover(Duration longest_pause) : longest_pause_(longest_pause) {}

  /// Returns false for an event that was handed over before. Throws what the callbacks throw. `key` is Place::key.
  [[nodiscard]] bool offer(const SubscriberCallbacks& callbacks, const ReceivedEvent& event, std::uint64_t key) {
    if (seen_.contains(key)) return false;
    pause_ = std::clamp<Duration>(2 * pause_, kFirstPause, longest_pause_);  // It stays if a callback throws.
    try {
      callbacks.event(event);
    } catch (const PayloadError& error) {
      // It would never fit. Without a callback for it the program gets the exception, and once is enough: if it
      // catches that, it has been told, and if it doesn't, the next run begins with this event.
      if (!callbacks.unfit) {
        note_handled(key);
        throw;
      }
      callbacks.unfit(event, error);
    }
    note_handled(key);
    return true;
  }
  /// It doubles with each failure in a row.
  [[nodiscard]] Duration pause() const { return pause_; }
  void forget_events() { seen_ = {}; }

 private:
  static constexpr std::chrono::milliseconds kFirstPause{10};

  void note_handled(std::uint64_t key) {
    seen_.add(key);
    pause_ = Duration{0};
  }

  SeenEvents seen_;
  Duration longest_pause_;
  Duration pause_{0};
};

}  // namespace waybill::transports
