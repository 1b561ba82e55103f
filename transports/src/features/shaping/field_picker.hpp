#pragma once
// The option `fields` keeps only some members of a payload.

#include <string>
#include <string_view>
#include <vector>

namespace waybill::transports {

/// Splits a name like `a.b.c`. Returns nothing if a part is empty or there are more than kMaxNestingDepth.
[[nodiscard]] std::vector<std::string> split_dotted_name(std::string_view name);

/// Immutable, thread-safe.
class FieldPicker {
 public:
  /// Takes a list like `a,b.c`. Throws ConfigError for an invalid name.
  explicit FieldPicker(std::string_view list);

  /// Takes valid JSON. Throws InvalidEvent unless it is an object or an array.
  [[nodiscard]] std::string pick(std::string_view payload) const;

 private:
  struct Member {
    std::string name;
    bool keeps_whole_value{false};
    std::vector<Member> members{};  ///< These are wanted of it, sorted by name, unless `keeps_whole_value` is set.
    bool operator<(const std::string& other) const { return name < other; }
  };
  static void append_picked(const Member& wanted, std::string_view value, std::string& out);

  Member root_;
};

}  // namespace waybill::transports
