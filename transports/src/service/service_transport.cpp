#include "service/service_transport.hpp"

#include <algorithm>
#include <list>

#include "common/aggregate_window.hpp"
#include "common/shortest_try.hpp"
#include "service/call_message.hpp"
#include "waybill/quoting.hpp"

namespace waybill::transports {
namespace {

constexpr std::size_t kMostEventsOfCall = 256;
constexpr std::size_t kFullCallBytes = 128U << 10U;
/// A cancelled handler gets so long to return. At a stop it is less, because the relay waits only a moment longer.
constexpr Duration kTimeToReturn = std::chrono::seconds{1};
constexpr Duration kTimeToReturnAtStop = std::chrono::milliseconds{100};

/// One run of ITransport::deliver().
class ServiceBatch {
 public:
  /// `call_size` is the number of events that have lately fitted into a slice. The batch keeps it up to date.
  ServiceBatch(LinkedService service, std::span<const Event> events, Duration budget, std::size_t& call_size)
      : service_(service),
        events_(events),
        end_(Clock::now() + budget),
        last_begin_(end_ - shortest_try(service.handlers.timeout, budget)),
        call_size_(call_size),
        window_(events, events.size()),
        outcomes_(events.size()) {}

  std::vector<Outcome> run() && {
    while (true) {
      const std::uint64_t seen = service_.calls.version();
      sent_.remove_if([&](SentCall& call) { return attend(call); });
      const bool waits_for_room = begin_calls();
      if (!waits_for_room && sent_.empty()) break;
      service_.calls.await_change(seen, kInterruptLook);
    }
    for (Outcome& outcome : outcomes_)
      if (outcome.kind == Outcome::Kind::not_attempted && outcome.reason.empty())
        outcome.reason = "its turn did not come in this batch";
    return std::move(outcomes_);
  }

 private:
  using Clock = std::chrono::steady_clock;
  enum class Cancelled { no, for_time, for_stop };

  struct SentCall {
    OpenCalls::Id id;
    std::vector<std::size_t> events{};
    Clock::time_point begun{};
    Clock::time_point deadline{};  ///< At this time the call is cancelled or, if it was, abandoned.
    Cancelled cancelled{Cancelled::no};
  };

  /// Returns whether an event is ready, and only waits until fewer calls run.
  bool begin_calls() {
    while (Clock::now() < last_begin_) {
      const std::optional<std::size_t> first = window_.next();
      if (!first) break;
      if (std::string outage = service_.calls.outage(); !outage.empty()) {
        conclude(*first, Outcome::unavailable(std::move(outage)));
      } else if (const std::optional<OpenCalls::Id> id = service_.calls.open()) {
        send({*id}, *first);
      } else {
        window_.repeat(*first);
        return true;
      }
    }
    return false;
  }

  void send(SentCall call, std::size_t first) {
    // A small batch is spread over all handlers, since its events may be slower than the last ones were.
    const std::size_t most = std::min(call_size_, 1 + (events_.size() - 1) / service_.handlers.concurrency);
    CallMessage message;
    const auto has_room = [&] { return call.events.size() < most && message.size() < kFullCallBytes; };
    for (std::optional<std::size_t> at = first; at; at = has_room() ? window_.next() : std::nullopt) {
      if (std::optional<Outcome> refusal = add(events_[*at], message)) {
        conclude(*at, std::move(*refusal));
        continue;
      }
      call.events.push_back(*at);
      // A follower that is refused gets its outcome only when its own turn has come.
      while (has_room()) {
        const std::optional<std::size_t> follower = window_.follower_of(call.events.back());
        if (!follower || add(events_[*follower], message)) break;
        window_.join(call.events.back());
        call.events.push_back(*follower);
      }
    }
    if (call.events.empty()) return service_.calls.close(call.id);
    call.begun = Clock::now();
    call.deadline = std::min(end_, call.begun + kCallSlice + service_.handlers.timeout);
    service_.pipes.write(message.text(call.id));
    sent_.push_back(std::move(call));
  }

  /// Returns the outcome of an event that can't be given to a handler.
  std::optional<Outcome> add(const Event& event, CallMessage& message) const {
    const std::set<std::string>& types = service_.handlers.types;
    if (!types.contains(event.event_type) && !types.contains("*")) {
      Outcome outcome = Outcome::unavailable("the service has no handler for the type '" +
                                             printable_line(event.event_type) + "', and none for '*'");
      outcome.endpoint.event_type = true;
      return outcome;
    }
    if (service_.calls.still_handles(event.event_no))
      return Outcome::retry("the handler is past its time limit, and still runs from an earlier attempt");
    try {
      message.add(event);
    } catch (const InvalidEvent& error) {
      return Outcome::rejected(error.what());
    }
    return std::nullopt;
  }

  /// Returns whether the call is over.
  bool attend(SentCall& call) {
    const Clock::time_point now = Clock::now();
    const std::optional<CallAnswer> answer = service_.calls.answer_to(call.id);
    if ((answer && answer->is_final) || (call.cancelled != Cancelled::no && now >= call.deadline)) {
      finish(call, answer, now);
      return true;
    }
    if (call.cancelled == Cancelled::no && (now >= call.deadline || is_delivery_interrupted())) {
      call.cancelled = now >= call.deadline ? Cancelled::for_time : Cancelled::for_stop;
      call.deadline = now + (call.cancelled == Cancelled::for_time ? kTimeToReturn : kTimeToReturnAtStop);
      service_.pipes.write(cancel_message(call.id));
    }
    return false;
  }

  void finish(const SentCall& call, const std::optional<CallAnswer>& answer, Clock::time_point now) {
    const std::size_t count = call.events.size();
    const std::size_t handled = answer ? std::min(answer->handled, count) : 0;
    if (answer && answer->is_final)
      service_.calls.close(call.id);
    else
      service_.calls.abandon(call.id, numbers_of(call));
    const std::optional<Outcome> failure = failure_of(call, answer);
    for (std::size_t place = 0; place < count; ++place) {
      if (place < handled)
        conclude(call.events[place], Outcome::delivered());
      else if (place == handled && failure)
        conclude(call.events[place], *failure);
      else
        window_.repeat(call.events[place]);
    }
    const bool was_quick = now - call.begun < kCallSlice;
    call_size_ = std::clamp<std::size_t>(was_quick ? std::max(call_size_, 2 * handled) : handled, 1, kMostEventsOfCall);
  }

  [[nodiscard]] std::vector<std::string> numbers_of(const SentCall& call) const {
    std::vector<std::string> numbers;
    numbers.reserve(call.events.size());
    for (const std::size_t at : call.events) numbers.push_back(events_[at].event_no);
    return numbers;
  }

  /// Returns the outcome of the first event that was not handled, or nullopt if the service has not begun it.
  [[nodiscard]] std::optional<Outcome> failure_of(const SentCall& call, const std::optional<CallAnswer>& answer) const {
    if (answer && answer->is_final && (call.cancelled == Cancelled::no || !answer->failure)) return answer->failure;
    if (call.cancelled == Cancelled::for_stop)
      return Outcome::not_attempted("the relay stopped before the handler ended");
    if (answer) {
      const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(end_ - call.begun);
      return Outcome::retry("the handler took longer than " +
                            format_duration(std::min<Duration>(service_.handlers.timeout, left)));
    }
    Outcome outcome = Outcome::unavailable(kServiceIsSilent);
    outcome.in_doubt = call.events.size() == 1;
    return outcome;
  }

  void conclude(std::size_t at, Outcome outcome) {
    window_.end(at, outcome.kind == Outcome::Kind::delivered);
    outcomes_[at] = std::move(outcome);
  }

  const LinkedService service_;
  const std::span<const Event> events_;
  const Clock::time_point end_;
  const Clock::time_point last_begin_;
  std::size_t& call_size_;
  AggregateWindow window_;
  std::vector<Outcome> outcomes_;
  std::list<SentCall> sent_;
};

class ServiceTransport final : public ITransport {
 public:
  explicit ServiceTransport(LinkedService service) : service_(service) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return ServiceBatch(service_, events, budget, call_size_).run();
  }

 private:
  LinkedService service_;
  std::size_t call_size_{1};
};

}  // namespace

std::unique_ptr<ITransport> make_service_transport(LinkedService service) {
  return std::make_unique<ServiceTransport>(service);
}

}  // namespace waybill::transports
