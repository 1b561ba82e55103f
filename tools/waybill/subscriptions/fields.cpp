#include "subscriptions/fields.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "arguments.hpp"
#include "filter.hpp"
#include "time_spellings.hpp"
#include "waybill/breaker.hpp"
#include "waybill/rate_limit.hpp"
#include "waybill/retry_policy.hpp"
#include "waybill/url.hpp"

namespace waybill::cli {
namespace {

using GivenField = nlohmann::json;
using ShownField = nlohmann::ordered_json;

constexpr std::array<const char*, 2> kShapeOptions{"fields", "template"};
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
std::string shape_option(const std::string& to, const char* option) {
  try {
    const Url url = Url::parse(to);
    return url.option(option) != nullptr ? *url.option(option) : std::string{};
  } catch (const ConfigError&) {
    return {};
  }
}

void set_shape_option(std::string& to, const char* option, const std::string& value) {
  if (value == shape_option(to, option)) return;
  Url url = Url::parse(to);
  std::erase_if(url.query, [&](const auto& one) { return one.first == option; });
  if (!value.empty()) url.query.emplace_back(option, value);
  to = url.to_string();
}

/// A new address must not get members that the old one was kept from.
void set_destination(const GivenField& value, Subscription& subscription) {
  std::string to = field_text(value);
  if (to.empty()) throw ConfigError("must be a URL, such as https://example.com/hook");
  if (to.find("***") != std::string::npos) throw ConfigError("*** stands for a secret that was hidden; write it out");
  (void)Url::parse(to);
  for (const char* option : kShapeOptions)
    if (shape_option(to, option).empty()) set_shape_option(to, option, shape_option(subscription.to, option));
  subscription.to = std::move(to);
}

void set_chosen_members(const GivenField& value, Subscription& subscription) {
  std::string list;
  for (const std::string& one : field_list(value)) list += (list.empty() ? "" : ",") + one;
  set_shape_option(subscription.to, "fields", list);
}

void set_template(const GivenField& value, Subscription& subscription) {
  if (value == "***") throw ConfigError("*** stands for a template that was hidden; write it out");
  set_shape_option(subscription.to, "template", field_text(value));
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

template <auto kText, class Policy>
constexpr SubscriptionField policy_field(const char* key) {
  return {key,
          [](const GivenField& value, Subscription& one) {
            one.*kText = field_text(value);
            if (!(one.*kText).empty()) (void)Policy::parse(one.*kText);
          },
          [](const Subscription& one) { return text_or_null(one.*kText); }};
}

template <auto kDuration>
constexpr SubscriptionField duration_field(const char* key) {
  return {
      key,
      [](const GivenField& value, Subscription& one) {
        const std::string text = field_text(value);
        const auto duration = parse_duration(text);
        if (!text.empty() && (!duration || *duration <= Duration{0} || *duration > DurationRange{}.max))
          throw ConfigError("'" + text + "' is no duration such as 10s, 12h or 30d");
        one.*kDuration = duration;
      },
      [](const Subscription& one) { return text_or_null(one.*kDuration ? format_duration(*(one.*kDuration)) : ""); }};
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
    {"fields", set_chosen_members,
     [](const Subscription& one) { return text_or_null(shape_option(one.to, "fields")); }},
    {"template", set_template, [](const Subscription& one) { return text_or_null(shape_option(one.to, "template")); }},
    policy_field<&Subscription::retry, RetryPolicy>("retry"),
    policy_field<&Subscription::rate, RateLimit>("rate"),
    policy_field<&Subscription::breaker, BreakerOptions>("breaker"),
    duration_field<&Subscription::deadline>("deadline"),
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
    {"on_dead",
     [](const GivenField& value, Subscription& one) {
       one.cancel_dead = is_second_word(value, "keep", "cancel").value_or(false);
     },
     [](const Subscription& one) { return ShownField(one.cancel_dead ? "cancel" : "keep"); }},
    duration_field<&Subscription::max_age>("max_age"),
    duration_field<&Subscription::pause_after>("pause_after"),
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
      if (const auto given = fields.find(field.key); given != fields.end()) field.set(*given, subscription);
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
    for (const char* option : kShapeOptions) set_shape_option(to, option, "");
    return Url::parse(to).redacted();
  } catch (const ConfigError&) {
    return redact_url(subscription.to);
  }
}

nlohmann::ordered_json subscription_fields(const Subscription& subscription, bool with_template) {
  ShownField fields;
  for (const SubscriptionField& field : kSubscriptionFields)
    if (field.get != nullptr) fields[field.key] = field.get(subscription);
  if (!with_template && !fields["template"].is_null()) fields["template"] = "***";
  return fields;
}

}  // namespace waybill::cli
