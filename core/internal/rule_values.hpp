#pragma once
// Parses, validates and normalizes the values of a store's rules (rules.hpp). This header is internal to Waybill and
// not meant for users.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/rules.hpp"

namespace waybill::detail {

/// A rule's name may have any letter case, and `-` or `_`.
[[nodiscard]] bool is_same_rule_name(std::string_view one, std::string_view other);
/// Returns nullptr for an unknown name.
[[nodiscard]] const RuleSpec* find_rule_spec(std::string_view name);
/// Returns the one spelling in which a value is stored and compared. Throws ConfigError.
[[nodiscard]] std::string canonical_value(const RuleSpec& spec, std::string_view text);

/// Returns a warning for each retired rule whose stored value is not what Waybill does.
[[nodiscard]] std::vector<Finding> retired_rule_findings(const StoreRules& rules);

/// Returns a size as parse_bytes() reads it, in the largest unit that is exact.
[[nodiscard]] std::string exact_size(std::uint64_t bytes);

/// Reads the patterns of `drop_order`. Throws ConfigError.
[[nodiscard]] std::vector<RoutePattern> parse_drop_order(std::string_view text);
[[nodiscard]] std::string drop_order_text(const std::vector<RoutePattern>& classes);
/// Throws ConfigError for too many patterns, and for one that is repeated, too long or not printable.
void require_valid_drop_order(const std::vector<RoutePattern>& classes);

struct BatchRange {
  std::size_t smallest{0};
  std::size_t largest{0};
};
/// Reads `100..1000`, or one number for both. Throws ConfigError.
[[nodiscard]] BatchRange parse_batch_range(std::string_view text);

}  // namespace waybill::detail
