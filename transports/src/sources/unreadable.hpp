#pragma once
// Dead-lettering for sources. A received message that gives no valid event is stored whole, as JSON in the payload of
// one or more dead events. It can be restored from them and parsed again after an operator has fixed the cause.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/unreadable_type.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::input {

inline constexpr const char* kDeadMessageAggregateType = "waybill.message";

/// Returns the number of the dead event that holds a message. `identity` must be unique to the message.
[[nodiscard]] std::string dead_message_number(std::string_view source, std::string_view identity);
/// Returns the dead event that holds the message, or several if it does not fit into one payload. They have an
/// aggregate of their own.
[[nodiscard]] std::vector<NewEvent> dead_events_holding_message(const brokers::Message& message,
                                                                std::string_view source, const std::string& number,
                                                                const Limits& limits);

/// A message with several refused records is kept once, in the place of the first. This returns the small dead event
/// that holds the place of a later one. `record` counts the refused records from 0.
[[nodiscard]] NewEvent placeholder_for_record(const std::string& message_number, std::size_t record);
[[nodiscard]] inline bool is_placeholder(const Event& event) { return event.event_no.find('#') != std::string::npos; }

struct RestoredMessage {
  brokers::Message message{};
  std::string source{};  ///< The source is empty when it was not recorded.
};

/// Returns the message that this event holds or begins, or nullopt if it is a later part or something is missing.
[[nodiscard]] std::optional<RestoredMessage> restore_dead_message(const Event& event, IEventRepository& store);

}  // namespace waybill::input
