#pragma once
// The two limits that a FlowControl adapts to an endpoint: the rate and the concurrency. Like the congestion window of
// TCP, a limit is cut when the receiver is overloaded, grows with each answer, and is lifted once the sender can't
// reach it. `tried` describes the start of the delivery whose outcome has come.

#include <limits>
#include <optional>

#include "engine/flow/flow_constants.hpp"

namespace waybill {

inline constexpr std::size_t kUnlimited = std::numeric_limits<std::size_t>::max();
inline constexpr double kNoLimit = std::numeric_limits<double>::infinity();

/// A point in the flow control's time, which never goes back. The `sequence_number` rises with each moment, so it also
/// orders things that happen at the same time. The number 0 means "never".
struct SequencedTime {
  Timestamp time{};
  std::uint64_t sequence_number{0};
};

/// The circumstances in which one delivery began. FlowControl needs them to interpret the outcome.
struct DeliveryStart {
  SequencedTime started_at{};
  std::size_t in_flight_count{1};        ///< The number of deliveries under way then, including this one.
  std::size_t sender_slots{kUnlimited};  ///< The most deliveries that the sender can have under way.
  bool supports_pacing{false};           ///< The sender can keep to a rate. One that sends whole batches can't.
};

/// What an endpoint has delivered lately, and how quickly. Both limits go by it.
struct RecentDeliveries {
  SequencedTime last{};
  double decaying_count{0};                          ///< A count of deliveries that decays by the factor e each second.
  Timestamp latest_start{};                          ///< The latest start among all successful deliveries.
  Duration min_latency{Duration::max()};             ///< The shortest time in which the endpoint has ever answered.
  Duration min_latency_since_idle{Duration::max()};  ///< The quickest delivery since the endpoint was last idle.

  void add(const DeliveryStart& tried, SequencedTime now) noexcept;
  /// Returns about how many there were in the last second.
  [[nodiscard]] double in_last_second(Timestamp now) const noexcept;
  [[nodiscard]] bool has_any_since(const SequencedTime& moment) const noexcept {
    return last.sequence_number > moment.sequence_number;
  }
};

/// The rate for an endpoint that says that it gets too much.
///
/// A refusal does not tell whether sending less would help. It does at a rate limit, but not if one backend of several
/// is sick, or one customer is over a quota. So a limit begins only when many first tries are refused, and is lifted if
/// cutting it does not end the refusals. Retries say nothing, since they are the events that were refused before.
class AdaptiveRate {
 public:
  /// Returns the deliveries a second, or kNoLimit.
  [[nodiscard]] double limit() const noexcept { return limit_; }
  [[nodiscard]] Timestamp next_send_time() const noexcept { return next_send_at_; }

  void note_start(Timestamp now) noexcept;
  /// Call it for an answer that is no refusal.
  void raise(const DeliveryStart& tried, const RecentDeliveries& deliveries) noexcept;
  void note_delivery() noexcept { refused_share_ -= refused_share_ / flow_constants::kTriesInRefusedShare; }
  void note_refused_first_try(const DeliveryStart& tried, SequencedTime now,
                              const RecentDeliveries& deliveries) noexcept;

 private:
  double limit_{kNoLimit};
  double peak_{0};           ///< The highest limit that was cut since it began.
  double refused_share_{0};  ///< A moving average, in which a refused first try is 1 and a delivery 0.
  SequencedTime last_cut_{};
  Timestamp next_send_at_{};
};

/// The number of requests at a time, for an endpoint at which they queue up, time out, or cause an outage.
class AdaptiveConcurrency {
 public:
  /// Returns how many deliveries may be under way at once, or kUnlimited.
  [[nodiscard]] std::size_t limit() const noexcept {
    return limit_ == kNoLimit ? kUnlimited : static_cast<std::size_t>(limit_);
  }
  /// Returns why the limit was last cut, for operators.
  [[nodiscard]] const char* reason() const noexcept { return reason_; }
  /// Returns the earliest time at which the slow start allows one more delivery beside those `under_way`.
  [[nodiscard]] Timestamp next_send_time(std::size_t under_way) const noexcept;

  /// `is_alone` says that no other delivery is under way. With a `timeout` of 0, queueing is not detected.
  void note_start(bool is_alone, bool is_down, Duration timeout, Timestamp now) noexcept;
  /// Fits the limit and the slow start to the time that an answer has taken.
  void note_answer(const DeliveryStart& tried, Timestamp now, Duration timeout,
                   const RecentDeliveries& deliveries) noexcept;
  void note_timeout(const DeliveryStart& tried, Timestamp now, Duration timeout,
                    const RecentDeliveries& deliveries) noexcept;

  /// Call it when an event finds the endpoint unavailable. `is_ramping_up` says that claims are growing after a pause.
  void begin_possible_outage(const DeliveryStart& tried, SequencedTime now, bool is_down, bool is_ramping_up,
                             const RecentDeliveries& deliveries) noexcept;
  /// What an answer says of the failures before it.
  struct Evidence {
    bool were_several;  ///< There were several, or the endpoint had to be probed.
    bool shows_outage;  ///< They were the endpoint's and not their events', as when an event that had failed gets it.
  };
  /// Call it for each answer.
  void end_possible_outage(Evidence evidence, const DeliveryStart& tried, SequencedTime now,
                           const RecentDeliveries& deliveries) noexcept;

 private:
  /// A possible outage. It begins when an event finds the endpoint unavailable, and ends when a later request gets an
  /// answer. If the relay was raising the load when it began, the load has probably caused it.
  struct PossibleOutage {
    SequencedTime started_at{};
    std::size_t in_flight_at_start{0};  ///< It is 0 unless the load was being raised at that time.
    Duration length{0};                 ///< Counted from the start of the first delivery that failed.
    Timestamp ended_at{};
  };

  /// Lowers the limit to `most`, unless it is lower already.
  void cut(double most, const char* reason) noexcept;
  [[nodiscard]] bool has_just_recovered(Timestamp now, const RecentDeliveries& deliveries) const noexcept;

  double limit_{kNoLimit};
  const char* reason_{""};
  Timestamp frozen_until_{};  ///< The limit does not rise before then.
  /// The highest load that an answer has shown to be safe. While the endpoint is down, each failure adds one.
  double slow_start_limit_{flow_constants::kInitialConcurrency};
  Timestamp awaiting_answer_since_{};  ///< The last answer, or the start of the first request after an idle time.
  Duration last_latency_{0};
  std::optional<PossibleOutage> possible_outage_;
  PossibleOutage last_outage_;
};

/// Returns whether a request has taken so long that it has timed out, or nearly.
[[nodiscard]] inline bool is_near_timeout(Duration took, Duration timeout) noexcept {
  return timeout > Duration{0} && took > timeout / 2;
}

}  // namespace waybill
