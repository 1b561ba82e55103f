#pragma once
// Decides whether a message that a broker has failed is sent again at once, before the failure is reported.

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "waybill/endpoint.hpp"

namespace waybill::brokers {

/// Tells a broker's transient error from an outage by resending the message. Error codes can't tell them apart: a nack
/// or a closed connection may be either. Thread-compatible.
///
/// A message is resent once, and up to three times only while its endpoint confirms other messages. After that the
/// endpoint gets no resends until it confirms something, so each probe during an outage is sent only once.
class ResendPolicy {
 public:
  /// Notes that the event's message has failed, and returns whether to send it again at once.
  [[nodiscard]] bool note_failure_and_may_resend(const Endpoint& endpoint, const std::string& event_no) {
    if (events_.size() + endpoints_.size() >= kMaxTrackedEntries) {
      // Bound the memory: entries for events that another relay has taken would stay for ever. Refuse this resend,
      // since forgetting the counts could otherwise make resends endless.
      *this = {};
      return false;
    }
    EndpointState& at = endpoints_[endpoint];
    EventResends& event = events_[event_no];
    if (at.is_down || event.count == kMaxImmediateResends ||
        (event.count > 0 && event.confirmations_at_last_failure == at.confirmation_count)) {
      at.is_down = true;
      events_.erase(event_no);
      return false;
    }
    event = {event.count + 1, at.confirmation_count};
    return true;
  }

  void note_confirmed(const Endpoint& endpoint, const std::string& event_no) {
    const auto found = endpoints_.find(endpoint);
    if (found == endpoints_.end()) return;
    found->second = {found->second.confirmation_count + 1, false};
    events_.erase(event_no);
    if (events_.empty()) endpoints_.erase(found);
  }

 private:
  static constexpr int kMaxImmediateResends = 3;
  static constexpr std::size_t kMaxTrackedEntries = 20'000;

  struct EndpointState {
    std::uint64_t confirmation_count{0};
    bool is_down{false};
  };
  struct EventResends {
    int count{0};
    /// The endpoint's count of confirmations when this event last failed.
    std::uint64_t confirmations_at_last_failure{0};
  };

  std::map<Endpoint, EndpointState> endpoints_;
  std::map<std::string, EventResends> events_;
};

}  // namespace waybill::brokers
