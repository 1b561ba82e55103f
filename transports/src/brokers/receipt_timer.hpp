#pragma once
// Decides how long the receipts of a broker are waited for.

#include <algorithm>
#include <chrono>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Before a connection is given up, its other messages get at least so long to be confirmed.
inline constexpr std::chrono::milliseconds kReceiptGracePeriod{250};

/// Times the oldest message in flight. Its time counts from when none before it is in flight, since on a slow link it
/// waits behind those. Thread-compatible.
class ReceiptTimer {
 public:
  using Clock = std::chrono::steady_clock;
  using Time = Clock::time_point;

  explicit ReceiptTimer(Duration timeout) : timeout_(timeout) {}

  /// Call it when a message is sent with nothing else in flight. `budget` is that of its delivery.
  void begin(Time now, Duration budget) {
    restart(now);
    upload_ = detail::SilenceTimer(std::min(timeout_, budget), 0);
    upload_deadline_ = {};
  }
  /// Call it when another message has become the oldest.
  void restart(Time now) {
    started_at_ = now;
    longest_wait_ = {};
  }
  void note_wait(Time sent_at, Time now) {
    longest_wait_ = std::max(longest_wait_, now - std::max(last_receipt_at_, sent_at));
  }
  void note_receipts(Time now) { last_receipt_at_ = now; }

  /// Returns whether it has just seen the broker take bytes, while more are waiting.
  [[nodiscard]] bool sees_upload_go_on(const IProducer& client, Time now) {
    if (!upload_.is_look_due()) return false;
    const detail::SendQueue queue = client.send_queue();
    // During a hold, what a client sends are its own questions, which may go on for ever.
    const bool goes_on = upload_.look(queue) && queue.waiting > 0 && client.hold() == Hold::none;
    if (goes_on) upload_deadline_ = now + timeout_ + queue.recovery_time;
    // All has been sent, and the broker has answered since. So a receipt that is still missing is not due to the link.
    if (queue.waiting == 0 && last_receipt_at_ + timeout_ > upload_deadline_) upload_deadline_ = {};
    return goes_on;
  }

  [[nodiscard]] Time started_at() const { return started_at_; }
  [[nodiscard]] Time last_receipt_at() const { return last_receipt_at_; }
  /// No further message may be sent from then on. That is why an upload can't put give_up_at() off for ever.
  [[nodiscard]] Time overdue_at() const { return started_at_ + timeout_; }

  /// Returns when to stop waiting. A producer can't withdraw one message, so giving up ends all that are in flight, and
  /// those may then arrive twice. So the wait goes on while bytes leave, or receipts keep coming at their usual pace.
  [[nodiscard]] Time give_up_at(Time last_sent_at) const {
    const auto moment =
        std::min<Clock::duration>(timeout_, std::max<Clock::duration>(kReceiptGracePeriod, 2 * longest_wait_));
    return std::max({overdue_at(), upload_deadline_, std::max(last_receipt_at_, last_sent_at) + moment});
  }

 private:
  Duration timeout_;
  Time started_at_{};
  Time last_receipt_at_{};
  Clock::duration longest_wait_{};  ///< for a receipt, since `started_at_`
  detail::SilenceTimer upload_;
  Time upload_deadline_{};
};

}  // namespace waybill::brokers
