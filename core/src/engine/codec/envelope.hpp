#pragma once
// The mapping between an event's headers and the attributes of a CloudEvent (its "envelope").
// Reading and writing CloudEvents share these rules for where an event keeps the attributes that have no column.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/fitted.hpp"
#include "engine/codec/json_object.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/event.hpp"

namespace waybill {

inline constexpr std::string_view kJsonContentType = "application/json";
/// MySQL's DATETIME holds no earlier time.
inline constexpr Timestamp kFirstStorableTime = std::chrono::sys_days{std::chrono::year{1000} / 1 / 1};
/// A header with this prefix keeps an attribute as it was received, where the columns would give another value.
inline constexpr std::string_view kPreservedAttributePrefix = "waybill:";

/// Returns the text as a URI reference (RFC 3986), adding percent escapes only if it is not one already.
[[nodiscard]] std::string uri_reference(std::string_view text);
/// Returns whether the text has the two members of a binary payload and no others, whatever their values.
[[nodiscard]] bool looks_like_binary_payload(std::string_view json);
/// Throws InvalidEvent unless is_content_type() holds.
void require_content_type(std::string_view type);
/// Returns whether a received subject must be kept in a header, because it is not the `TYPE/ID` that the aggregate
/// gives. A missing subject counts if the aggregate's type is the source, since the aggregate was then made up for it.
[[nodiscard]] bool is_custom_subject(const std::string& subject, const EventContent& event);
/// Returns the number if event_version can hold it and gives the same text back.
[[nodiscard]] std::optional<std::int32_t> event_version_in(std::string_view text);
/// Returns whether the attribute is stored in a column.
[[nodiscard]] bool is_stored_in_column(std::string_view attribute);

/// Returns the text's start, `~` and a hash of `whole`, in at most 64 characters. It is stored, so it must not change.
[[nodiscard]] std::string truncate_with_hash_of(std::string_view text, const std::string& whole);

/// The "receipt" that a received event has in its remark. The origin is the name of the store that sent it first.
struct ReceivedFrom {
  std::string_view origin{};             ///< The text is empty if the origin is unknown.
  std::string_view original_event_no{};  ///< The event's number at the origin, or empty if the event has kept that.
};
/// Returns views into the event's remark, or nullopt if that is not a receipt.
[[nodiscard]] std::optional<ReceivedFrom> parse_received_from(const EventContent& event);
[[nodiscard]] std::string received_from_remark(const ReceivedFrom& receipt);

/// Presents an event's headers as CloudEvents attributes. The headers must outlive it.
struct Envelope {
  // Where these are set, they replace the values from the columns.
  std::optional<std::string> id;
  std::optional<std::string> source;
  std::optional<std::string> type;
  std::optional<std::string> subject;  ///< An empty string means that there is no subject.
  std::optional<std::string> time;
  std::optional<std::string> datacontenttype;
  std::optional<std::string> aggregatetype;
  std::optional<std::string> aggregateid;
  std::optional<std::string> eventversion;
  std::optional<std::string> topic;
  std::optional<std::string> routingkey;
  std::optional<std::string> traceid;
  std::vector<JsonMember> extensions;  ///< They are strings, integers and booleans, each with its `text`.
  bool is_lossless{true};              ///< The headers can be restored exactly from these fields.
};
/// Throws InvalidEvent if the headers hold something other than a JSON object, which no attribute could carry.
[[nodiscard]] Envelope envelope_of(const EventContent& event);

}  // namespace waybill
