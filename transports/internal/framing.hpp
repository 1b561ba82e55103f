#pragma once
// Splits an input into records, one for each event. JSON and tables (CSV and TSV) each have a framing of their own.

#include <memory>
#include <optional>

#include "core/internal/checked_event.hpp"
#include "transports/internal/byte_source.hpp"
#include "transports/internal/spelling.hpp"

namespace waybill::input {

/// Says whether the objects of an input have Waybill's own keys, are CloudEvents, or may be either.
enum class Format { any, events, cloudevents };
/// Says whether a backslash in tab-separated text is an ordinary character or begins an escape.
enum class Backslash { unknown, text, escape };

[[nodiscard]] constexpr Backslash backslash_named(std::string_view name) {
  return name == "text" ? Backslash::text : name == "escape" ? Backslash::escape : Backslash::unknown;
}

/// What is known about an input before it is read.
struct ReadOptions {
  Format format{Format::any};
  std::string encoding{};  ///< For text without a byte-order mark. If it is empty, the input must be UTF-8.
  Backslash backslash{Backslash::unknown};
  bool decode_payload{false};  ///< A payload that is a string with JSON in it becomes that JSON.
  bool is_json{false};         ///< A leading bracket always opens an array, and is never just a bad line.
  /// The input is a stream whose events are stored as they come. It can't be refused as a whole any more, so in JSON a
  /// fault refuses only its own line. It must be UTF-8, without compression.
  bool live{false};
  std::size_t max_record{8U << 20};  ///< The most bytes of one event's text, which bounds the memory.
  /// Lets the reader return an event in Item::checked, whose type proves that its JSON is valid, instead of
  /// Item::event.
  bool keeps_proof{false};
};

/// The position of a record in the input, for messages.
struct Place {
  std::uint64_t line{0};     ///< The record's first line, from 1.
  std::uint64_t element{0};  ///< Its index in an array, from 1, or 0 if it is in none.
};

/// `line 3`, or `line 1: element 7`.
[[nodiscard]] inline std::string to_string(const Place& place) {
  return "line " + std::to_string(place.line) +
         (place.element == 0 ? "" : ": element " + std::to_string(place.element));
}

/// The unparsed text of one event.
struct Record {
  Place place{};
  std::string_view text{};  ///< It stays valid until the next record is read.
  /// The caller must check for UTF-8. The record is complete, so invalid bytes mean a wrong encoding and not a torn
  /// write.
  bool check_utf8{false};
  std::string fault{};  ///< Why the framing refuses the record. If it is empty, parsing decides.
  Warnings warnings{};
  std::optional<waybill::detail::CheckedJson> json{};  ///< Set if framing has already validated `text` as JSON.
};

class IFraming {
 public:
  virtual ~IFraming() = default;
  /// Returns the next record, or nullopt at the end. Throws FormError if the input can't be split into records.
  [[nodiscard]] virtual std::optional<Record> next() = 0;
};

/// Begins and ends a block that was copied from Markdown.
inline constexpr std::string_view kCodeFence = "```";

/// Frames JSON objects, whether they come one on a line, over many lines, in arrays, or as a text sequence (RFC 7464).
/// Borrows both arguments.
[[nodiscard]] std::unique_ptr<IFraming> json_framing(Window& text, const ReadOptions& options);
/// Whether an array of objects is the next thing in the text.
[[nodiscard]] bool opens_array(Window& text);
/// Frames the rows of CSV or TSV as JSON objects. Returns nullptr, and consumes nothing, if the first lines have no
/// header.
[[nodiscard]] std::unique_ptr<IFraming> table_framing(Window& text, const ReadOptions& options);

}  // namespace waybill::input
