#pragma once
// The thread that owns the ROUTER socket of zmq+ack: sends to named subscribers until they have acknowledged.

#include <atomic>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "zmq/listener.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {

/// One event for the subscribers; its sequence follows that of the one before.
struct AckItem {
  std::string topic;
  std::string attributes;
  std::string payload;
};

/// What has become of the items since the last look.
struct AckNews {
  std::vector<std::int64_t> delivered;  ///< the sequences that all who must have acknowledged
  bool is_stuck{false};                 ///< somebody who must is away, or keeps failing at one item
  /// When the first open item last was delivered, or a subscriber got further with items that were given up, which it
  /// has to work through before the open ones.
  std::chrono::steady_clock::time_point progress_at{};
  /// Says who is away, or is empty if all who must acknowledge are there. It is read together with `is_stuck`, since a
  /// subscriber that connects a moment later must not be blamed for items that it never had.
  std::string away{};
  std::chrono::steady_clock::time_point uploaded_at{};  ///< When items were last seen to move over a slow link.
};

/// Its methods are for one thread at a time, but for wake(); all else happens in a thread of its own.
class AckServer {
 public:
  /// Throws ConfigError.
  AckServer(Premises& premises, const ZmqAckOptions& options);
  ~AckServer();
  AckServer(const AckServer&) = delete;
  AckServer& operator=(const AckServer&) = delete;

  /// Sends the items behind those that are open. Sequences count from 1, over all calls.
  void add(std::vector<AckItem> items);
  /// Waits up to `wait` for an item to be delivered, for the open ones to be stuck, or for wake().
  [[nodiscard]] AckNews await(Duration wait);
  void wake();
  /// Forgets all items, also those that were delivered since the last await(). Returns the names of the subscribers
  /// that have not acknowledged everything.
  std::string give_up();
  [[nodiscard]] const std::string& endpoint() const { return listener_.endpoint(); }
  [[nodiscard]] const std::string& epoch() const { return epoch_; }

 private:
  using SteadyClock = std::chrono::steady_clock;
  enum class State : char { unsent, sent, acknowledged };

  struct Peer {
    std::string identity;
    /// The last identities before it, the newest first. Their acknowledgements may still be on their way.
    std::deque<std::string> former;
    int connection{-1};  ///< its descriptor
    SteadyClock::time_point heard{};
    SteadyClock::time_point moved_at{};   ///< since then it has owed its first open item
    std::deque<State> states{};           ///< of the items
    std::int64_t next{0};                 ///< the first sequence that was not acknowledged when it last came back,
    int returns{0};                       ///< … so many times without getting past it
    std::int64_t acknowledged{0};         ///< the highest sequence
    std::optional<UnsentBytes> unsent{};  ///< of its connection
  };

  void run();
  void read_messages();
  void on_hello(const std::string& identity, int connection, const std::string& name);
  void on_end(int connection);
  static void lose(Peer& peer);
  void on_ack(const std::string& identity, const AckMessage& ack);
  void refuse(const std::string& identity, const char* counted, std::string_view message);
  void answer(const std::string& identity, std::string_view kind, const std::string& text);
  void watch_upload();
  void send_open(Peer& peer);
  [[nodiscard]] bool send_item(Peer& peer, const AckItem& item);
  void note_deliveries();
  void drop_first(std::size_t count);
  /// Returns the sequence of the first item that it has not acknowledged.
  [[nodiscard]] std::int64_t first_open(const Peer& peer) const;
  [[nodiscard]] bool counts(const std::string& name) const;
  [[nodiscard]] bool is_there(const Peer& peer) const;
  /// How many must acknowledge an event.
  [[nodiscard]] std::size_t needed() const { return required_.empty() ? quorum_ : required_.size(); }
  [[nodiscard]] bool is_delivered(std::size_t index) const;
  [[nodiscard]] std::string who_is_away() const;
  [[nodiscard]] bool is_stuck() const;

  Premises& premises_;
  std::vector<std::string> required_;
  std::size_t quorum_;
  Duration resend_;
  UnsentByPeer unsent_;
  std::string epoch_{new_epoch()};
  Listener listener_;

  Bell bell_;
  std::mutex mutex_;  ///< guards what follows
  std::condition_variable changed_;
  std::map<std::string, Peer> peers_;         ///< by name
  std::deque<std::optional<AckItem>> items_;  ///< from the first that is open; nullopt: delivered
  std::int64_t first_sequence_{1};
  SteadyClock::time_point busy_since_{};
  AckNews news_;
  detail::SilenceTimer upload_;
  bool has_resent_{false};  ///< since the first open item became the first
  bool woken_{false};
  std::atomic<bool> stop_{false};
  std::thread thread_;
};

}  // namespace waybill::transports
