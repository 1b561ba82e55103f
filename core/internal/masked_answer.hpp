#pragma once
// Turns a destination's answer into text that is safe for a failure reason or a log. Receivers, brokers and programs
// often echo what they got in an error, so whatever was sent, such as a token or the payload, is masked. This header is
// internal.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::detail {

/// So many bytes of an answer's body are kept: what is shown, and room for an echo in front of it.
inline constexpr std::size_t kHead = 2048;

/// Finds what was sent in an answer, whatever blanks, letter case and escapes of JSON, URLs or HTML it has there.
/// Thread-compatible.
class MaskedAnswer {
 public:
  /// Takes any bytes, of which the first kHead count. `is_cut` says that the answer went on.
  MaskedAnswer(std::string_view text, bool is_cut);

  /// Masks the whole secret if it has at least 4 characters, any 16 of them in a row, and what follows a blank or =.
  void hide_secret(std::string_view secret);
  /// Masks any 16 characters in a row of a request's body, all of a shorter one, and each value of 8 characters that is
  /// not just a word. The name of a member stays.
  void hide_body(std::string_view body);
  /// Returns the text with `***` for each match.
  [[nodiscard]] std::string masked() const;
  /// Returns the same as one printable line of at most 200 characters.
  [[nodiscard]] std::string shown() const;

 private:
  struct ByteRange {
    std::uint16_t begin;
    std::uint16_t end;
  };
  void hide_short_values(std::string_view sent);
  void mask_occurrences(std::string_view piece, std::size_t shortest);
  [[nodiscard]] std::vector<bool> bytes_matching(std::string_view sent, std::size_t shortest) const;
  [[nodiscard]] bool is_whole_word(std::size_t at, std::size_t size) const;

  std::string text_;
  bool is_truncated_;
  std::string normalized_text_;           ///< The text is compared in this normalized form.
  std::vector<ByteRange> source_ranges_;  ///< The list gives the range in `text_` of each byte of `normalized_text_`.
  std::vector<bool> is_byte_masked_;      ///< The mask says which bytes of `normalized_text_` are masked.
};

/// Returns an outcome's reason as it may be recorded: without what it quotes of the payload, and of the logins in URLs.
[[nodiscard]] std::string without_payload(std::string_view reason, const std::string& payload);

}  // namespace waybill::detail
