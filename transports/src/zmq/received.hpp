#pragma once
// What both kinds of subscriber do with sockets and messages.

#include "waybill/transports/subscriber.hpp"
#include "zmq/subscriber_url.hpp"
#include "zmq/wire.hpp"
#include "zmq/zmq_api.hpp"

namespace waybill::transports {

inline constexpr int kReadAtOnce = 1000;
inline constexpr int kMostWaiting = 100;            ///< messages for a relay that is away
inline constexpr std::chrono::seconds kSilence{5};  ///< then something may be wrong with the relay, or lost

/// Common options, keys, and a quick way back after a lost connection. Throws ConfigError.
///
/// No ZMQ_IMMEDIATE: when a relay dies in the middle of a message it makes libzmq abort (its issue 3663).
inline void set_receiver_options(zmq::socket_t& socket, const SubscriberUrl& url, SocketLimits limits) {
  limits.largest_frame = std::int64_t{1} << 30;  // the largest max_payload there is
  set_common_options(socket, limits);
  // Keep-alive rests while a hello or a request is unacknowledged, so a cut link needs this limit in milliseconds too.
  // The relay has none, because it would also end the connection of a subscriber that is only slow to read.
  socket.set(zmq::sockopt::tcp_maxrt, 11'000);
  socket.set(zmq::sockopt::ipv6, true);
  socket.set(zmq::sockopt::reconnect_ivl, 50);
  socket.set(zmq::sockopt::reconnect_ivl_max, 1000);
  set_curve_client(socket, url.curve);
}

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

}  // namespace waybill::transports
