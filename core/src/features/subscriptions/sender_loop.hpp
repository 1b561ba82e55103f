#pragma once
// One thread serves all webhooks, however many of them are slow or hang.

#include <atomic>
#include <condition_variable>
#include <mutex>

#include "engine/relay/lane.hpp"

namespace waybill::subscribed {

/// A transport that opens a subscription's destination at its first use. That happens on the delivering thread, so a
/// destination that opens slowly or not at all does not hold up the relay's own thread. Thread-compatible, except that
/// any thread may call shares_thread().
class LazyTransport final : public ITransport {
 public:
  /// With `may_share`, the SenderLoop serves this transport until its sender turns out to need a thread of its own.
  LazyTransport(std::function<std::unique_ptr<ITransport>()> open, bool may_share)
      : open_(std::move(open)), shares_thread_(may_share) {}

  /// Throws what opening throws.
  void open_now() { transport_ = open_(); }
  /// Opens the destination and attaches its sender to the shared poller. Returns whether delivering will not block.
  /// That is also true if the destination can't be opened, since delivering then only reports the error.
  [[nodiscard]] bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready);
  [[nodiscard]] bool shares_thread() const noexcept { return shares_thread_; }

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override;
  ISender* window_sender() override;

 private:
  void try_to_open();

  std::function<std::unique_ptr<ITransport>()> open_;
  std::unique_ptr<ITransport> transport_;
  /// The error from opening. The next deliver() throws it instead of trying again.
  std::optional<std::string> open_error_;
  std::atomic<bool> shares_thread_;
  bool has_poller_{false};
};

/// The lane must be a subscription's.
[[nodiscard]] inline LazyTransport& transport_of(const Lane& lane) {
  return static_cast<LazyTransport&>(*lane.route().transport);
}

/// An event loop that delivers for all subscriptions whose senders never block. Thread-safe.
///
/// With a thread for each webhook, threads and memory would grow with the number of slow receivers. Here one poller
/// waits for the answers of all. A subscription's lane gets a turn when its sender is ready or its rate limit
/// lets an event begin, so one that only waits costs next to nothing. The loop has no thread of its own: add() tells
/// the caller when to call run().
class SenderLoop {
 public:
  using LanePtr = std::shared_ptr<Lane>;

  /// Adds a lane that has events to deliver. Returns true if the loop is not running, so that the caller must
  /// have a thread call run().
  [[nodiscard]] bool add(LanePtr lane);
  /// Returns when no window has anything under way or waiting.
  void run();
  /// Returns the lanes whose senders have turned out to block. The caller must deliver for them.
  [[nodiscard]] std::vector<LanePtr> take_blocking_lanes();

 private:
  struct LoopState;

  [[nodiscard]] bool take_pending_lanes(LoopState& running);
  void advance_lane(LoopState& running, const Lane* key);
  void note_ready(const Lane* key);

  std::mutex mutex_;
  std::condition_variable lane_added_;
  bool is_running_{false};
  std::vector<LanePtr> added_lanes_;
  /// These lanes may have been destroyed, so the pointers serve only as keys.
  std::vector<const Lane*> ready_lanes_;
  std::vector<LanePtr> blocking_lanes_;
  /// The senders own the poller, so its connections are closed with the last sender.
  std::weak_ptr<IPoller> poller_;
};

}  // namespace waybill::subscribed
