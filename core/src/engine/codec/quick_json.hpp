#pragma once
// A fast path for validating JSON. It accepts nearly all valid input, and the callers check whatever it does not accept
// with a slower, exact parser.

#include <string_view>

namespace waybill {

/// Returns true if simdjson accepts the text, which is then valid JSON and valid UTF-8. simdjson needs a tenth of
/// nlohmann_json's time. False proves nothing, because it is also the result for integers beyond 64 bits, for deep
/// nesting and for large texts. simdjson skips a byte-order mark, so the caller must check for one.
[[nodiscard]] bool is_accepted_by_simdjson(std::string_view text);

}  // namespace waybill
