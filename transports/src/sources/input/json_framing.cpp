// Splits JSON input into records, one for each event: objects on one line or over many, and the elements of arrays. It
// goes only by brackets and quotes, and leaves errors inside a record to the parser. So a torn line costs only its own
// event, and reading continues at the next line.
//
// `text_` is a lookahead buffer: a position counts from the first byte that drop() has not consumed yet, and offset()
// is that byte's place in the whole input. A Record is built as {place, text, check_utf8, fault}, where a `fault`
// refuses only that record. A FormError refuses the whole input. `options_.live` means a pipe that stays open, whose
// events are stored as they come, so that a fault may only refuse its own line.

#include <algorithm>

#include "transports/internal/encoding.hpp"
#include "transports/internal/framing.hpp"
#include "waybill/json.hpp"

namespace waybill::input {
namespace {

constexpr char kRecordSeparator = '\x1E';
constexpr char kDosEndOfFile = '\x1A';  // `copy a+b` leaves one
constexpr const char* kRecordTerminators = "\n\r\x1E";
constexpr std::string_view kJsonBlanks = " \t\r\n";

class JsonFraming final : public IFraming {
 public:
  JsonFraming(Window& text, const ReadOptions& options)
      : text_(text), options_(options), max_record_bytes_(options.max_record + 1) {}

  std::optional<Record> next() override {
    while (skip_separators()) {
      const char first = text_.peek(0);
      if (current_array_place_ && first == ']') {
        current_array_place_.reset();
        text_.drop(1);
      } else if (current_array_place_) {
        return read_array_element({text_.line(), ++current_array_place_->element});
      } else if (first == '[' && bracket_opens_array()) {
        current_array_place_ = Place{text_.line()};
        ++top_level_items_;
        text_.drop(1);
      } else if (text_.holds(kCodeFence)) {
        text_.drop(text_.find("{[\n\r", 0, max_record_bytes_));
      } else {
        ++top_level_items_;
        return first == '{' ? read_object_record() : read_non_json_line();
      }
    }
    if (current_array_place_) throw_unterminated_array(current_array_place_->line);
    // In a file with one object on each line, a line that is not JSON is just one bad record. In any other file it may
    // be a piece of an event, so the whole input is refused.
    if (first_non_json_line_ > 0 && !has_one_line_object_ && top_level_items_ > 1)
      throw FormError(first_non_json_line_, non_json_line_error_);
    return std::nullopt;
  }

 private:
  /// How far an object reaches.
  struct ObjectExtent {
    std::size_t end{0};
    std::size_t first_line_break{0};  ///< 0: it is on one line
    bool closed{false};
  };

  [[noreturn]] static void throw_unterminated_array(std::uint64_t line) {
    throw FormError(line, "the JSON array has no end; the file is cut short, or a bracket or quote is missing");
  }

  [[nodiscard]] std::string too_long_reason() const {
    return "longer than " + std::to_string(options_.max_record) + " bytes, which is more than the payload limit allows";
  }

  /// Skips white space and separators. Returns false at the end of the input.
  bool skip_separators() {
    while (text_.has(0)) {
      const char c = text_.peek(0);
      const bool separates = is_json_blank(c) || c == ',' || c == kRecordSeparator || c == kDosEndOfFile;
      if (!separates && !text_.holds(kByteOrderMark)) return true;
      text_.drop(separates ? 1 : kByteOrderMark.size());
    }
    return false;
  }

  /// Returns whether the `[` at the front begins an array of events, and not a bad line such as `[INFO] ready`.
  bool bracket_opens_array() {
    if (options_.live) return false;
    if (!has_one_line_object_) return options_.is_json || opens_array(text_);
    return text_.peek(text_.skip(kJsonBlanks, 1, max_record_bytes_)) == '{';
  }

  /// Returns the position of the quote that closes the string, or of the place where the string breaks off.
  std::size_t end_of_string(std::size_t at) {
    while (true) {
      at = text_.find("\"\\\n\r\x1E", at + 1, max_record_bytes_);
      if (at == max_record_bytes_ || text_.peek(at) != '\\') return at;
      if (text_.peek(at + 1) == '"' || text_.peek(at + 1) == '\\') ++at;
    }
  }

  /// Returns whether an object may continue after a line break. `last` is the last non-blank character before it.
  [[nodiscard]] bool may_continue_on_next_line(char last, const ObjectExtent& extent) {
    if (text_.offset() < failed_end_search_offset_)
      return false;  // or each of many torn lines would search all the others
    if (!options_.live || extent.first_line_break > 0) return true;
    if (text_.peek(extent.end) == '\r' && text_.peek(extent.end + 1) != '\n') return true;
    return last == '{' || last == '[' || last == ',';  // a torn line is reported without waiting for the next
  }

  /// Finds the end of the object at the front by matching brackets, and consumes nothing. If the object is torn or too
  /// long, the result is not `closed`, and its `end` is where the search gave up.
  ObjectExtent measure_object() {
    ObjectExtent extent;
    std::string open = "{";
    char last = '{';
    std::size_t& at = extent.end;
    for (at = 1; !open.empty() && at < max_record_bytes_ && text_.has(at); ++at) {
      const char c = text_.peek(at);
      if (c == '"') {
        at = end_of_string(at);
        if (text_.peek(at) != '"') break;
      } else if (c == '{' || c == '[') {
        const bool is_value = last == ':' || last == '[' || (last == ',' && open.back() == '[');
        if (!is_value && extent.first_line_break > 0) break;  // the next event has begun
        open += c;
      } else if (c == '}' || c == ']') {
        open.pop_back();
      } else if (c == '\n' || c == '\r' || c == kRecordSeparator) {
        if (c == kRecordSeparator || !may_continue_on_next_line(last, extent)) break;
        if (extent.first_line_break == 0) extent.first_line_break = at;
      }
      if (!is_json_blank(c)) last = c;
    }
    extent.closed = open.empty() && at < max_record_bytes_;
    return extent;
  }

  /// Returns whether a record may end here. Any other text after an object means that a bracket closed it too early.
  bool may_record_end_at(std::size_t at) {
    constexpr std::string_view kBoundaries = "\n\r{[\x1E\x1A";
    at = text_.skip(" \t,", at, max_record_bytes_);
    return !text_.has(at) || kBoundaries.find(text_.peek(at)) != std::string_view::npos ||
           text_.holds(kByteOrderMark, at);
  }

  /// Returns the line if it is one object. simdjson tells that in less time than measure_object().
  std::optional<waybill::detail::CheckedJson> line_as_single_object() {
    if (text_.offset() < skip_fast_path_until_offset_) return std::nullopt;
    const std::size_t most = std::min(max_record_bytes_, kPieceBytes);
    const std::size_t end = text_.find(kRecordTerminators, 0, most);
    if (end < most && text_.peek(end - 1) == '}')
      if (const auto json = waybill::detail::CheckedJson::of(text_.text().substr(0, end))) return json;
    skip_fast_path_until_offset_ = text_.offset() + end;
    return std::nullopt;
  }

  /// Reads the object at the front. If it has no proper end, its first line becomes a record that the parser will
  /// refuse, and reading goes on at the next line.
  Record read_object_record() {
    const Place place{text_.line()};
    if (const auto json = line_as_single_object()) {
      has_one_line_object_ = true;
      return {.place = place, .text = text_.drop(json->text().size()), .json = json};
    }
    const ObjectExtent extent = measure_object();
    if (extent.closed && may_record_end_at(extent.end)) {
      has_one_line_object_ = has_one_line_object_ || extent.first_line_break == 0;
      return {place, text_.drop(extent.end), true};
    }
    // A second line that begins with a quote shows a pretty-printed object. Its other lines can't be read as records of
    // their own, so the whole input is refused.
    if (!options_.live && !has_one_line_object_ && extent.first_line_break > 0 &&
        text_.peek(text_.skip(kJsonBlanks, extent.first_line_break, max_record_bytes_)) == '"') {
      const std::size_t end = text_.find(kRecordTerminators, extent.end, max_record_bytes_);
      const auto fault = end == max_record_bytes_ ? std::nullopt : json_fault(text_.text().substr(0, end));
      throw FormError(place.line, "the object that begins here is " + fault.value_or(too_long_reason()));
    }
    failed_end_search_offset_ = std::max(failed_end_search_offset_, text_.offset() + extent.end);
    has_one_line_object_ = true;
    return read_rest_of_line();
  }

  Record read_rest_of_line() {
    Record record{{text_.line()}};
    record.text = text_.drop(text_.find(kRecordTerminators, 0, max_record_bytes_));
    if (!options_.live) require_same_encoding(record.text, record.place.line);
    if (record.text.size() < max_record_bytes_) return record;
    while (const std::size_t more = text_.find(kRecordTerminators, 0, kPieceBytes)) text_.drop(more);
    return {record.place, {}, false, too_long_reason()};
  }

  Record read_non_json_line() {
    Record record = read_rest_of_line();
    if (options_.live || first_non_json_line_ > 0) return record;
    first_non_json_line_ = record.place.line;
    non_json_line_error_ = record.fault.empty() ? json_fault(record.text).value_or("not a JSON object") : record.fault;
    non_json_line_error_ += "; events are JSON objects, or rows of CSV under a header that names their columns";
    return record;
  }

  /// Reads an array's element, up to its closing bracket or the next comma. One that is too long is skipped, not kept.
  Record read_array_element(Place place) {
    const std::uint64_t begin = text_.offset();
    std::size_t depth = 0;
    std::size_t at = 0;
    for (bool in_string = false, closed = false; !closed; ++at) {
      if (in_string) at = std::max(at, text_.find("\"\\", at, max_record_bytes_));
      if (!text_.has(at)) throw_unterminated_array(place.line);
      if (at >= max_record_bytes_) at -= text_.drop(at).size();
      const char c = text_.peek(at);
      if (c == '"') {
        in_string = !in_string;
      } else if (in_string) {
        if (c == '\\') ++at;
      } else if (c == '{' || c == '[') {
        ++depth;
      } else if (depth > 0) {
        closed = (c == '}' || c == ']') && --depth == 0;
      } else if (c == ',' || c == ']') {
        break;
      } else if (c == '/' || c == '#') {
        throw FormError(place.line, "the array has a comment, which JSON does not have; remove it");
      } else if (c == '}' || c == ':') {
        throw FormError(place.line,
                        "not valid JSON: the brackets in the array do not match; mend the event before this");
      }
    }
    const std::string_view text = text_.drop(at);
    return text_.offset() - begin < max_record_bytes_ ? Record{place, text, true}
                                                      : Record{place, {}, false, too_long_reason()};
  }

  Window& text_;
  const ReadOptions& options_;
  std::size_t max_record_bytes_;              ///< A record of this many bytes is too long.
  std::optional<Place> current_array_place_;  ///< The array that is open, with the index of its last element.
  std::uint64_t top_level_items_{0};          ///< The objects, arrays and other lines seen so far.
  /// The input counts as JSON lines: an object outside an array has fitted on one line, or was a torn line.
  bool has_one_line_object_{false};
  std::uint64_t failed_end_search_offset_{0};  ///< Up to this offset, the end of an object was sought in vain.
  /// line_as_single_object() has failed on the line that ends at this offset, and is not tried again within it.
  std::uint64_t skip_fast_path_until_offset_{0};
  std::uint64_t first_non_json_line_{0};  ///< The first line that is neither an object nor an array.
  std::string non_json_line_error_;
};

}  // namespace

bool opens_array(Window& text) {
  const std::size_t at = text.skip(kJsonBlanks, text.holds(kByteOrderMark) ? kByteOrderMark.size() : 0, kPieceBytes);
  if (text.peek(at) != '[') return false;
  const char next = text.peek(text.skip(" \t", at + 1, kPieceBytes));  // `[INFO] ready` opens none
  return next == '{' || next == ']' || next == '\n' || next == '\r' || next == '/';
}

std::unique_ptr<IFraming> json_framing(Window& text, const ReadOptions& options) {
  return std::make_unique<JsonFraming>(text, options);
}

}  // namespace waybill::input
