#pragma once
// The thread that answers subscribers who missed something, out of the store.

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "zmq/epoch_log.hpp"
#include "zmq/listener.hpp"
#include "zmq/publication.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {

/// Where the store's order of publication stood when a publisher began.
struct StartingPoint {
  Position next;  ///< It is behind all that the store has published, and before all that it will take from now on.
  /// It is behind all that is recorded as published, and before what another relay has taken and not recorded yet.
  Position recorded;
};

/// Has its own connection to the store and its own socket, so that it never holds up what is published. Answers come in
/// pages, one client after the other, each as far as its credit reaches.
class ReplayServer {
 public:
  /// Throws ConfigError.
  ReplayServer(Premises& premises, const ZmqPubOptions& options, const Publication& publication);
  ~ReplayServer();
  ReplayServer(const ReplayServer&) = delete;
  ReplayServer& operator=(const ReplayServer&) = delete;
  [[nodiscard]] const std::string& endpoint() const { return listener_->endpoint(); }
  /// Returns nullopt if the store was away.
  [[nodiscard]] const std::optional<StartingPoint>& start() const { return start_; }
  /// Before an epoch's first event is published. For the thread that publishes.
  void begin_epoch(const std::string& epoch, const Position& first) { epochs_.begin(epoch, first); }

 private:
  using SteadyClock = std::chrono::steady_clock;

  /// One request that is not answered to its end.
  struct Session {
    std::string request{};
    PublishedRequest wanted{};
    std::string epoch{};  ///< of the publisher when the request came
    std::int64_t credit{0};
    std::size_t rows{32};  ///< of the next page: as many as are not too large together
    bool started{false};
    bool skipping{false};  ///< the last page had nothing for it
    UnsentBytes unsent;
    SteadyClock::time_point heard{};
    SteadyClock::time_point rest_until{};
  };

  void run();
  /// True: another look at once.
  bool serve_all();
  void open_store();
  void read_requests();
  void take(const std::string& peer, std::string_view text);
  void begin(const std::string& peer, ReplayRequest request);
  /// True when there is nothing left to do for it.
  [[nodiscard]] bool serve(const std::string& peer, Session& session);
  [[nodiscard]] bool serve_page(const std::string& peer, Session& session, const Head& head);
  [[nodiscard]] bool is_recorded(const Position& position);
  [[nodiscard]] Sent send_start(const std::string& peer, Session& session, const PublishedPage& page);
  [[nodiscard]] Sent send_event(const std::string& peer, Session& session, const Event& event);
  [[nodiscard]] Sent send_texts(const std::string& peer, std::initializer_list<std::string_view> texts);
  void send_error(const std::string& peer, std::string_view request, std::string_view message);

  const Publication& publication_;
  Refusals& refusals_;
  RouteFilter routes_;
  UnsentByPeer unsent_;
  std::function<std::unique_ptr<IEventRepository>()> open_store_;
  std::unique_ptr<IEventRepository> store_;
  EpochLog epochs_;
  std::optional<StartingPoint> start_;
  std::optional<Listener> listener_;
  std::map<std::string, Session> sessions_;  ///< by peer: one each
  Bell bell_;
  std::atomic<bool> stop_{false};
  std::thread thread_;
};

/// Throws ConfigError when there is no store, or its table can't be replayed from. The first look may make an index.
void require_replayable(const ZmqPubOptions& options);

}  // namespace waybill::transports
