#pragma once
// Compares the texts in sql/ with those that a database was given.

#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::test {

/// White space made even, so that texts can be compared.
[[nodiscard]] std::string even_space(std::string_view sql);
/// True when `text` is `pattern` with every `{name}` replaced by something.
[[nodiscard]] bool fits(std::string_view text, std::string_view pattern);
/// True when `text` holds the pattern's fixed parts, in order.
[[nodiscard]] bool holds(std::string_view text, std::string_view pattern);
/// The statements of a script. No text of ours has a semicolon in a literal.
[[nodiscard]] std::vector<std::string> statements_of(std::string_view script);

/// True when all statements of the named query are among the texts, or parts of them unless they are `whole`.
[[nodiscard]] bool was_run(const std::set<std::string>& texts, std::string_view name, std::string_view query,
                           bool whole = true);

}  // namespace waybill::test
