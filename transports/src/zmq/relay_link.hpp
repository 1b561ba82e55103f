#pragma once
// How a subscriber connects to any socket of a relay.

#include <optional>
#include <string>
#include <vector>

#include "zmq/gate.hpp"
#include "zmq/subscriber_url.hpp"
#include "zmq/zmq_api.hpp"

namespace waybill::transports {

/// A socket that connects through a gate, and again whenever the connection ends. The gate tries each address of a
/// name, where libzmq would try only the first. Thread-confined.
class RelayLink {
 public:
  /// `most_outgoing` counts the messages that may wait for the relay; 0 is no limit. Throws ConfigError.
  RelayLink(zmq::socket_type type, const SubscriberUrl& url, const std::string& endpoint, int most_outgoing)
      : socket_(context_, type) {
    constexpr std::int64_t kLargestPayload = std::int64_t{1} << 30;
    constexpr std::size_t kFramesOfEvent = 3;
    // No ZMQ_IMMEDIATE: when a relay dies in the middle of a message it makes libzmq abort (its issue 3663).
    set_common_options(socket_, {.outgoing = most_outgoing, .largest_frame = kLargestPayload});
    socket_.set(zmq::sockopt::reconnect_ivl, 50);
    set_curve_client(socket_, url.curve);
    gate_.emplace(socket_, endpoint, kFramesOfEvent * static_cast<std::size_t>(url.high_water));
  }

  [[nodiscard]] zmq::socket_t& socket() { return socket_; }
  [[nodiscard]] bool receive(Frames& frames) { return gate_->receive(socket_, frames); }
  /// Sends a message of one frame. Returns false if too many wait.
  [[nodiscard]] bool send(std::string_view text) {
    Frames frames;
    frames.push_back(frame_of(text));
    return transports::send(socket_, frames) == Sent::all;
  }
  /// Call receive() when the socket or this descriptor is readable.
  [[nodiscard]] int gate_descriptor() const { return gate_->item().fd; }
  void add_items(std::vector<zmq::pollitem_t>& items) {
    items.push_back({socket_.handle(), 0, ZMQ_POLLIN, 0});
    items.push_back(gate_->item());
  }

 private:
  std::optional<Gate> gate_;  ///< It outlives the context, so that what is sent last still leaves.
  zmq::context_t context_;
  zmq::socket_t socket_;
};

}  // namespace waybill::transports
