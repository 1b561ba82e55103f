#include "http/answer_text.hpp"

#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "waybill/limits.hpp"

namespace waybill::transports {

std::string_view recordable_text(std::string_view head, std::string_view content_type, bool is_cut) {
  constexpr std::string_view kNulAndEscape{"\0\x1B", 2};
  const std::string_view text = is_cut ? whole_characters(head) : head;
  const bool is_plain = utf8_length(text) && text.find_first_of(kNulAndEscape) == std::string_view::npos;
  return is_plain && detail::folded(detail::cut_word(content_type, ';')) != "text/html" ? text : std::string_view{};
}

}  // namespace waybill::transports
