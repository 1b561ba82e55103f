#pragma once
// The XPUB socket: sends batches and heartbeats, watches subscriptions.

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>

#include "zmq/listener.hpp"
#include "zmq/publication.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {

/// One event, ready to be sent.
struct Outgoing {
  std::string topic;
  std::int64_t sequence{0};
  zmq::message_t attributes;
  zmq::message_t payload;
};

/// The socket is used by publish(), in the caller's thread, and by a thread for heartbeats and subscriptions: one at a
/// time. (A hand-over of each batch to that thread cost as much as all the rest of sending it.) publish() is for one
/// thread at a time.
class Publisher {
 public:
  /// `head` is where publication begins; `replay` and `start` are announced in heartbeats. Throws ConfigError.
  Publisher(Premises& premises, const ZmqPubOptions& options, Head head, std::string replay,
            std::optional<Position> start);
  ~Publisher();
  Publisher(const Publisher&) = delete;
  Publisher& operator=(const Publisher&) = delete;

  /// Before the frames of a batch are made. Waits only for the subscribers of a new publisher to connect, and above
  /// high_water_bytes, two seconds at most.
  void make_room();
  /// The text as a frame of an Outgoing.
  [[nodiscard]] zmq::message_t frame(std::string_view text) const { return unsent_.frame(text); }
  /// Returns once all is with ZeroMQ, which never waits for a subscriber. `head` is where publication stands then.
  void publish(std::vector<Outgoing> batch, const Head& head);
  [[nodiscard]] const std::string& endpoint() const { return listener_.endpoint(); }

 private:
  using SteadyClock = std::chrono::steady_clock;

  /// What a connection has sent so far.
  struct Load {
    int frames{0};
    std::size_t bytes{0};
  };

  void run();
  /// False when too many bytes still wait after a second.
  bool await_room() const;
  void cut_off_laggards();
  void note_topic(const Outgoing& one);
  [[nodiscard]] Duration until_beat();
  void send_heartbeat(bool is_last = false);
  /// All that are there, or as many as are read at once: then true.
  bool read_subscriptions();
  [[nodiscard]] bool is_flood(int connection, std::size_t bytes);
  void cut_off(int connection);
  /// Their descriptors may be others' by now.
  void forget_old_connections();

  Premises& premises_;
  std::string replay_;
  std::optional<Position> start_;
  Duration heartbeat_;
  SteadyClock::time_point connected_by_;  ///< Subscribers that were waiting for this publisher have connected by then.
  UnsentBytes unsent_;
  Listener listener_;

  Bell bell_;
  std::mutex mutex_;   ///< guards the socket and what follows
  Head head_;          ///< of what was sent
  std::string epoch_;  ///< of the last beat
  std::int64_t beat_{0};
  std::map<std::string, std::int64_t> recent_topics_;
  bool more_topics_{false};
  bool newcomer_{false};  ///< somebody waits for the first heartbeat
  SteadyClock::time_point next_beat_{};
  std::unordered_map<int, Load> loads_;  ///< by the connection's descriptor
  std::atomic<bool> overfull_{false};
  std::atomic<bool> stop_{false};
  std::thread thread_;
};

}  // namespace waybill::transports
