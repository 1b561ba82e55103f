#pragma once
// One thread serves all webhooks, however many of them are slow or hang.

#include <atomic>
#include <condition_variable>
#include <mutex>

#include "relay/dispatcher.hpp"

namespace waybill::subscribed {

/// Opens a subscription's destination on the delivering thread, so that one which opens slowly or not at all holds up
/// no step. Thread-compatible, but for shares_thread().
class TransportOnDemand final : public ITransport {
 public:
  /// With `may_share`, it is given to the SenderLoop until its sender turns out to need a thread of its own.
  TransportOnDemand(std::function<std::unique_ptr<ITransport>()> open, bool may_share)
      : open_(std::move(open)), shares_thread_(may_share) {}

  /// Throws what opening throws.
  void open_now() { transport_ = open_(); }
  /// Returns whether its next turn will not block. That is also so if it can't be opened, since the turn only says why.
  [[nodiscard]] bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready);
  [[nodiscard]] bool shares_thread() const noexcept { return shares_thread_; }

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override;
  ISender* window_sender() override;

 private:
  void try_to_open();

  std::function<std::unique_ptr<ITransport>()> open_;
  std::unique_ptr<ITransport> transport_;
  std::optional<std::string> failure_;  ///< The next deliver() reports it, and does not try again.
  std::atomic<bool> shares_thread_;
  bool has_poller_{false};
};

/// The dispatcher must be a subscription's.
[[nodiscard]] inline TransportOnDemand& transport_of(const Dispatcher& dispatcher) {
  return static_cast<TransportOnDemand&>(*dispatcher.routes().front().transport);
}

/// Gives turns to the windows whose senders never block, and waits for all their answers with one poller. A window gets
/// a turn when its sender is ready or its rate lets an event begin, so one that only waits costs next to nothing.
/// Thread-safe.
class SenderLoop {
 public:
  using Member = std::shared_ptr<Dispatcher>;

  /// Takes a dispatcher whose window needs somebody to deliver. Returns true if somebody must now call run().
  [[nodiscard]] bool add(Member dispatcher);
  /// Returns when no window has anything under way or waiting.
  void run();
  /// Returns the dispatchers whose senders have turned out to block. The caller must deliver for them.
  [[nodiscard]] std::vector<Member> take_blocking();

 private:
  struct Running;

  [[nodiscard]] bool fetch_news(Running& running);
  void take_turn(Running& running, const Dispatcher* key);
  void note_ready(const Dispatcher* key);

  std::mutex mutex_;
  std::condition_variable was_added_;
  bool is_running_{false};
  std::vector<Member> added_;
  std::vector<const Dispatcher*> ready_;  ///< They may be gone, so they are only looked up.
  std::vector<Member> blocking_;
  /// The senders own it, so its connections are closed with the last of them.
  std::weak_ptr<IPoller> poller_;
};

}  // namespace waybill::subscribed
