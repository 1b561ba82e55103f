#include "subscriptions/fields.hpp"

#include <strings.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "config/header_options.hpp"
#include "config/time_spellings.hpp"
#include "waybill/delivery_policy.hpp"
#include "waybill/url.hpp"

namespace waybill::cli {
namespace {

using GivenField = nlohmann::json;
using ShownField = nlohmann::ordered_json;

constexpr std::array<const char*, 2> kShapeOptions{"fields", "template"};
constexpr std::array<const char*, 2> kHeaderOptions{kHeaderKey, kBearerTokenKey};
constexpr std::size_t kMostAttempts = 1'000'000;

std::string field_text(const GivenField& value) {
  if (value.is_null()) return {};
  if (!value.is_string()) throw ConfigError("must be a text");
  return value.get<std::string>();
}

std::vector<std::string> field_list(const GivenField& value) {
  if (value.is_null() || value == "") return {};
  std::vector<std::string> texts;
  for (const GivenField& one : value.is_array() ? value : GivenField::array({value})) {
    if (!one.is_string()) throw ConfigError("must be a text, or a list of texts");
    texts.push_back(one.get<std::string>());
  }
  return texts;
}

ShownField text_or_null(const std::string& text) { return text.empty() ? ShownField() : ShownField(text); }

/// "" where `to` does not parse: that of a configured subscription is only for people.
std::string url_option(const std::string& to, const char* option) {
  try {
    const Url url = Url::parse(to);
    return url.option(option) != nullptr ? *url.option(option) : std::string{};
  } catch (const ConfigError&) {
    return {};
  }
}

void set_url_option(std::string& to, const char* option, const std::string& value) {
  if (value == url_option(to, option)) return;
  Url url = Url::parse(to);
  std::erase_if(url.query, [&](const auto& one) { return one.first == option; });
  if (!value.empty()) url.query.emplace_back(option, value);
  to = url.to_string();
}

/// Scheme, host and port.
bool is_same_server(const std::string& one, const std::string& other) {
  const Url a = Url::parse(one);
  const Url b = Url::parse(other);
  const std::uint16_t usual = a.scheme == "http" ? 80 : 443;
  return a.scheme == b.scheme && ::strcasecmp(a.host.c_str(), b.host.c_str()) == 0 &&
         a.port.value_or(usual) == b.port.value_or(usual);
}

/// A new address must not get members that the old one was kept from. Another server must not get the old one's
/// headers: whoever may change the address need not be able to read them.
void set_destination(const GivenField& value, Subscription& subscription) {
  std::string to = field_text(value);
  if (to.empty()) throw ConfigError("must be a URL, such as https://example.com/hook");
  if (to.find("***") != std::string::npos) throw ConfigError("*** stands for a secret that was hidden; write it out");
  (void)Url::parse(to);
  for (const char* option : kShapeOptions)
    if (url_option(to, option).empty()) set_url_option(to, option, url_option(subscription.to, option));
  for (const char* option : kHeaderOptions)
    if (const std::string kept = url_option(subscription.to, option);
        !kept.empty() && url_option(to, option).empty() && is_same_server(to, subscription.to))
      set_header_option(to, option, kept);
  subscription.to = std::move(to);
}

std::vector<std::string> headers_in(const Subscription& subscription) {
  const std::string lines = url_option(subscription.to, kHeaderKey);
  std::vector<std::string> headers;
  for (std::size_t begin = 0, end = 0; begin < lines.size(); begin = end + 1) {
    end = std::min(lines.find('\n', begin), lines.size());
    headers.push_back(lines.substr(begin, end - begin));
  }
  return headers;
}

/// Of a configured subscription the store knows not even the names.
std::string hidden_header(const std::string& line) {
  return line.find(':') == std::string::npos ? "***" : line.substr(0, line.find(':')) + ": ***";
}

/// `Name: ***`, as it is shown, keeps the value: one header can be changed without knowing the others.
void set_headers(const GivenField& value, Subscription& subscription) {
  const std::vector<std::string> before = headers_in(subscription);
  std::vector<std::string> headers = field_list(value);
  for (std::string& line : headers) {
    const std::size_t begin = line.find_first_not_of(' ', line.find(':') + 1);
    if (begin == std::string::npos || line.substr(begin) != "***") continue;
    const auto kept = std::find_if(before.begin(), before.end(), [&](const std::string& old) {
      return ::strcasecmp(hidden_header(old).c_str(), hidden_header(line).c_str()) == 0;
    });
    if (kept == before.end())
      throw ConfigError("'" + hidden_header(line) + "' keeps a value, but there is none for this server; write it out");
    line = *kept;
  }
  set_header_option(subscription.to, kHeaderKey, header_lines(headers));
}

ShownField hidden_headers(const Subscription& subscription) {
  ShownField list = ShownField::array();
  for (const std::string& line : headers_in(subscription)) list.push_back(hidden_header(line));
  return list;
}

void set_bearer_token(const GivenField& value, Subscription& subscription) {
  if (value != "***") return set_header_option(subscription.to, kBearerTokenKey, field_text(value));
  if (url_option(subscription.to, kBearerTokenKey).empty())
    throw ConfigError("*** keeps a token, but there is none for this server; write it out");
}

void set_chosen_members(const GivenField& value, Subscription& subscription) {
  std::string list;
  for (const std::string& one : field_list(value)) list += (list.empty() ? "" : ",") + one;
  set_url_option(subscription.to, "fields", list);
}

void set_template(const GivenField& value, Subscription& subscription) {
  if (value == "***") throw ConfigError("*** stands for a template that was hidden; write it out");
  set_url_option(subscription.to, "template", field_text(value));
  (void)Url::parse(subscription.to);  // it may have grown too long
}

void set_member_matches(const GivenField& value, Subscription& subscription) {
  subscription.wants.members.clear();
  for (const std::string& one : field_list(value)) subscription.wants.members.push_back(MemberMatch::parse(one));
}

ShownField member_matches_of(const Subscription& subscription) {
  ShownField list = ShownField::array();
  for (const MemberMatch& one : subscription.wants.members) list.push_back(one.to_string());
  return list;
}

void set_attempts(const GivenField& value, Subscription& subscription) {
  subscription.attempts.reset();
  if (value.is_null() || value == "") return;
  std::size_t count = 0;
  const std::string text = value.is_string() ? value.get<std::string>() : value.dump();
  if (const std::string problem = read_count(text, {1, kMostAttempts}, count); !problem.empty())
    throw ConfigError(problem);
  subscription.attempts = static_cast<std::int32_t>(count);
}

/// Whether it is the second word; nullopt: neither is given.
std::optional<bool> is_second_word(const GivenField& value, const std::string& first, const std::string& second) {
  const std::string text = field_text(value);
  if (text.empty()) return std::nullopt;
  if (text != first && text != second) throw ConfigError("is " + first + " or " + second + ", not '" + text + "'");
  return text == second;
}

struct SubscriptionField {
  const char* key;
  void (*set)(const GivenField& value, Subscription& subscription);
  ShownField (*get)(const Subscription& subscription);  ///< nullptr: it is not kept
};

template <auto kList>
constexpr SubscriptionField glob_field(const char* key) {
  return {key, [](const GivenField& value, Subscription& one) { one.wants.*kList = field_list(value); },
          [](const Subscription& one) { return ShownField(one.wants.*kList); }};
}

/// A key of DeliveryPolicy, which knows how to read and write it.
constexpr SubscriptionField policy_field(const char* key) { return {key, nullptr, nullptr}; }

void set_field(const SubscriptionField& field, const GivenField& value, Subscription& subscription) {
  if (field.set != nullptr) return field.set(value, subscription);
  DeliveryPolicy policy = policy_of(subscription);
  policy.set(field.key, field_text(value));
  set_policy(subscription, policy);
}

void set_max_age(const GivenField& value, Subscription& subscription) {
  subscription.max_age = parse_policy_duration(field_text(value));
}

/// In the order in which they are set: `to` before its options.
constexpr auto kSubscriptionFields = std::to_array<SubscriptionField>({
    {"name", [](const GivenField& value, Subscription& one) { one.name = field_text(value); },
     [](const Subscription& one) { return ShownField(one.name); }},
    {"to", set_destination, [](const Subscription& one) { return ShownField(shown_destination(one)); }},
    {"from", [](const GivenField& /*value*/, Subscription& /*one*/) {}, nullptr},
    glob_field<&Interest::channels>("channel"),
    glob_field<&Interest::topics>("topic"),
    glob_field<&Interest::event_types>("type"),
    glob_field<&Interest::aggregate_types>("aggregate_type"),
    {"where", set_member_matches, member_matches_of},
    {"fields", set_chosen_members, [](const Subscription& one) { return text_or_null(url_option(one.to, "fields")); }},
    {"template", set_template, [](const Subscription& one) { return text_or_null(url_option(one.to, "template")); }},
    {kHeaderKey, set_headers, hidden_headers},
    {kBearerTokenKey, set_bearer_token,
     [](const Subscription& one) { return text_or_null(url_option(one.to, kBearerTokenKey).empty() ? "" : "***"); }},
    policy_field("retry"),
    policy_field("rate"),
    policy_field("breaker"),
    policy_field("deadline"),
    {"attempts", set_attempts,
     [](const Subscription& one) { return one.attempts ? ShownField(*one.attempts) : ShownField(); }},
    {"order",
     [](const GivenField& value, Subscription& one) {
       one.order.reset();
       if (const auto is = is_second_word(value, "none", "aggregate"))
         one.order = *is ? Ordering::aggregate : Ordering::none;
     },
     [](const Subscription& one) {
       return one.order ? ShownField(*one.order == Ordering::aggregate ? "aggregate" : "none") : ShownField();
     }},
    {"dead_head",
     [](const GivenField& value, Subscription& one) {
       one.dead_head.reset();
       if (const auto is = is_second_word(value, "block", "skip"))
         one.dead_head = *is ? DeadHead::skip : DeadHead::block;
     },
     [](const Subscription& one) {
       return one.dead_head ? ShownField(*one.dead_head == DeadHead::skip ? "skip" : "block") : ShownField();
     }},
    policy_field("on_dead"),
    {"max_age", set_max_age,
     [](const Subscription& one) { return text_or_null(one.max_age ? format_duration(*one.max_age) : ""); }},
    policy_field("pause_after"),
});

}  // namespace

std::vector<std::string> subscription_keys() {
  std::vector<std::string> keys;
  keys.reserve(kSubscriptionFields.size());
  for (const SubscriptionField& field : kSubscriptionFields) keys.emplace_back(field.key);
  return keys;
}

void apply_subscription_fields(const nlohmann::json& fields, Subscription& subscription) {
  if (!fields.is_object()) throw ConfigError("a subscription is an object, with keys such as name and to");
  const std::vector<std::string> keys = subscription_keys();
  for (const auto& given : fields.items())
    if (std::find(keys.begin(), keys.end(), given.key()) == keys.end())
      throw ConfigError(given.key() + ": there is no such key; " + name_advice(given.key(), keys));
  for (const SubscriptionField& field : kSubscriptionFields) {
    try {
      if (const auto given = fields.find(field.key); given != fields.end()) set_field(field, *given, subscription);
    } catch (const ConfigError& error) {
      throw ConfigError(std::string{field.key} + ": " + error.what());
    }
  }
}

Subscription read_subscription(const nlohmann::json& fields) {
  for (const char* key : {"name", "to"})
    if (fields.is_object() && !fields.contains(key)) throw ConfigError(std::string{key} + ": a subscription needs one");
  Subscription subscription;
  apply_subscription_fields(fields, subscription);
  require_valid(subscription);
  return subscription;
}

SubscriptionStart read_subscription_start(const nlohmann::json& fields, Timestamp now) {
  const auto given = fields.find("from");
  if (given == fields.end() || given->is_null() || *given == "" || *given == "now") return {};
  if (*given == "start") return {SubscriptionStart::From::oldest, {}};
  if (const auto time = given->is_string() ? read_time(given->get<std::string>(), now) : std::nullopt)
    return {SubscriptionStart::From::time, *time};
  throw ConfigError("from: is now, start, a time such as 2026-11-30T17:38:00Z, or 2h for two hours ago");
}

std::string shown_destination(const Subscription& subscription) {
  try {
    std::string to = subscription.to;
    for (const char* option : kShapeOptions) set_url_option(to, option, "");
    for (const char* option : kHeaderOptions) set_url_option(to, option, "");
    return Url::parse(to).redacted();
  } catch (const ConfigError&) {
    return redact_url(subscription.to);
  }
}

nlohmann::ordered_json subscription_fields(const Subscription& subscription, bool with_template) {
  ShownField fields;
  for (const SubscriptionField& field : kSubscriptionFields) {
    if (field.set == nullptr) fields[field.key] = text_or_null(policy_of(subscription).get(field.key));
    if (field.get != nullptr) fields[field.key] = field.get(subscription);
  }
  if (!with_template && !fields["template"].is_null()) fields["template"] = "***";
  return fields;
}

}  // namespace waybill::cli
