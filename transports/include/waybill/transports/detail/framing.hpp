#pragma once
// Framing: where in a text one event ends and the next begins.

#include <memory>
#include <optional>

#include "waybill/detail/checked_event.hpp"
#include "waybill/transports/detail/byte_source.hpp"
#include "waybill/transports/detail/spelling.hpp"

namespace waybill::input {

/// What the keys of an object are.
enum class Format { any, events, cloudevents };
/// What a backslash is in tab-separated text.
enum class Backslash { unknown, text, escape };

[[nodiscard]] constexpr Backslash backslash_named(std::string_view name) {
  return name == "text" ? Backslash::text : name == "escape" ? Backslash::escape : Backslash::unknown;
}

/// What is known about an input before it is read.
struct ReadOptions {
  Format format{Format::any};
  std::string encoding{};  ///< of text without a byte-order mark; empty: UTF-8, and other bytes refuse the input
  Backslash backslash{Backslash::unknown};
  bool decode_payload{false};        ///< a payload that is a string with JSON in it becomes that JSON
  bool is_json{false};               ///< a bracket in front opens an array, whatever follows; else it may be a bad line
  bool live{false};                  ///< UTF-8 objects that are stored as they come: each fault is a bad line
  std::size_t max_record{8U << 20};  ///< bytes of one event's text; bounds the memory
  bool keeps_proof{false};           ///< The caller also takes events from Item::checked.
};

/// Where an event stands.
struct Place {
  std::uint64_t line{0};     ///< its first, from 1
  std::uint64_t element{0};  ///< in its array, from 1; 0: in none
};

/// `line 3`, or `line 1: element 7`.
[[nodiscard]] inline std::string to_string(const Place& place) {
  return "line " + std::to_string(place.line) +
         (place.element == 0 ? "" : ": element " + std::to_string(place.element));
}

/// The text of one event, or of what stands in its place.
struct Record {
  Place place{};
  std::string_view text{};  ///< valid until the next record
  bool check_utf8{false};   ///< not done yet, and it is whole: wrong bytes are an encoding's, not a torn write's
  std::string fault{};      ///< why it is refused; empty: its text tells
  Warnings warnings{};
  std::optional<waybill::detail::CheckedJson> json{};  ///< The same text, if the framing has had to check it.
};

class IFraming {
 public:
  virtual ~IFraming() = default;
  /// nullopt at the end. Throws FormError when it can't be told where the events are.
  [[nodiscard]] virtual std::optional<Record> next() = 0;
};

/// Begins and ends a block that was copied from Markdown.
inline constexpr std::string_view kCodeFence = "```";

/// JSON objects: a line each, over many lines, in arrays, as text sequence (RFC 7464). Borrows both arguments.
[[nodiscard]] std::unique_ptr<IFraming> json_framing(Window& text, const ReadOptions& options);
/// Whether an array of objects is the next thing in the text.
[[nodiscard]] bool opens_array(Window& text);
/// The rows of CSV or TSV as JSON objects; nullptr, and the text untouched, when its first lines have no header.
[[nodiscard]] std::unique_ptr<IFraming> table_framing(Window& text, const ReadOptions& options);

}  // namespace waybill::input
