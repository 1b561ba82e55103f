#pragma once
// Decides whether the body of an HTTP response is text that MaskedAnswer can make safe for a failure reason.

#include <string_view>

#include "core/internal/masked_answer.hpp"

namespace waybill::transports {

using detail::kHead;
using detail::MaskedAnswer;

/// Returns the start of a body if it may be recorded, and otherwise nothing. Masking finds a secret only in plain
/// UTF-8. So a body is left out if it is not UTF-8, if it has NUL or ESC, as UTF-16 and ISO-2022 do, or if it is
/// `text/html`, whose tags can split a secret.
[[nodiscard]] std::string_view recordable_text(std::string_view head, std::string_view content_type, bool is_cut);

}  // namespace waybill::transports
