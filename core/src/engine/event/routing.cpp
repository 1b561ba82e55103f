#include "waybill/routing.hpp"

#include <algorithm>

#include "base/utf8.hpp"
#include "waybill/error.hpp"

namespace waybill {
namespace {

bool matches_everything(std::string_view pattern) noexcept {
  return !pattern.empty() && pattern.find_first_not_of('*') == std::string_view::npos;
}

}  // namespace

bool glob_match(std::string_view pattern, std::string_view text) noexcept {
  std::size_t p = 0;
  std::size_t t = 0;
  std::size_t after_star = std::string_view::npos;  // where to go on when the last `*` takes one character more
  std::size_t star_text = 0;
  while (t < text.size()) {
    if (p < pattern.size() && pattern[p] == '*') {
      after_star = ++p;
      star_text = t;
    } else if (p < pattern.size() && pattern[p] == '?') {
      ++p;
      t = utf8::next_character(text, t);
    } else if (p < pattern.size() && pattern[p] == text[t]) {
      ++p;
      ++t;
    } else if (after_star != std::string_view::npos) {
      p = after_star;
      star_text = utf8::next_character(text, star_text);
      t = star_text;
    } else {
      return false;
    }
  }
  while (p < pattern.size() && pattern[p] == '*') ++p;
  return p == pattern.size();
}

RoutePattern RoutePattern::parse(std::string_view text) {
  RoutePattern pattern;
  const std::size_t colon = text.find(':');
  if (colon == std::string_view::npos) {
    pattern.topic = text;
  } else {
    pattern.channel = text.substr(0, colon);
    pattern.topic = text.substr(colon + 1);
  }
  if (pattern.channel.empty() || pattern.topic.empty())
    throw ConfigError("pattern '" + utf8::for_message(text) +
                      "' has an empty part; write TOPIC or CHANNEL:TOPIC, with * for any (`order.*`, `MQ:*`)");
  return pattern;
}

bool RoutePattern::matches(std::string_view publish_channel, std::string_view topic_or_empty) const noexcept {
  return glob_match(channel, publish_channel) && glob_match(topic, topic_or_empty);
}

bool RoutePattern::covers(const RoutePattern& other) const noexcept {
  // The other's wildcards as plain characters: only a `*` of ours takes them.
  const auto covers_part = [](std::string_view ours, std::string_view theirs) {
    return ours == theirs || (ours.find('?') == std::string_view::npos && glob_match(ours, theirs));
  };
  return covers_part(channel, other.channel) && covers_part(topic, other.topic);
}

std::string RoutePattern::to_string() const {
  if (channel == "*" && topic.find(':') == std::string::npos) return topic;
  return channel + ":" + topic;
}

bool accepts(const RouteFilter& filter, std::string_view publish_channel,
             const std::optional<std::string>& topic) noexcept {
  if (filter.empty()) return true;
  const std::string_view topic_or_empty = topic ? std::string_view{*topic} : std::string_view{};
  const auto matches = [&](const RouteRule& rule) { return rule.pattern.matches(publish_channel, topic_or_empty); };
  // Most events a worker meets are of the many other routes: the few rules that take tell at once.
  const auto taking =
      std::find_if(filter.begin(), filter.end(), [&](const RouteRule& rule) { return rule.take && matches(rule); });
  return taking != filter.end() && std::none_of(filter.begin(), taking, matches);
}

bool accepts_all(const RouteFilter& filter) noexcept {
  if (filter.empty()) return true;
  for (const RouteRule& rule : filter) {
    if (!rule.take || rule.endpoints || rule.retries) return false;
    if (matches_everything(rule.pattern.channel) && matches_everything(rule.pattern.topic)) return true;
  }
  return false;
}

}  // namespace waybill
