#pragma once
// The fast way through nearly all JSON that comes in.

#include <simdjson.h>

#include <optional>
#include <string_view>

namespace waybill {

/// What the text holds, until the next call on this thread; strings keep to UTF-8. simdjson takes a tenth of
/// nlohmann_json's time, which was a fifth of a whole cycle. It is stricter (integers beyond 64 bits) and shallower
/// here, so that only its yes counts. Whoever asks has looked for a byte-order mark, which it skips.
[[nodiscard]] std::optional<simdjson::dom::element> parse_quickly(std::string_view text);

}  // namespace waybill
