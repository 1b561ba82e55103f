#pragma once
// The interface for concurrent delivery. The relay keeps its claimed events in a sliding window (IWindow). A sender
// (ISender) takes an event from it whenever it has a free slot, and reports each outcome as soon as it is known. So,
// unlike with a batch, one slow event does not hold up the rest. See docs/contributing/architecture.md.

#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "waybill/transport.hpp"

namespace waybill {

/// An event that is in flight. This object and its event stay valid until IWindow::end() or put_back().
struct BegunEvent {
  const Event* event{nullptr};
  Duration budget{0};  ///< The time allowed for the delivery, counted from its beginning.
};

/// Hands a sender the events that may begin, and takes their outcomes. It keeps the order of each aggregate.
class IWindow {
 public:
  virtual ~IWindow() = default;

  /// Returns the earliest event of an aggregate that has nothing under way, or nullptr if none may begin now.
  [[nodiscard]] virtual BegunEvent* begin_next() = 0;
  /// Begins the event that follows `last` in its aggregate while `last` is still in flight, or returns nullptr. `last`
  /// must be the aggregate's latest event in flight. Only a sender that keeps the order itself may pipeline events in
  /// this way: no event may arrive unless those before it have.
  [[nodiscard]] virtual BegunEvent* begin_follower(BegunEvent& last) = 0;
  /// Reports the outcome of a delivery. `unavailable` may also release the waiting events of its endpoint, or of the
  /// whole destination. `not_attempted` releases this event to the store, where it is due after Outcome::retry_after.
  virtual void end(BegunEvent& delivery, Outcome outcome) = 0;
  /// The event waits for another turn, as if it had not begun.
  virtual void put_back(BegunEvent& delivery) = 0;
};

/// Waits for the answers of many senders at once, so that one thread can serve them all. Thread-compatible, except for
/// wake().
class IPoller {
 public:
  virtual ~IPoller() = default;

  /// Makes progress on the deliveries of all its senders, and waits up to `wait` for one to end. It may return sooner.
  virtual void poll(Duration wait) = 0;
  /// Ends the wait of a running or the next poll(). Thread-safe.
  virtual void wake() noexcept = 0;
};

/// Delivers the events of one window. Thread-compatible, except for wake().
class ISender {
 public:
  virtual ~ISender() = default;

  /// Returns how many deliveries its destination works on at once. It may begin more events than that, to hand them
  /// over together. The number never changes.
  [[nodiscard]] virtual std::size_t slots() const = 0;
  /// Begins events for its free slots, waits up to `wait` for one to end, and ends those whose outcome it knows. It may
  /// return sooner, and later only while it is in a call that blocks. While deliveries are under way, it is called
  /// again and again with the same window. At is_delivery_interrupted() it ends them all.
  virtual void advance(IWindow& window, Duration wait) = 0;
  /// Shortens the wait of a running or the next advance(), because the window has new events. Thread-safe. Any method
  /// of the window may call it, so a sender must not call the window while it holds a lock that wake() takes.
  virtual void wake() noexcept {}
  /// Forgets all that is under way, without ending it. It is called after advance() has thrown.
  virtual void abandon() noexcept {}
  /// Returns the fields of an event that choose its endpoint (endpoint.hpp), if several endpoints share the slots. A
  /// slow endpoint then gets half of the slots at most, so that it can't hold up the others.
  [[nodiscard]] virtual EndpointFields shared_by() const { return {}; }
  /// Returns whether events of one aggregate may be in flight together if they come from different claims. It has an
  /// effect only if the relay keeps no order. Within one claim, they always wait for each other.
  [[nodiscard]] virtual bool overlaps_claims() const { return false; }
  /// Returns the time after which the sender gives a delivery up, or 0. The relay lowers its concurrency when
  /// deliveries queue up at the destination for half of that time, and it begins with few of them. With 0
  /// it does neither.
  [[nodiscard]] virtual Duration timeout() const { return Duration{0}; }
  /// Asks the sender, before its first advance(), to leave all waiting to `poller`, which it creates if that is empty.
  /// If it returns true, advance() never blocks, and is called on the thread that polls. The sender then calls
  /// `on_ready` when it needs an advance(): because a delivery has ended, or in wake().
  [[nodiscard]] virtual bool share_poller(std::shared_ptr<IPoller>& /*poller*/,
                                          const std::function<void()>& /*on_ready*/) {
    return false;
  }
};

/// Implements ITransport::deliver() with a sender. `budget` is the time for the whole batch, and `timeout` the time for
/// one delivery. If the budget has room for a whole timeout, no delivery begins once less than that is left.
[[nodiscard]] std::vector<Outcome> deliver_batch(ISender& sender, std::span<const Event> events, Duration budget,
                                                 Duration timeout);

/// The base of a sender that watches or changes what passes between a window and another sender.
class ForwardingSender : public ISender, protected IWindow {
 public:
  [[nodiscard]] std::size_t slots() const override { return inner_.slots(); }
  void advance(IWindow& window, Duration wait) override {
    window_ = &window;
    inner_.advance(*this, wait);
  }
  void wake() noexcept override { inner_.wake(); }
  void abandon() noexcept override { inner_.abandon(); }
  [[nodiscard]] EndpointFields shared_by() const override { return inner_.shared_by(); }
  [[nodiscard]] bool overlaps_claims() const override { return inner_.overlaps_claims(); }
  [[nodiscard]] Duration timeout() const override { return inner_.timeout(); }
  [[nodiscard]] bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) override {
    return inner_.share_poller(poller, on_ready);
  }

 protected:
  /// The other sender must outlive it.
  explicit ForwardingSender(ISender& inner) : inner_(inner) {}

  BegunEvent* begin_next() override { return window_->begin_next(); }
  BegunEvent* begin_follower(BegunEvent& last) override { return window_->begin_follower(last); }
  void end(BegunEvent& delivery, Outcome outcome) override { window_->end(delivery, std::move(outcome)); }
  void put_back(BegunEvent& delivery) override { window_->put_back(delivery); }

 private:
  ISender& inner_;
  IWindow* window_{nullptr};
};

}  // namespace waybill
