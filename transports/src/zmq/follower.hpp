#pragma once
// Gives the subscribers of a relay that stands by the events that the leading relay has published.

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <thread>

#include "core/internal/transport_store.hpp"
#include "waybill/transports/zmq.hpp"

namespace waybill::transports {

/// Of several relays with one zmq+pub route, only one takes its events, so positions rise in one order. Each of the
/// others reads them from the store in that order, as a replay does, and publishes them again under the same positions.
/// So a subscriber gets all events from any of them.
///
/// It has a thread of its own, which publishes only while it holds the lock that lead() returns.
class Follower {
 public:
  /// Gets events that are delivered already, and whether others before them have been purged unseen.
  using Republish = std::function<void(std::span<const Event>, bool)>;

  /// Events up to `start` are older than this relay.
  Follower(const ZmqPubOptions& options, detail::TransportStore store, Position start, Republish republish);
  ~Follower();
  Follower(const Follower&) = delete;
  Follower& operator=(const Follower&) = delete;

  /// Call it before publishing events of this relay's own, and keep the lock meanwhile. What the last leader has
  /// published is republished first. The result holds no lock if this relay must not publish now. Throws
  /// TransportError.
  [[nodiscard]] std::unique_lock<std::mutex> lead();
  /// Call it with that lock.
  void note_published(const Position& position) {
    wanted_.after = position;
    has_published_ = true;
  }

 private:
  using SteadyClock = std::chrono::steady_clock;

  void run();
  /// Finds out who leads, and republishes one page if that was another relay. Returns whether more is ready.
  bool look();

  detail::TransportStore relay_;
  Republish republish_;
  LogSink log_;

  std::mutex mutex_;  ///< It guards what follows.
  std::condition_variable stopping_;
  std::unique_ptr<IEventRepository> store_;
  PublishedRequest wanted_;
  /// Another relay leads, or its events are not all republished yet. One may have ended just before the first look.
  bool is_following_{true};
  /// A relay on a file holds its routes by a lock until it ends, so a leader there need not look any more.
  bool is_on_file_{false};
  bool leads_for_good_{false};
  Timestamp led_until_{};  ///< No other relay has taken an event after that.
  bool has_published_{false};
  bool has_missed_events_{false};
  SteadyClock::time_point looked_at_{};
  bool is_stopped_{false};
  std::thread thread_;
};

}  // namespace waybill::transports
