#pragma once
// One route's window, with its transport on one side and the sizes of its claims on the other.

#include "relay/batch_sender.hpp"
#include "relay/stop_request.hpp"

namespace waybill {

/// Thread-confined, but one other thread at a time may call deliver().
class RouteWindow {
 public:
  struct Setting {
    const RelayOptions& options;
    const StopRequest& stop;
    const LogSink& log;
    std::function<Duration()> stopwatch;
    bool uses_sender;  ///< Otherwise the transport gets whole batches, even if it has a sender.
  };
  struct Room {
    std::size_t events{0};
    std::size_t bytes{0};
  };

  /// The route, and what the setting refers to, must outlive it.
  RouteWindow(Route& route, Setting setting);

  /// Asks the transport for its sender. deliver() does that too, for a transport that is opened on its thread.
  void find_sender();
  [[nodiscard]] Window& window() noexcept { return window_; }
  /// Returns what the next claim may take.
  [[nodiscard]] Room room();
  /// Returns how many deliveries its events may have under way at once.
  [[nodiscard]] std::size_t slots_needed(const WindowLoad& load) const noexcept {
    return has_own_sender() ? std::min(load.open(), slots_) : load.open();
  }
  /// Asks the gate for up to `most` events.
  [[nodiscard]] Gate::Pass admit(std::size_t most, Timestamp now);
  /// Call it after each step: with false if its claim has shown that the store has nothing more for now.
  void expect_more(bool is_expected);
  /// `left` is the rest of the relay's budget since the claim. Returns whether somebody must now call deliver().
  [[nodiscard]] bool add(std::vector<Event> events, Gate::Pass pass, Timestamp now, Duration left);
  /// Returns whether a suspect may begin now. If not, the window takes nothing until its deliveries have ended or have
  /// proved to be slow.
  [[nodiscard]] bool clear_for_suspect();

  /// Gives back what must not wait any longer. Returns true if events have now been under way for kLongestWait, or
  /// the work has become slow.
  [[nodiscard]] bool tend();
  [[nodiscard]] bool has_due_outcomes();
  /// Returns when the window needs the next step, on its stopwatch.
  [[nodiscard]] std::optional<Duration> next_step();

  /// Takes one turn of the transport.
  [[nodiscard]] Window::Turn deliver(Duration wait);

 private:
  /// Works them out anew, and gives them to the window too.
  [[nodiscard]] WindowLimits limits(const WindowLoad& load);
  [[nodiscard]] std::optional<Duration> time_to_free_followers(const WindowLoad& load);
  void report_hanging(const WindowLoad& load, Duration now);
  [[nodiscard]] bool has_own_sender() const noexcept { return sender_ != &batches_; }
  /// Returns from when the work is slow because no slot has become free.
  [[nodiscard]] std::optional<Duration> time_of_standstill(const WindowLoad& load) const;

  Route& route_;
  Setting setting_;
  Throttle throttle_;
  Window window_;
  BatchSender batches_;
  std::atomic<ISender*> sender_{&batches_};
  // These three are set before `sender_`, and read after it.
  std::size_t slots_{1};
  EndpointFields shared_by_;
  bool overlaps_claims_{false};
  bool expects_more_{true};
  bool is_slow_{false};
  Duration active_at_{0};
  Timestamp store_zero_{};  ///< The store's time when the stopwatch showed 0.
  std::shared_ptr<const PausedEndpoint> hanging_;
  std::optional<Duration> gave_back_at_;
  std::optional<Duration> followers_freed_for_;  ///< WindowLoad::last_begin when they were last given back.
  std::optional<Duration> quiet_until_;          ///< A suspect waits for the deliveries under way until then.
};

}  // namespace waybill
