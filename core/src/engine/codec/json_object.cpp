// Splits a JSON object into its members, and writes one member by member (see json_object.hpp). A text is validated as
// a whole first, so the functions that split it only have to look for quotes, brackets and commas.

#include "engine/codec/json_object.hpp"

#include <algorithm>
#include <set>

#include "base/utf8.hpp"
#include "core/internal/byte_scan.hpp"
#include "core/internal/text.hpp"
#include "waybill/limits.hpp"

namespace waybill {
namespace {

JsonKind kind_of(std::string_view value) {
  switch (value.front()) {
    case '[':
      return JsonKind::array;
    case '{':
      return JsonKind::object;
    case '"':
      return JsonKind::string;
    case 't':
    case 'f':
      return JsonKind::boolean;
    case 'n':
      return JsonKind::null;
    default:
      return value.find_first_of(".eE") == std::string_view::npos ? JsonKind::integer : JsonKind::floating;
  }
}

/// Returns the first `most` members of `text`, which must be a valid JSON object.
std::vector<JsonMember> split_object(std::string_view text, std::size_t most = SIZE_MAX) {
  std::vector<JsonMember> members;
  members.reserve(12);
  for (std::size_t at = text.find('"'); at < text.size() && members.size() < most; at = text.find('"', at)) {
    const std::size_t colon = end_of_element(text, at, ':');
    const std::string_view key = detail::trim(text.substr(at, colon - at));
    at = end_of_element(text, colon + 1, '}');
    const std::string_view raw = detail::trim(text.substr(colon + 1, at - colon - 1));
    const JsonKind kind = kind_of(raw);
    members.push_back({json_unquote(key), key.substr(1, key.size() - 2), kind, raw,
                       kind == JsonKind::string ? json_unquote(raw) : std::string{}});
  }
  return members;
}

/// Leaves the last member of each key, and returns a key that had several.
std::optional<std::string> drop_duplicate_keys(std::vector<JsonMember>& members) {
  // An event has no more members than this. So few are compared pairwise, which needs no allocation.
  constexpr std::size_t kMaxMembersForLinearSearch = 32;
  std::optional<std::string> repeated;
  std::set<std::string_view> later;
  for (auto member = members.rbegin(); member != members.rend(); ++member) {
    const auto same = [&](const JsonMember& other) { return other.key == member->key; };
    if (members.size() > kMaxMembersForLinearSearch ? later.insert(member->key).second
                                                    : std::none_of(members.rbegin(), member, same))
      continue;
    repeated = member->key;
    member->raw = {};  // No valid value is empty, so this flags the member for removal.
  }
  std::erase_if(members, [](const JsonMember& member) { return member.raw.empty(); });
  return repeated;
}

std::vector<JsonMember> sorted_members(std::string_view object) {
  std::vector<JsonMember> members = split_object(object);
  drop_duplicate_keys(members);
  std::sort(members.begin(), members.end(), [](const JsonMember& a, const JsonMember& b) { return a.key < b.key; });
  return members;
}

/// Compares by value. Both texts must be valid JSON of bounded depth, because the comparison is recursive.
bool json_values_equal(std::string_view a, std::string_view b) {
  a = detail::trim(a);
  b = detail::trim(b);
  if (a == b) return true;
  const char opener = a.front() == b.front() ? a.front() : ' ';
  if (opener == '"') return json_unquote(a) == json_unquote(b);
  if (opener == '[') {
    const auto left = split_array(a, a.size());
    const auto right = split_array(b, b.size());
    return std::equal(left.begin(), left.end(), right.begin(), right.end(), json_values_equal);
  }
  if (opener != '{') return json_equal(a, b);
  const auto left = sorted_members(a);
  const auto right = sorted_members(b);
  return std::equal(left.begin(), left.end(), right.begin(), right.end(), [](const JsonMember& x, const JsonMember& y) {
    return x.key == y.key && json_values_equal(x.raw, y.raw);
  });
}

/// Returns the position of the quote that closes the string which opens at `at`, or the text's size. It uses find(),
/// because most bytes of a text are inside strings, and find() tests many at a time.
std::size_t find_closing_quote(std::string_view text, std::size_t at) {
  for (at = text.find('"', at + 1); at != std::string_view::npos; at = text.find('"', at + 1)) {
    const std::size_t backslashes = at - 1 - text.find_last_not_of('\\', at - 1);
    if (backslashes % 2 == 0) return at;
  }
  return text.size();
}

/// Returns whether the text is ASCII without control characters, quotes and backslashes, and so can be copied into a
/// JSON string unchecked. It tests eight bytes at a time; `eight` itself has a high bit set for each byte beyond ASCII.
bool needs_no_escape(std::string_view text) {
  using namespace detail::byte_scan;
  return !marks_any(
      text, [](std::uint64_t eight) { return eight | below(eight, ' ') | equal(eight, '"') | equal(eight, '\\'); });
}

}  // namespace

std::vector<JsonMember> parse_members_strictly(std::string_view text, std::size_t most) {
  if (const auto json = detail::CheckedJson::of(text)) return parse_members_strictly(*json, most);
  const auto fault = detail::trim(text).starts_with('[') ? std::nullopt : json_fault(text, kMaxJsonDepth + 1);
  throw InvalidEvent("", fault.value_or("not a JSON object"));
}

std::vector<JsonMember> parse_members_strictly(detail::CheckedJson json, std::size_t most) {
  const std::string_view value = detail::trim(json.text());
  if (!value.starts_with('{')) throw InvalidEvent("", "not a JSON object");
  std::vector<JsonMember> members = split_object(value, most);
  if (const auto repeated = drop_duplicate_keys(members))
    throw InvalidEvent(utf8::for_message(*repeated), "key '" + utf8::for_message(*repeated) + "' is given twice");
  return members;
}

std::optional<std::vector<JsonMember>> stored_members(std::string_view text) {
  if (!detail::trim(text).starts_with('{') || json_fault(text)) return std::nullopt;
  std::vector<JsonMember> members = split_object(text);
  drop_duplicate_keys(members);
  return members;
}

JsonFields json_fields(std::string_view text, std::size_t most) {
  JsonFields fields;
  if (!detail::trim(text).starts_with('{') || json_fault(text)) return fields;
  for (JsonMember& member : split_object(text, most)) fields.emplace_back(std::move(member.key), member.raw);
  return fields;
}

std::string object_of(const std::vector<JsonMember>& members) {
  JsonObjectWriter object{JsonObjectWriter::OnBadUtf8::strict, 256};
  for (const JsonMember& member : members) object.json(member.raw_key, member.raw);
  return std::move(object).finish();
}

const std::string& text_of(const JsonMember& member) {
  if (member.kind != JsonKind::string) throw_invalid_member(member.key, "must be a string");
  // The raw text is valid UTF-8, so only an escape can have made the decoded text invalid.
  const bool has_escapes = member.text.size() + 2 != member.raw.size();
  if (has_escapes && !utf8_length(member.text))
    throw_invalid_member(member.key, "holds half of a surrogate pair, as when a text is cut inside an emoji");
  return member.text;
}

std::int32_t int_of(const JsonMember& member) {
  const auto value = detail::parse_number<std::int32_t>(member.raw);
  if (!value) throw_invalid_member(member.key, "must be a whole number of 32 bits");
  return *value;
}

bool same_json(std::string_view a, std::string_view b) {
  return a == b || (!json_fault(a, kMaxJsonDepth) && !json_fault(b, kMaxJsonDepth) && json_values_equal(a, b));
}

std::size_t end_of_element(std::string_view text, std::size_t at, char close) {
  std::size_t depth = 0;
  for (; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '"')
      at = find_closing_quote(text, at);
    else if (depth == 0 && (c == ',' || c == close))
      return at;
    else if (c == '[' || c == '{')
      ++depth;
    else if ((c == ']' || c == '}') && depth > 0)
      --depth;
  }
  return text.size();
}

std::string on_one_line(std::string_view json) {
  std::string line{json};
  for (char& c : line)
    if (c == '\n' || c == '\r' || c == '\t') c = ' ';
  return line;
}

char* JsonObjectWriter::add_member(std::string_view key, std::size_t value_size) {
  constexpr std::string_view kBeforeKey = ",\"";
  constexpr std::string_view kBehindKey = "\":";
  const std::size_t begin = size_;
  size_ += kBeforeKey.size() + key.size() + kBehindKey.size() + value_size;
  if (line_.size() <= size_) line_.resize(size_ + 1);
  char* next = std::copy(kBeforeKey.begin(), kBeforeKey.end(), line_.data() + begin);
  next = std::copy(key.begin(), key.end(), next);
  return std::copy(kBehindKey.begin(), kBehindKey.end(), next);
}

void JsonObjectWriter::text(std::string_view key, std::string_view value) {
  if (!needs_no_escape(value)) return raw(key, nlohmann::json(value).dump(-1, ' ', false, on_invalid_utf8_));
  char* const quoted = add_member(key, value.size() + 2);
  *quoted = '"';
  *std::copy(value.begin(), value.end(), quoted + 1) = '"';
}

void JsonObjectWriter::json(std::string_view key, std::string_view json) {
  char* const begin = add_member(key, json.size());
  char* const end = std::copy(json.begin(), json.end(), begin);
  const auto is_layout = [](char c) { return c == '\n' || c == '\r' || c == '\t'; };
  if (detail::has_control_character(json)) std::replace_if(begin, end, is_layout, ' ');
}

std::string JsonObjectWriter::finish() && {
  line_.resize(std::max<std::size_t>(size_, 1) + 1);
  line_.front() = '{';
  line_.back() = '}';
  return std::move(line_);
}

}  // namespace waybill
