#pragma once
// A proxy (the "gate") that applies backpressure in front of a ZeroMQ socket. It estimates the memory of the
// messages that wait in the socket (their "load"). At a limit it "shuts", which means that it stops reading from
// the peers, until the socket's owner has received half of that load. It is unrelated to the relay's flow
// control in waybill/gate.hpp.
//
// libzmq's own limit, ZMQ_RCVHWM, can't be used. If a connection ends while that limit holds its input back, the next
// heartbeat (PING) in the input aborts the process (libzmq's issue 4364). Nor does that limit count the frames of a
// message that never ends. So the socket has no limit and only a private endpoint, and its peers connect to the gate.

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "waybill/detail/silence_timer.hpp"
#include "zmq/frame_size_parser.hpp"
#include "zmq/stream_socket.hpp"
#include "zmq/zmq_api.hpp"

namespace waybill::transports {

/// The listening socket and the limits of a gate that peers connect to.
struct Entrance {
  OwnedDescriptor listening;
  std::size_t max_queued_bytes{0};  ///< of all peers together; each frame counts 128 more than its size
  bool encrypted{false};
  std::function<void(const char*)> on_refusal;  ///< It gets a constant text, in the gate's thread.
  /// For a socket with a file. Returns a new listening socket if the file was gone, and otherwise none.
  std::function<OwnedDescriptor()> listen_again{};
};

/// It has a thread of its own. Its methods are for the thread that uses the socket. It must outlive the socket's
/// context, so that what is sent last still leaves.
class Gate {
 public:
  /// Makes an inbound gate: it binds the socket to a private endpoint, and forwards the peers of the entrance to that.
  /// Throws std::system_error and zmq::error_t.
  Gate(zmq::socket_t& socket, Entrance entrance);
  /// Makes an outbound gate: it connects the socket to the endpoint through the proxy, and again whenever the
  /// connection ends. Throws like the other constructor.
  Gate(zmq::socket_t& socket, std::string endpoint, std::size_t most_waiting_frames);
  /// Waits a second at most for peers to take what was sent.
  ~Gate();
  Gate(const Gate&) = delete;
  Gate& operator=(const Gate&) = delete;
  Gate(Gate&&) = delete;
  Gate& operator=(Gate&&) = delete;

  /// Receives a message like receive() of zmq_api.hpp, and takes it off the load. Use only this one on the socket, or
  /// the gate would never open again.
  [[nodiscard]] bool receive(zmq::socket_t& socket, Frames& frames);
  /// Wait for this beside the socket. It is readable while the gate is shut, and then receive() must be called.
  [[nodiscard]] zmq::pollitem_t item() const { return socket_thread_wakeup_.item(); }
  /// Returns the sum over the connections to the peers.
  [[nodiscard]] detail::SendQueue send_queue();

 private:
  using SteadyClock = std::chrono::steady_clock;
  struct ProxiedLink;

  /// One of a link's two connections.
  struct LinkEnd {
    ProxiedLink* link{nullptr};
    OwnedDescriptor connection;
    std::string unsent_bytes{};     ///< Nothing more is read from the other end until this has gone.
    bool has_send_failed{false};    ///< Nothing can be sent, but there may be something left to read.
    std::uint32_t epoll_events{0};  ///< epoll's events
  };

  /// Joins a peer to the socket.
  struct ProxiedLink {
    LinkEnd peer_end;
    LinkEnd zmq_end;
    std::string name{};
    FrameSizeParser frame_parser{};
    /// The load that has come from this peer since one of its messages was last received.
    std::atomic<std::int64_t> unreceived_bytes{0};
    SteadyClock::time_point heartbeat_budget_used_until{};
    bool is_accepted_by_zmq{false};  ///< libzmq has accepted the connection.
    bool is_paused{false};           ///< The peer has sent something, and waits for the gate to open.
    bool is_closed{false};
  };

  void start();
  void run();
  void keep_listening(SteadyClock::time_point now);
  void accept_connection();
  [[nodiscard]] OwnedDescriptor connect_to_peer();
  void on_event(LinkEnd& end, std::uint32_t events);
  void forward_bytes(LinkEnd& from, LinkEnd& to);
  static void send_to(LinkEnd& end, std::string_view bytes);
  void account_peer_bytes(ProxiedLink& link, std::string_view bytes);
  [[nodiscard]] bool is_heartbeat(ProxiedLink& link, std::uint64_t size, bool is_command) const;
  [[nodiscard]] std::int64_t estimated_frame_memory(std::uint64_t frame_size) const;
  [[nodiscard]] std::int64_t account_received_message(const Frames& frames);
  void add_queued_memory(std::int64_t load);
  void update_epoll_events(ProxiedLink& link);
  void update_epoll_events(int descriptor, void* tag, std::uint32_t& epoll_events, std::uint32_t events);
  void mark_link_closed(ProxiedLink& link);
  /// Lets held links go on if the gate is open, and closes those that have ended.
  void resume_and_close_links();

  Entrance listener_;
  std::string forward_endpoint_;  ///< Where a connection that was accepted leads.
  const bool is_outbound_;        ///< The socket connects to the gate, and the gate to its peer.
  const std::int64_t max_queued_memory_;
  std::atomic<std::int64_t> queued_memory_{0};
  std::atomic<bool> is_input_paused_{false};
  std::atomic<bool> stop_{false};
  Bell proxy_thread_wakeup_;
  Bell socket_thread_wakeup_;
  std::mutex mutex_;  ///< Guards changes of `is_input_paused_` with `socket_thread_wakeup_`, and of `links_`.
  std::map<std::string, std::unique_ptr<ProxiedLink>> links_;

  // Only the gate's thread uses these.
  OwnedDescriptor epoll_;
  std::uint32_t listener_epoll_events_{0};
  SteadyClock::time_point accept_paused_until_{};  ///< No connection is accepted before.
  SteadyClock::time_point next_path_check_{};
  OwnedDescriptor spare_peer_connection_;  ///< A connection to the peer that waits for libzmq's next call.
  int links_awaiting_zmq_accept_{0};
  std::deque<ProxiedLink*> paused_links_;
  std::vector<ProxiedLink*> closed_links_;
  std::vector<char> buffer_;
  std::thread thread_;
};

}  // namespace waybill::transports
