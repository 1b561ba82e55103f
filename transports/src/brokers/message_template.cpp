// Parses and fills templates such as `{header.id}` or `{body.order.id}`, which take values from a received message.
//
// `{topic.1}` is the topic's second level, and `{body.items.0}` the first element of an array. `{key|topic}` is the
// first of those values that is not empty. If a placeholder has no value, the whole template yields an empty text.

#include "brokers/message_template.hpp"

#include <strings.h>

#include <algorithm>
#include <array>
#include <optional>

#include "brokers/checkpoint_text.hpp"
#include "common/json_text.hpp"
#include "core/internal/quoting.hpp"
#include "waybill/json.hpp"
#include "waybill/transports/message_mapping.hpp"

namespace waybill::brokers {
namespace {

constexpr std::array<std::pair<std::string_view, std::string Message::*>, 5> kMessageFields{{
    {"topic", &Message::topic},
    {"routing_key", &Message::routing_key},
    {"key", &Message::key},
    {"id", &Message::id},
    {"position", &Message::position},
}};

bool is_message_placeholder(std::string_view name) {
  const bool has_path = name.find('.') != std::string_view::npos;
  const std::string_view field = cut_word(name, '.');
  if (field == "header" || field == "body") return !name.empty();
  if (has_path)
    return (field == "topic" || field == "routing_key") && detail::parse_number<std::size_t>(name).has_value();
  return std::any_of(kMessageFields.begin(), kMessageFields.end(), [&](const auto& one) { return one.first == field; });
}

std::string_view json_child(std::string_view json, std::string_view name) {
  if (const auto index = detail::parse_number<std::size_t>(name); index && json.starts_with('[')) {
    const std::vector<std::string_view> elements = split_array(json, SIZE_MAX);
    return *index < elements.size() ? elements[*index] : std::string_view{};
  }
  std::string_view found;
  for (const auto& [key, value] : json_fields(json, SIZE_MAX))
    if (key == name) found = value;
  return found;
}

std::string json_scalar_at_path(std::string_view json, std::string_view path) {
  json = detail::trim(json);
  while (!path.empty()) json = detail::trim(json_child(json, cut_word(path, '.')));
  if (json.starts_with('"')) return json_unquote(json);
  return std::string{json == "null" || json.starts_with('{') || json.starts_with('[') ? "" : json};
}

/// MQTT parts the levels of a topic by slashes and allows dots in them; the other brokers use dots.
std::string_view topic_level_at(std::string_view topic, std::size_t index) {
  const char separator = topic.find('/') == std::string_view::npos ? '.' : '/';
  for (; index > 0 && !topic.empty(); --index) cut_word(topic, separator);
  return cut_word(topic, separator);
}

std::string placeholder_value(std::string_view name, const Message& message, std::string_view json) {
  const std::string_view field = cut_word(name, '.');
  if (field == "body") return json_scalar_at_path(json, name);
  for (const auto& [known, member] : kMessageFields)
    if (known == field)
      return name.empty()
                 ? message.*member
                 : std::string{topic_level_at(message.*member, detail::parse_number<std::size_t>(name).value_or(0))};
  const auto last = std::find_if(message.headers.rbegin(), message.headers.rend(),
                                 [&](const auto& header) { return same_header_name(header.first, name); });
  return last == message.headers.rend() ? std::string{} : last->second;
}

}  // namespace

MessageTemplate::MessageTemplate(std::string_view option, std::string_view text) : text_(text) {
  const auto refusal = [&](const std::string& what) {
    return ConfigError(std::string{option} + ": " + what +
                       "; write {topic}, {topic.N}, {routing_key}, {key}, {id}, {position}, {header.NAME} or "
                       "{body.PATH}, or several as {key|topic}");
  };
  while (!text.empty()) {
    const std::size_t open = text.find_first_of("{}");
    TextAndPlaceholder& part = parts_.emplace_back(TextAndPlaceholder{std::string{text.substr(0, open)}, {}});
    if (open == std::string_view::npos) break;
    const std::size_t close = text.find_first_of("{}", open + 1);
    if (text[open] != '{' || close == std::string_view::npos || text[close] != '}')
      throw refusal("its braces are not in pairs");
    std::string_view names = text.substr(open + 1, close - open - 1);
    do {
      if (!is_message_placeholder(part.placeholder_names.emplace_back(cut_word(names, '|'))))
        throw refusal("{" + printable_line(part.placeholder_names.back()) + "} is not a part of a message");
    } while (!names.empty());
    text.remove_prefix(close + 1);
  }
}

std::string MessageTemplate::fill(const Message& message, std::string_view json) const {
  std::string filled;
  for (const TextAndPlaceholder& part : parts_) {
    std::string value;
    for (const std::string& name : part.placeholder_names)
      if (value.empty()) value = placeholder_value(name, message, json);
    if (value.empty() && !part.placeholder_names.empty()) return {};
    filled.append(part.text).append(as_text(value));
  }
  return filled;
}

bool same_header_name(std::string_view a, std::string_view b) {
  return a.size() == b.size() && (a.empty() || ::strncasecmp(a.data(), b.data(), a.size()) == 0);
}

}  // namespace waybill::brokers
