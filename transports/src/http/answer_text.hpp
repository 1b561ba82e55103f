#pragma once
// Turns the body of an HTTP response into text that is safe for a failure reason or a log. Receivers often echo the
// request in an error, so whatever was sent, such as a token or the payload, is masked.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::transports {

/// So many bytes of an answer's body are kept: what is shown, and room for an echo in front of it.
inline constexpr std::size_t kHead = 2048;

/// Converts the start of a body to UTF-8. Its character set is that of its byte-order mark, of `content_type`, or of an
/// XML or HTML declaration in it. Bytes that can't be converted stay as they are.
[[nodiscard]] std::string answer_in_utf8(std::string_view head, std::string_view content_type, bool is_cut);

/// Finds what was sent in an answer, whatever blanks, letter case and escapes of JSON, URLs or HTML it has there.
/// Thread-compatible.
class MaskedAnswer {
 public:
  /// Takes any bytes, of which the first kHead count. `is_cut` says that the answer went on.
  MaskedAnswer(std::string_view text, bool is_cut);

  /// Masks the whole secret if it has at least 4 characters, any 16 of them in a row, and what follows a blank or =.
  void hide_secret(std::string_view secret);
  /// Masks any 16 characters in a row of a request's body, or all of a shorter one. The name of a member stays.
  void hide_body(std::string_view body);
  /// Returns one printable line of at most 200 characters, with `***` for each match.
  [[nodiscard]] std::string shown() const;

 private:
  struct ByteRange {
    std::uint16_t begin;
    std::uint16_t end;
  };
  void mask_occurrences(std::string_view piece, std::size_t shortest);
  [[nodiscard]] std::vector<bool> bytes_matching(std::string_view sent, std::size_t shortest) const;
  [[nodiscard]] bool is_whole_word(std::size_t at, std::size_t size) const;

  std::string text_;
  bool is_truncated_;
  std::string normalized_text_;           ///< The text is compared in this normalized form.
  std::vector<ByteRange> source_ranges_;  ///< The list gives the range in `text_` of each byte of `normalized_text_`.
  std::vector<bool> is_byte_masked_;      ///< The mask says which bytes of `normalized_text_` are masked.
};

}  // namespace waybill::transports
