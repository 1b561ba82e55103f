#pragma once
// Where an event keeps the attributes of its CloudEvent that have no column: what reading and writing agree on.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "json_object.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/event.hpp"
#include "waybill/fitted.hpp"

namespace waybill {

inline constexpr std::string_view kJsonType = "application/json";
/// Of MySQL's DATETIME.
inline constexpr Timestamp kFirstStorableTime = std::chrono::sys_days{std::chrono::year{1000} / 1 / 1};
/// In front of a header's name: the attribute as it came, where the columns would say another.
inline constexpr std::string_view kKept = "waybill:";

/// The text as URI-reference (RFC 3986): unchanged when it is one, else with percent escapes.
[[nodiscard]] std::string uri_reference(std::string_view text);
/// Whether the text has the two members of a binary payload and no others, whatever their values.
[[nodiscard]] bool looks_like_binary_payload(std::string_view json);
/// Throws InvalidEvent unless is_content_type() holds.
void require_content_type(std::string_view type);
[[nodiscard]] std::optional<std::int32_t> parse_int(std::string_view text);
/// True when the aggregate does not say it. That there was none is kept where the source stands in for the aggregate.
[[nodiscard]] bool is_own_subject(const std::string& subject, const EventContent& event);
/// True for the attributes that columns stand for.
[[nodiscard]] bool has_column(std::string_view attribute);

/// The head of the text, `~` and a digest of `whole`: 64 characters at most. Stores hold these, so it must not change.
[[nodiscard]] std::string with_digest(std::string_view text, const std::string& whole);

/// What the remark of a received event says.
struct Receipt {
  std::string_view origin{};    ///< empty: not known
  std::string_view first_no{};  ///< the number it had there; empty: it has it still
};
/// Refers to the remark; nullopt when that is no receipt.
[[nodiscard]] std::optional<Receipt> receipt_of(const EventContent& event);
[[nodiscard]] std::string remark_of(const Receipt& receipt);

/// An event's headers as attributes. Refers to the headers.
struct Envelope {
  // Instead of what the columns say:
  std::optional<std::string> id;
  std::optional<std::string> source;
  std::optional<std::string> type;
  std::optional<std::string> subject;  ///< empty: none
  std::optional<std::string> time;
  std::optional<std::string> datacontenttype;
  std::vector<JsonMember> extensions;  ///< strings, integers and booleans, each with its `text`
  bool exact{true};                    ///< the headers can be read back from all this
};
[[nodiscard]] Envelope envelope_of(const EventContent& event);

}  // namespace waybill
