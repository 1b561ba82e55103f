#pragma once
// Avoids a duplicate when a broker confirms a message after the relay has stopped waiting for it. At the event's next
// attempt the transport finds the receipt here, and reports success without sending again.

#include <chrono>
#include <map>
#include <string>

#include "brokers/checkpoint_text.hpp"
#include "waybill/event.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Remembers the messages that were confirmed after their events had gone back to the store. Thread-compatible.
class LateReceipts {
 public:
  using Time = std::chrono::steady_clock::time_point;

  /// An event number alone would not do, since it is free again once its event is deleted.
  [[nodiscard]] static std::string message_key(const Event& event, const Message& message) {
    return std::to_string(event.id) + ' ' + event.event_no + ' ' +
           fingerprint_of({message.topic, message.routing_key, message.key, message.type, message.body});
  }

  void note_confirmed(std::string name, Time now) { confirmed_at_[std::move(name)] = now; }

  /// Returns whether the broker has this message already. Each receipt counts once.
  [[nodiscard]] bool consume_receipt(const Event& event, const Message& message) {
    if (confirmed_at_.empty()) return false;
    const Time now = std::chrono::steady_clock::now();
    const auto is_stale = [now](Time time) { return now - time > kReceiptLifetime; };
    if (is_stale(last_pruned_at_)) {
      std::erase_if(confirmed_at_, [&](const auto& one) { return is_stale(one.second); });
      last_pruned_at_ = now;
    }
    const auto found = confirmed_at_.extract(message_key(event, message));
    return found && !is_stale(found.mapped());
  }

 private:
  /// An event that comes later was probably delivered by another worker, and an operator wants it sent again.
  static constexpr std::chrono::minutes kReceiptLifetime{1};

  std::map<std::string, Time> confirmed_at_;
  Time last_pruned_at_{};
};

}  // namespace waybill::brokers
