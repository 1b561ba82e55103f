#pragma once
// A scanner for the parts of a time or a time zone.

#include <algorithm>
#include <optional>
#include <string_view>

#include "waybill/time.hpp"

namespace waybill::backends {

/// Reads from the left. If a method does not find what it looks for, the cursor stays where it is.
class TextCursor {
 public:
  explicit TextCursor(std::string_view text) : rest_(text) {}

  [[nodiscard]] bool at_end() const { return rest_.empty(); }
  [[nodiscard]] std::string_view rest() const { return rest_; }
  bool skip(std::string_view wanted) { return rest_.starts_with(wanted) && (rest_.remove_prefix(wanted.size()), true); }
  /// Skips to the end if the character does not occur.
  void skip_past(char wanted) { take(std::min(rest_.find(wanted), rest_.size() - 1) + 1); }
  std::string_view digits() { return take(rest_.find_first_not_of("0123456789")); }
  std::string_view letters() {
    return take(rest_.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"));
  }
  /// Reads a number of `fewest` to `most` digits. `most` must not exceed nine.
  std::optional<int> number(std::size_t fewest, std::size_t most) {
    const std::size_t count = std::min({rest_.find_first_not_of("0123456789"), rest_.size(), most});
    if (count < fewest) return std::nullopt;
    int value = 0;
    for (const char digit : take(count)) value = 10 * value + (digit - '0');
    return value;
  }
  /// Reads `8`, `08`, `0800` or `08:00`. It may advance even if it fails.
  std::optional<Duration> unsigned_offset() {
    const std::optional<int> hours = number(1, 2);
    const std::optional<int> minutes = skip(":") ? number(2, 2) : number(2, 2).value_or(0);
    if (!hours || !minutes || *hours > 23 || *minutes > 59) return std::nullopt;
    return std::chrono::minutes{60 * *hours + *minutes};
  }
  /// Reads a sign followed by such an offset.
  std::optional<Duration> offset() {
    TextCursor ahead = *this;
    const bool west = ahead.skip("-");
    const std::optional<Duration> size = west || ahead.skip("+") ? ahead.unsigned_offset() : std::nullopt;
    if (!size) return std::nullopt;
    *this = ahead;
    return west ? -*size : *size;
  }

 private:
  std::string_view take(std::size_t count) {
    const std::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(taken.size());
    return taken;
  }

  std::string_view rest_;
};

}  // namespace waybill::backends
