#pragma once
// Turns the body of an HTTP response into text, which MaskedAnswer then makes safe for a failure reason.

#include <string>
#include <string_view>

#include "waybill/detail/masked_answer.hpp"

namespace waybill::transports {

using detail::kHead;
using detail::MaskedAnswer;

/// Converts the start of a body to UTF-8. Its character set is that of its byte-order mark, of `content_type`, or of an
/// XML or HTML declaration in it. Bytes that can't be converted stay as they are.
[[nodiscard]] std::string answer_in_utf8(std::string_view head, std::string_view content_type, bool is_cut);

}  // namespace waybill::transports
