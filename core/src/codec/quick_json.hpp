#pragma once
// The fast way through nearly all JSON that comes in.

#include <string_view>

namespace waybill {

/// Returns true if simdjson takes the text; strings keep to UTF-8. simdjson needs a tenth of nlohmann_json's time,
/// which was a fifth of a whole cycle. It is stricter (integers beyond 64 bits) and shallower here, so that only its
/// yes counts. Whoever asks has looked for a byte-order mark, which it skips.
[[nodiscard]] bool parses_quickly(std::string_view text);

}  // namespace waybill
