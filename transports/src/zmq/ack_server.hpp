#pragma once
// The thread that owns the ROUTER socket of zmq+ack: sends to named subscribers until they have acknowledged.

#include <atomic>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "zmq/listener.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {

/// One event of a batch; its sequence follows that of the one before.
struct AckItem {
  std::string topic;
  std::string attributes;
  std::string payload;
};

/// What became of a batch.
struct AckResult {
  std::vector<bool> delivered;  ///< by item: acknowledged by all that must
  std::string away;             ///< why nothing more could come; empty: they are there, and did not acknowledge
  std::string missing;          ///< who has not acknowledged everything
  /// Acknowledgements still came in the second half of the batch's time, or the relay has interrupted it.
  bool lacked_time{false};
};

/// deliver() is for one thread at a time; all else happens in a thread of its own.
class AckServer {
 public:
  /// Throws ConfigError.
  AckServer(Premises& premises, const ZmqAckOptions& options);
  ~AckServer();
  AckServer(const AckServer&) = delete;
  AckServer& operator=(const AckServer&) = delete;

  /// Waits until all items are acknowledged, somebody who must is away, or the budget is used up.
  [[nodiscard]] AckResult deliver(std::vector<AckItem> items, std::int64_t first_sequence, Duration budget);
  [[nodiscard]] const std::string& endpoint() const { return listener_.endpoint(); }
  [[nodiscard]] const std::string& epoch() const { return epoch_; }

 private:
  using SteadyClock = std::chrono::steady_clock;
  enum class State : char { unsent, sent, acknowledged };

  struct Peer {
    std::string identity;
    std::string former;  ///< the identity before: an acknowledgement of its may still be on its way
    int connection{-1};  ///< its descriptor
    SteadyClock::time_point heard{};
    SteadyClock::time_point moved_at{};   ///< the last item that was sent or acknowledged
    std::vector<State> states{};          ///< of the batch
    std::size_t next{0};                  ///< the first item that was not acknowledged when it last came back,
    int returns{0};                       ///< … so many times without getting past it
    std::int64_t acknowledged{0};         ///< the highest sequence
    std::optional<UnsentBytes> unsent{};  ///< of its connection
  };
  struct Batch {
    std::vector<AckItem> items;
    std::int64_t first_sequence{0};
    SteadyClock::time_point started{};
    /// When a subscriber last got further with earlier batches, which it has to work through before this one.
    SteadyClock::time_point caught_up_at{};
  };

  void run();
  void read_messages();
  void on_hello(const std::string& identity, int connection, const std::string& name);
  void on_end(int connection);
  static void lose(Peer& peer);
  void on_ack(const std::string& identity, const AckMessage& ack);
  void refuse(const std::string& identity, const char* counted, std::string_view message);
  void answer(const std::string& identity, std::string_view kind, const std::string& text);
  void send_batch(const std::string& name, Peer& peer);
  [[nodiscard]] bool send_item(Peer& peer, std::size_t index);
  [[nodiscard]] bool counts(const std::string& name) const;
  [[nodiscard]] bool is_there(const Peer& peer) const;
  /// How many must acknowledge an event.
  [[nodiscard]] std::size_t needed() const { return required_.empty() ? quorum_ : required_.size(); }
  [[nodiscard]] bool is_delivered(std::size_t index) const;
  [[nodiscard]] std::string who_is_away() const;
  [[nodiscard]] bool is_over() const;

  Premises& premises_;
  std::vector<std::string> required_;
  std::size_t quorum_;
  Duration resend_;
  UnsentByPeer unsent_;
  std::string epoch_{new_epoch()};
  Listener listener_;

  Bell bell_;
  std::mutex mutex_;  ///< guards what follows
  std::condition_variable over_;
  std::map<std::string, Peer> peers_;  ///< by name
  std::optional<Batch> batch_;
  std::atomic<bool> stop_{false};
  std::thread thread_;
};

}  // namespace waybill::transports
