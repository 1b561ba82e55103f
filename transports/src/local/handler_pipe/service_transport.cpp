// The transport that delivers events to handlers in another process, the "service" that started this relay.
// docs/contributing/handlers.md describes the protocol.
//
// Events travel in "calls". A call is one message with several events, which the service handles in order; SentCall
// follows it until it ends. The events come from the relay's window (IWindow), which holds the claimed events and hands
// them out in the order of each aggregate. OpenCalls (`service_.calls`) is shared by all workers. It records the
// service's answers, and limits how many calls run at once. A call that the relay has stopped waiting for is
// "abandoned", and keeps its slot until the service ends it.

#include "local/handler_pipe/service_transport.hpp"

#include <algorithm>
#include <list>
#include <utility>

#include "core/internal/error_marks.hpp"
#include "core/internal/quoting.hpp"
#include "local/handler_pipe/call_message.hpp"
#include "local/handler_pipe/sent_call.hpp"
#include "waybill/sender.hpp"

namespace waybill::transports {
namespace {

constexpr std::size_t kMaxEventsPerCall = 256;
constexpr std::size_t kCallSizeThresholdBytes = 128U << 10U;

/// Groups events into calls, and sends those to the service. Each slot of the window holds one call.
///
/// One message for each event would be slow for quick handlers, and large calls would make events wait behind a slow
/// one. So the size adapts: it doubles while calls end within kCallTimeSlice, and otherwise falls to what the last call
/// handled.
class ServiceTransport final : public ITransport, private ISender {
 public:
  explicit ServiceTransport(LinkedService service) : service_(service) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, service_.handlers.timeout);
  }
  ISender* window_sender() override { return this; }

 private:
  using Clock = SentCall::Clock;

  /// A call that has reserved a slot, and is being filled with events.
  struct UnsentCall {
    OpenCalls::Id id;
    std::deque<BegunEvent*> deliveries{};
    CallMessage message{};
  };

  [[nodiscard]] std::size_t slots() const override { return service_.handlers.concurrency; }
  /// Jobs often have no aggregate of their own, and must still use all handlers.
  [[nodiscard]] bool overlaps_claims() const override { return true; }
  void wake() noexcept override { service_.calls.wake(); }

  void advance(IWindow& window, Duration wait) override {
    // The version counts the changes of OpenCalls. It is read first, so that an answer which arrives before the wait
    // begins still ends that wait.
    const std::uint64_t seen = service_.calls.change_count();
    const bool has_ended_some = process_answers(window);
    const bool waits_for_room = begin_calls(window);
    if (!has_ended_some && (waits_for_room || !sent_calls_.empty())) await_and_process_answers(window, seen, wait);
    while (!sent_calls_.empty() && is_delivery_interrupted()) {
      const std::uint64_t latest = service_.calls.change_count();
      if (!process_answers(window)) await_and_process_answers(window, latest, kInterruptLook);
    }
  }

  void abandon() noexcept override {
    for (const UnsentCall& draft : unsent_calls_) service_.calls.close(draft.id);
    for (SentCall& call : sent_calls_) call.abandon();
    unsent_calls_.clear();
    sent_calls_.clear();
  }

  void await_and_process_answers(IWindow& window, std::uint64_t seen, Duration wait) {
    const Clock::time_point now = Clock::now();
    wait = std::min<Duration>(wait, kInterruptLook);
    for (const SentCall& call : sent_calls_)
      wait = std::min(wait, std::chrono::ceil<Duration>(call.next_action_time() - now));
    service_.calls.await_change(seen, wait);
    process_answers(window);
  }

  /// Returns whether an event has succeeded or a call is over.
  bool process_answers(IWindow& window) {
    const Clock::time_point now = Clock::now();
    bool has_ended_some = false;
    for (auto call = sent_calls_.begin(); call != sent_calls_.end();) {
      const std::size_t before = call->handled_count();
      const bool is_over = call->process_answers(window, now);
      has_ended_some = has_ended_some || is_over || call->handled_count() > before;
      if (is_over) adapt_call_size(call->handled_count(), now - call->started_at() < kCallTimeSlice);
      call = is_over ? sent_calls_.erase(call) : std::next(call);
    }
    return has_ended_some;
  }

  void adapt_call_size(std::size_t handled, bool was_quick) {
    events_per_call_ =
        std::clamp<std::size_t>(was_quick ? std::max(events_per_call_, 2 * handled) : handled, 1, kMaxEventsPerCall);
  }

  /// Opens a call for each free slot, fills the calls with ready events, and sends them. Returns whether an event is
  /// ready, and waits only because abandoned calls or other workers have the slots.
  bool begin_calls(IWindow& window) {
    if (const std::string outage = service_.calls.outage_reason(); !outage.empty()) {
      end_all_as_unavailable(window, outage);
      return false;
    }
    const bool waits_for_room = open_unsent_calls(window);
    // Events are dealt out in turn, since they may be slower than the last ones were.
    for (bool has_grown = true; has_grown;) {
      has_grown = false;
      for (UnsentCall& draft : unsent_calls_) has_grown = try_add_event(draft, window) || has_grown;
    }
    for (; !unsent_calls_.empty(); unsent_calls_.pop_front()) {
      UnsentCall& draft = unsent_calls_.front();
      const std::string text = draft.message.text(draft.id);
      sent_calls_.emplace_back(service_, draft.id, std::move(draft.deliveries));
      service_.pipes.write(text);
    }
    return waits_for_room;
  }

  /// Gives each free slot its first event. Returns as begin_calls().
  bool open_unsent_calls(IWindow& window) {
    while (sent_calls_.size() + unsent_calls_.size() < slots()) {
      UnsentCall draft{};
      if (!add_next_ready_event(draft, window)) return false;
      const std::optional<OpenCalls::Id> id = service_.calls.open();
      if (!id) {
        window.put_back(*draft.deliveries.front());
        return true;
      }
      draft.id = *id;
      unsent_calls_.push_back(std::move(draft));
    }
    return false;
  }

  /// Adds one more event to the draft: if possible the "follower", which is the next event of the same aggregate as the
  /// draft's last one, and otherwise any that is ready. Returns whether it has added one.
  bool try_add_event(UnsentCall& draft, IWindow& window) {
    if (draft.deliveries.size() >= events_per_call_ || draft.message.size() >= kCallSizeThresholdBytes) return false;
    if (BegunEvent* follower = window.begin_follower(*draft.deliveries.back())) {
      if (!add_event_or_get_outcome(*follower, draft)) return true;
      window.put_back(*follower);  // It gets its outcome only when its own turn has come.
    }
    return add_next_ready_event(draft, window);
  }

  /// Adds the next ready event that needs a handler, and ends those before it that need none. Returns false if the
  /// window has no such event.
  bool add_next_ready_event(UnsentCall& draft, IWindow& window) {
    while (BegunEvent* next = window.begin_next()) {
      std::optional<Outcome> outcome = add_event_or_get_outcome(*next, draft);
      if (!outcome) return true;
      service_.calls.forget_late_outcome(*next->event);
      window.end(*next, std::move(*outcome));
    }
    return false;
  }

  /// Adds the event to the draft and returns nullopt. If the event is not to be given to a handler, it returns the
  /// event's outcome instead: its type has no handler, an abandoned call has or had it, or it can't be encoded.
  std::optional<Outcome> add_event_or_get_outcome(BegunEvent& delivery, UnsentCall& draft) const {
    const Event& event = *delivery.event;
    const std::set<std::string>& types = service_.handlers.types;
    // The relay asks the store only for types that have a handler, but a store may ignore that filter.
    if (!types.contains(event.event_type) && !types.contains("*")) {
      Outcome outcome = Outcome::unavailable(std::string{"the service has "} + error_marks::kNoHandlerFor +
                                             " the type '" + printable_line(event.event_type) + "', and none for '*'");
      outcome.endpoint.event_type = true;
      return outcome;
    }
    if (std::optional<Outcome> known = service_.calls.outcome_from_abandoned_call(event)) return known;
    try {
      draft.message.add(event);
    } catch (const InvalidEvent& error) {
      return Outcome::rejected(error.what());
    }
    draft.deliveries.push_back(&delivery);
    return std::nullopt;
  }

  // Ends all ready events as unavailable. They are all begun before the first is ended, because that outcome makes
  // the window release the waiting ones, and OpenCalls::outcome_from_abandoned_call() must see every claim of an
  // abandoned event.
  void end_all_as_unavailable(IWindow& window, const std::string& outage) const {
    std::vector<BegunEvent*> refused;
    while (BegunEvent* next = window.begin_next()) refused.push_back(next);
    for (BegunEvent* delivery : refused) {
      (void)service_.calls.outcome_from_abandoned_call(*delivery->event);
      window.end(*delivery, Outcome::unavailable(outage));
    }
  }

  LinkedService service_;
  std::size_t events_per_call_{1};  ///< The most events for one call: as many as lately fitted into kCallTimeSlice.
  std::deque<UnsentCall> unsent_calls_;
  std::list<SentCall> sent_calls_;
};

}  // namespace

std::unique_ptr<ITransport> make_service_transport(LinkedService service) {
  return std::make_unique<ServiceTransport>(service);
}

}  // namespace waybill::transports
