// Makes a receiver's answer safe to store as a failure reason. Receivers often echo the request, with its secrets and
// payload, in another encoding. So both texts are normalized (escapes decoded, blanks dropped, lower case), and each
// stretch of the answer that also occurs in the request is replaced by `***`.
//
// MaskedAnswer keeps the first kHead bytes of the answer in `text_`, and their normalized form in `normalized_text_`.
// For each normalized byte, `source_ranges_` says which bytes of `text_` it came from, and `is_byte_masked_` whether
// hide_secret() or hide_body() has found it in the request. shown() then maps the masked bytes back to `text_`.

#include "core/internal/masked_answer.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "base/ascii.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/redaction.hpp"
#include "core/internal/text.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/error.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"

namespace waybill::detail {
namespace answer {
namespace {

constexpr std::size_t kMaxShownCharacters = 200;
constexpr std::size_t kMatchWindowBytes = 16;       ///< A common substring of this length is no coincidence.
constexpr std::size_t kMinSubstringMatchBytes = 6;  ///< A shorter match counts only as a whole word.
constexpr std::size_t kMinWholeWordMatchBytes = 4;
constexpr std::size_t kMinValueBytes = 8;  ///< Shorter values of a body are mostly amounts, codes and ids.
constexpr std::size_t kNotFound = std::string_view::npos;

char lower(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; }

bool continues(char c) { return (static_cast<unsigned char>(c) & 0xC0U) == 0x80; }

/// Returns the value of so many hexadecimal digits at `at`, or -1 if they are not there.
int hex_at(std::string_view text, std::size_t at, std::size_t digits) {
  if (at + digits > text.size()) return -1;
  return static_cast<int>(detail::parse_number<unsigned>(text.substr(at, digits), 16).value_or(-1U));
}

struct DecodedEscape {
  std::size_t size;
  std::string decoded;
};

/// Decodes `\uXXXX`, or a surrogate pair of two such escapes. `\n`, `\r` and `\t` are blanks and decode to nothing. Of
/// any other escape only the backslash is dropped.
DecodedEscape backslash_escape(std::string_view text) {
  if (text.size() > 1 && (text[1] == 'n' || text[1] == 'r' || text[1] == 't')) return {2, {}};
  const int code = text.starts_with("\\u") ? hex_at(text, 2, 4) : -1;
  if (code < 0) return {1, {}};
  const bool is_pair = code >> 10 == 0x36 && text.substr(6).starts_with("\\u") && hex_at(text, 8, 4) >= 0;
  const std::size_t size = is_pair ? 12 : 6;
  return {size, json_unquote('"' + std::string{text.substr(0, size)} + '"')};
}

/// Decodes the escape with which the text begins. A character that begins none stands for itself.
DecodedEscape escape_at(std::string_view text) {
  if (text.front() == '\\') return backslash_escape(text);
  if (text.front() == '%') {
    std::size_t at = 1;
    while (hex_at(text, at, 2) == '%' && hex_at(text, at + 2, 2) >= 0) at += 2;  // it was escaped more than once
    const int byte = hex_at(text, at, 2);
    return byte < 0 ? DecodedEscape{1, "%"} : DecodedEscape{at + 2, std::string(1, static_cast<char>(byte))};
  }
  constexpr auto kEntities = std::to_array<std::pair<std::string_view, char>>({{"&amp;", '&'},
                                                                               {"&quot;", '"'},
                                                                               {"&#34;", '"'},
                                                                               {"&apos;", '"'},
                                                                               {"&#39;", '"'},
                                                                               {"&#039;", '"'},
                                                                               {"&#x27;", '"'},
                                                                               {"&lt;", '<'},
                                                                               {"&gt;", '>'},
                                                                               {"&#x2F;", '/'},
                                                                               {"&#x3D;", '='}});
  for (const auto& [entity, decoded] : kEntities)
    if (text.starts_with(entity)) return {entity.size(), std::string(1, decoded)};
  return {1, "&"};
}

/// Calls `take(byte, begin, end)` with each byte of the normalized text and the range that it came from.
template <class Take>
void for_each_normalized_byte(std::string_view text, const Take& take) {
  const auto put = [&](char c, std::size_t begin, std::size_t end) {
    const bool is_blank = static_cast<unsigned char>(c) <= ' ' || c == '+';  // as forms write a blank
    if (!is_blank && c != '\\') take(c == '\'' ? '"' : lower(c), begin, end);
  };
  for (std::size_t at = 0; at < text.size();) {
    if (const char c = text[at]; c != '\\' && c != '%' && c != '&') {
      put(c, at, at + 1);
      ++at;
      continue;
    }
    const DecodedEscape escape = escape_at(text.substr(at));
    for (const char c : escape.decoded) put(c, at, at + escape.size);
    at += escape.size;
  }
}

std::string normalized_for_matching(std::string_view text) {
  std::string all(text.size(), '\0');  // no escape is shorter than its meaning
  char* end = all.data();
  for_each_normalized_byte(text, [&end](char c, std::size_t, std::size_t) { *end++ = c; });
  all.resize(static_cast<std::size_t>(end - all.data()));
  return all;
}

/// A hash set of all substrings of kMatchWindowBytes bytes in a text of at most kHead, so that one pass searches
/// another text for them all.
class SubstringIndex {
 public:
  explicit SubstringIndex(std::string_view text)
      : text_(text), slots_(std::bit_ceil(std::max<std::size_t>(8 * text.size(), 1024))) {
    for (std::size_t at = 0; at + kMatchWindowBytes <= text.size(); ++at)
      slot_of(&text[at]).end = static_cast<std::uint16_t>(at + kMatchWindowBytes);
  }

  /// Narrows the set to the substrings that also occur in `other`.
  void retain_substrings_of(std::string_view other) {
    for (Slot& slot : slots_) slot.is_in_other_text = false;
    for (std::size_t at = 0; at + kMatchWindowBytes <= other.size(); ++at) slot_of(&other[at]).is_in_other_text = true;
  }

  /// Returns whether the set has the "run" of kMatchWindowBytes bytes that begins at this address.
  [[nodiscard]] bool has(const char* run) {
    const Slot& slot = slot_of(run);
    return slot.end != 0 && slot.is_in_other_text;
  }

 private:
  struct Slot {
    std::uint16_t end{0};  ///< The slot's run ends here in the text; a free slot has 0.
    bool is_in_other_text{true};
  };

  /// Returns the slot of an equal run, or else a free one.
  Slot& slot_of(const char* run) {
    std::array<std::uint64_t, 2> halves{};
    std::memcpy(halves.data(), run, kMatchWindowBytes);
    const std::uint64_t hash = halves[0] * 0x9E3779B97F4A7C15U + halves[1] * 0xC2B2AE3D27D4EB4FU;
    for (auto at = static_cast<std::size_t>(hash >> 48U);; ++at) {
      Slot& slot = slots_[at & (slots_.size() - 1)];
      if (slot.end == 0 || std::memcmp(&text_[slot.end - kMatchWindowBytes], run, kMatchWindowBytes) == 0) return slot;
    }
  }

  std::string_view text_;
  std::vector<Slot> slots_;
};

/// Returns whether the matched text is only the name of a member of the request's body, and so may be shown. A name
/// like `shipping_address_line_2` tells what is wrong. One with more than two digits or with other punctuation than `_`
/// and `-` may be an id or an address that is used as a key, and does not count.
bool is_json_key_of_body(std::string_view text, std::string_view body) {
  const auto fits = [](char c) { return is_alnum(c) || c == '_' || c == '-'; };
  return std::all_of(text.begin(), text.end(), fits) && std::count_if(text.begin(), text.end(), is_digit) <= 2 &&
         body.find('"' + std::string{text} + "\":") != kNotFound;
}

}  // namespace
}  // namespace answer

MaskedAnswer::MaskedAnswer(std::string_view text, bool is_cut)
    : text_(text.size() > kHead ? whole_characters(text.substr(0, kHead)) : text),
      is_truncated_(is_cut || text.size() > kHead) {
  source_ranges_.reserve(text_.size());
  answer::for_each_normalized_byte(text_, [this](char c, std::size_t begin, std::size_t end) {
    normalized_text_ += c;
    source_ranges_.push_back({static_cast<std::uint16_t>(begin), static_cast<std::uint16_t>(end)});
  });
  is_byte_masked_.resize(normalized_text_.size());
}

bool MaskedAnswer::is_whole_word(std::size_t at, std::size_t size) const {
  const std::size_t begin = source_ranges_[at].begin;
  const std::size_t end = source_ranges_[at + size - 1].end;
  return (begin == 0 || !is_alnum(text_[begin - 1])) && (end == text_.size() || !is_alnum(text_[end]));
}

/// Returns for each byte of `normalized_text_` whether it lies in a match with `sent`, which is normalized too. If both
/// have kMatchWindowBytes bytes, any common substring of that length is a match. Otherwise all of `sent` must occur,
/// and it must have at least `shortest` bytes.
std::vector<bool> MaskedAnswer::bytes_matching(std::string_view sent, std::size_t shortest) const {
  std::vector<bool> marks(normalized_text_.size());
  if (sent.size() >= answer::kMatchWindowBytes && normalized_text_.size() >= answer::kMatchWindowBytes) {
    // The shorter of the two texts is indexed, because a request's body may have any size.
    const bool is_longer = sent.size() > normalized_text_.size();
    answer::SubstringIndex runs(is_longer ? std::string_view{normalized_text_} : sent);
    if (is_longer) runs.retain_substrings_of(sent);
    for (std::size_t at = 0; at + answer::kMatchWindowBytes <= normalized_text_.size(); ++at)
      if (runs.has(&normalized_text_[at]))
        std::fill_n(marks.begin() + static_cast<std::ptrdiff_t>(at), answer::kMatchWindowBytes, true);
  } else if (sent.size() >= shortest) {
    for (std::size_t at = normalized_text_.find(sent); at != answer::kNotFound;
         at = normalized_text_.find(sent, at + 1))
      if (sent.size() >= answer::kMinSubstringMatchBytes || is_whole_word(at, sent.size()))
        std::fill_n(marks.begin() + static_cast<std::ptrdiff_t>(at), sent.size(), true);
  }
  return marks;
}

void MaskedAnswer::mask_occurrences(std::string_view piece, std::size_t shortest) {
  const std::string sent = answer::normalized_for_matching(piece);
  if (sent.size() < shortest) return;
  const std::vector<bool> marks = bytes_matching(sent, shortest);
  for (std::size_t at = 0; at < marks.size(); ++at)
    if (marks[at]) is_byte_masked_[at] = true;
  // A truncated answer may end with the first few bytes of the piece, too few to have matched above.
  for (std::size_t size = 2; is_truncated_ && size < std::min(sent.size(), answer::kMatchWindowBytes); ++size)
    if (normalized_text_.ends_with(std::string_view{sent}.substr(0, size)))
      std::fill(is_byte_masked_.end() - static_cast<std::ptrdiff_t>(size), is_byte_masked_.end(), true);
}

void MaskedAnswer::hide_secret(std::string_view secret) {
  if (normalized_text_.size() < answer::kMinWholeWordMatchBytes) return;
  mask_occurrences(secret, answer::kMinWholeWordMatchBytes);
  // A receiver may quote only the KEY of `Bearer KEY`, `code=KEY` or `session=KEY; lang=en`, so each word after a blank
  // or `=` is masked on its own too.
  secret.remove_prefix(std::min(secret.find_first_not_of(' '), secret.size()));
  for (std::size_t mark = secret.find_first_of(" ="); mark != answer::kNotFound; mark = secret.find_first_of(" =")) {
    secret.remove_prefix(mark + 1);
    mask_occurrences(secret.substr(0, secret.find_first_of(" ;,")), answer::kMinSubstringMatchBytes);
  }
}

void MaskedAnswer::hide_body(std::string_view body) {
  // Most answers to a success are too short to hold a run of a body, which then need not be read.
  if (normalized_text_.size() < (body.size() > kHead ? answer::kMatchWindowBytes : answer::kMinSubstringMatchBytes))
    return;
  const std::string sent = answer::normalized_for_matching(body);
  const std::vector<bool> marks = bytes_matching(sent, answer::kMinSubstringMatchBytes);
  constexpr std::string_view kPunctuation = "{}[],:\"";
  // Each stretch of matching bytes is masked without the JSON punctuation at its ends, unless it is just
  // a member's name.
  for (std::size_t begin = 0, end = 0; begin < marks.size(); begin = std::max(end, begin + 1)) {
    for (end = begin; end < marks.size() && marks[end];) ++end;
    std::string_view match = std::string_view{normalized_text_}.substr(begin, end - begin);
    match.remove_prefix(std::min(match.find_first_not_of(kPunctuation), match.size()));
    match = match.substr(0, match.find_last_not_of(kPunctuation) + 1);
    if (!match.empty() && !answer::is_json_key_of_body(match, sent))
      std::fill_n(is_byte_masked_.begin() + (match.data() - normalized_text_.data()), match.size(), true);
  }
  hide_short_values(sent);
}

// A value that is quoted alone, such as a phone number, is shorter than the runs that hide_body() looks for. A single
// word stays, because `rejected` or `timeout` in a payload must not blot out the same word of an error.
void MaskedAnswer::hide_short_values(std::string_view sent) {
  const auto is_letter = [](char c) { return is_alpha(c) || c == '_'; };
  for (std::size_t begin = 0, end = 0; begin < sent.size(); begin = end + 1) {
    end = std::min(sent.find_first_of("{}[],:\"", begin), sent.size());
    const std::string_view value = sent.substr(begin, end - begin);
    if (value.size() < answer::kMinValueBytes || value.size() >= answer::kMatchWindowBytes ||
        sent.substr(end).starts_with("\":") || std::all_of(value.begin(), value.end(), is_letter))
      continue;
    for (std::size_t at = 0; (at = normalized_text_.find(value, at)) != answer::kNotFound; ++at)
      std::fill_n(is_byte_masked_.begin() + static_cast<std::ptrdiff_t>(at), value.size(), true);
  }
}

std::string MaskedAnswer::masked() const {
  std::string text;
  std::size_t done = 0;
  for (std::size_t at = 0; at < is_byte_masked_.size(); ++at) {
    if (!is_byte_masked_[at]) continue;
    // A match may begin and end within a character: it shares only some bytes with that which was sent.
    std::size_t begin = std::max<std::size_t>(source_ranges_[at].begin, done);
    while (begin > done && answer::continues(text_[begin])) --begin;
    if (at == 0 || !is_byte_masked_[at - 1]) text.append(text_, done, begin - done).append("***");
    done = std::max<std::size_t>(done, source_ranges_[at].end);
    while (done < text_.size() && answer::continues(text_[done])) ++done;
  }
  return text.append(text_, done);
}

std::string MaskedAnswer::shown() const {
  std::string text = masked();
  std::replace_if(text.begin(), text.end(), is_json_blank, ' ');
  const std::size_t first = std::min(text.find_first_not_of(' '), text.size());
  text = printable_line(std::string_view{text}.substr(first, 4 * answer::kMaxShownCharacters));
  std::size_t end = 0;
  for (std::size_t count = 0;
       end < text.size() && (answer::continues(text[end]) || count++ < answer::kMaxShownCharacters);)
    ++end;
  text.resize(end);
  return text.erase(text.find_last_not_of(' ') + 1);
}

std::string without_payload(std::string_view reason, const std::string& payload) {
  MaskedAnswer answer(without_secrets(reason), false);
  answer.hide_body(payload);
  try {
    if (const std::optional<BinaryBody> binary = binary_body(payload)) answer.hide_body(binary->bytes);
  } catch (const InvalidEvent&) {
    // Bytes that can't be decoded were never sent.
  }
  return answer.masked();
}

}  // namespace waybill::detail
