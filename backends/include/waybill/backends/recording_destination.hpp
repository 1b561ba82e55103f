#pragma once
// A fake destination for an application's unit tests. waybill/backends/testing.hpp has the rest of the test kit.

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "waybill/detail/typed_event.hpp"
#include "waybill/in_order.hpp"
#include "waybill/relay.hpp"

namespace waybill::testing {

/// Event numbers, as in `CHECK(destination.delivered() == Numbers{"a", "b"})`.
using Numbers = std::vector<std::string>;

/// One event that was offered to a RecordingDestination.
struct Delivery {
  Event event;  ///< As it was offered: `retry_count` is the number of earlier failures.
  Timestamp time;
  Outcome outcome;
};

/// A destination that records each attempt, and accepts every event unless the test arranges a failure.
/// Thread-confined.
class RecordingDestination final : public ITransport {
 public:
  using Answer = std::function<Outcome(const Event&)>;

  explicit RecordingDestination(std::shared_ptr<const IClock> clock) : clock_(std::move(clock)) {}

  /// Simulates an outage: no event arrives, and none loses an attempt. Failures and answers that the methods below have
  /// arranged take effect only after the outage.
  void set_down(bool is_down) { is_down_ = is_down; }
  /// The next `times` attempts, of whatever events, end with `outcome`. Calls queue up, and go before answer_with().
  void fail_next(std::size_t times, Outcome outcome = Outcome::retry("the test made it fail")) {
    if (times > 0) failures_.emplace_back(times, std::move(outcome));
  }
  /// From now on `answer` decides each attempt; an empty one takes all events again. As from any transport, a
  /// TransportError means that the destination is down, and another std::exception is a failed attempt.
  void answer_with(Answer answer) { answer_ = answer ? std::make_shared<Answer>(std::move(answer)) : nullptr; }
  /// From now on `transport` gets the events, one at a time. make_handler_transport() makes one of your handlers.
  void pass_to(std::shared_ptr<ITransport> transport) {
    if (!transport) throw ConfigError("pass_to() needs a transport");
    answer_with([to = std::move(transport)](const Event& event) {
      return to->deliver({&event, 1}, RelayOptions{}.delivery_budget).at(0);
    });
  }
  /// From now on each event that has arrived comes a second time, as when a relay crashes before it has recorded the
  /// success. Both are attempts, and the relay learns only the outcome of the second.
  void repeat_each() { repeats_each_ = true; }

  /// Returns every attempt in order, whatever its outcome.
  [[nodiscard]] const std::vector<Delivery>& attempts() const { return attempts_; }
  /// Returns the numbers of the events that have arrived, in that order.
  [[nodiscard]] Numbers delivered() const {
    Numbers numbers;
    for (const Delivery& one : attempts_)
      if (one.outcome.kind == Outcome::Kind::delivered) numbers.push_back(one.event.event_no);
    return numbers;
  }
  /// Returns the payloads of those that have the event type of T, a struct of waybill/typed.hpp. Throws PayloadError.
  template <class T>
  [[nodiscard]] std::vector<T> delivered() const {
    std::vector<T> payloads;
    for (const Delivery& one : attempts_)
      if (one.outcome.kind == Outcome::Kind::delivered && one.event.event_type == detail::TypedEvent<T>::type())
        payloads.push_back(detail::TypedEvent<T>::read(one.event));
    return payloads;
  }

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    return deliver_in_order(events, [this](const Event& event) {
      const Outcome first = attempt(event);
      return repeats_each_ && first.kind == Outcome::Kind::delivered ? attempt(event) : first;
    });
  }

 private:
  [[nodiscard]] Outcome attempt(const Event& event) {
    const Timestamp time = clock_->now();
    Outcome outcome = next_outcome(event);
    attempts_.push_back({event, time, outcome});
    return outcome;
  }

  [[nodiscard]] Outcome next_outcome(const Event& event) {
    if (is_down_) return Outcome::unavailable("the test has taken it down");
    if (!failures_.empty()) {
      Outcome outcome = failures_.front().second;
      if (--failures_.front().first == 0) failures_.pop_front();
      return outcome;
    }
    const std::shared_ptr<Answer> answer = answer_;  // The function may replace itself.
    // The relay would catch these too, but the attempt would then be missing from the record.
    try {
      return answer ? (*answer)(event) : Outcome::delivered();
    } catch (const TransportError& error) {
      return Outcome::unavailable(error.what());
    } catch (const std::exception& error) {
      return Outcome::retry(error.what());
    }
  }

  std::shared_ptr<const IClock> clock_;
  std::deque<std::pair<std::size_t, Outcome>> failures_;  ///< Each outcome has the number of its remaining uses.
  std::shared_ptr<Answer> answer_;
  std::vector<Delivery> attempts_;
  bool is_down_{false};
  bool repeats_each_{false};
};

}  // namespace waybill::testing
