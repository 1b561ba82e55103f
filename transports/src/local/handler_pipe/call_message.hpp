#pragma once
// The messages that the relay sends over a pipe to the service that runs the handlers (docs/contributing/handlers.md).
// A `call` carries several events, `trim` asks the service to begin no more of them, and `cancel` interrupts the call.

#include <chrono>
#include <cstdint>
#include <string>

#include "waybill/event.hpp"

namespace waybill::transports {

/// The service begins no further event of a call that has run for so long.
inline constexpr std::chrono::milliseconds kCallTimeSlice{10};

/// Builds the message `call` of docs/contributing/handlers.md. Thread-compatible.
class CallMessage {
 public:
  /// Throws InvalidEvent, and adds nothing, if the event can't be a CloudEvent.
  void add(const Event& event);
  [[nodiscard]] std::size_t size() const noexcept { return events_json_.size() + attributes_and_bodies_.size(); }
  [[nodiscard]] std::string text(std::uint64_t call) const;

 private:
  std::string events_json_;
  std::string attributes_and_bodies_;
};

[[nodiscard]] std::string trim_message(std::uint64_t call);
[[nodiscard]] std::string cancel_message(std::uint64_t call);

}  // namespace waybill::transports
