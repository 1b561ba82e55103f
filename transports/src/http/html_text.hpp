#pragma once
// Finds the words of an HTML error page, so that a failure's reason has them instead of markup.

#include <cstddef>
#include <string>
#include <string_view>

namespace waybill::transports {

/// So many bytes of a page are kept. Its words may stand behind long styles and scripts.
inline constexpr std::size_t kHeadOfPage = 32 << 10;

/// Returns whether the start of a body is that of an HTML page. Servers name the type of error pages unreliably.
[[nodiscard]] bool is_html(std::string_view head);

/// Returns the text of a page on one line, without tags, comments, styles and scripts. The title is left out if the
/// text repeats it. Takes any bytes, also a page that is cut off.
[[nodiscard]] std::string words_of_html(std::string_view page);

}  // namespace waybill::transports
