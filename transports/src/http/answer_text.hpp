#pragma once
// A receiver's answer as text for a reason or a log: in its own words, but without what was sent to it.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::transports {

/// So many bytes of an answer's body are kept: what is shown, and room for an echo in front of it.
inline constexpr std::size_t kHead = 2048;

/// The start of a body as UTF-8. Its character set is that of its byte-order mark, of `content_type`, or of an XML or
/// HTML declaration in it. Bytes that can't be converted stay as they are.
[[nodiscard]] std::string answer_in_utf8(std::string_view head, std::string_view content_type, bool is_cut);

/// Finds what was sent in an answer, whatever blanks, letter case and escapes of JSON, URLs or HTML it has there.
/// Thread-compatible.
class MaskedAnswer {
 public:
  /// Takes any bytes, of which the first kHead count. `is_cut`: the answer went on.
  MaskedAnswer(std::string_view text, bool is_cut);

  /// Masks all of it from 4 characters on, any 16 of it in a row, and what follows a blank or a = in it.
  void hide_secret(std::string_view secret);
  /// Masks any 16 characters in a row of a request's body, or all of a shorter one. The name of a member stays.
  void hide_body(std::string_view body);
  /// One printable line of at most 200 characters, with `***` for each match.
  [[nodiscard]] std::string shown() const;

 private:
  struct Place {
    std::uint16_t begin;
    std::uint16_t end;
  };
  void hide_piece(std::string_view piece, std::size_t shortest);
  [[nodiscard]] std::vector<bool> matches_of(std::string_view sent, std::size_t shortest) const;
  [[nodiscard]] bool stands_alone(std::size_t at, std::size_t size) const;

  std::string text_;
  bool is_cut_;
  std::string folded_;         ///< the text as it is compared
  std::vector<Place> places_;  ///< in `text_`, by byte of `folded_`
  std::vector<bool> hidden_;   ///< by byte of `folded_`
};

}  // namespace waybill::transports
