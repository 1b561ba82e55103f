// Reads and shows the fields of a subscription by name. Flags, the HTTP API and the configuration file all use this one
// table, so they accept the same values and hide the same secrets.
//
// Four fields have no member in Subscription, and are kept as options of its destination URL `to`: `fields`,
// `template`, `header` and `bearer_token`. A secret is shown as `***`. For a header or the token, giving `***` back
// keeps the stored value. A "configured" subscription is one from a relay's configuration file; the store has its URL
// without secrets.

#include "features/subscriptions/fields.hpp"

#include <strings.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "config/header_options.hpp"
#include "config/time_spellings.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/redaction.hpp"
#include "waybill/delivery_policy.hpp"
#include "waybill/detail/unknown_scheme.hpp"
#include "waybill/url.hpp"

namespace waybill::cli {
namespace {

using InputJson = nlohmann::json;
using OutputJson = nlohmann::ordered_json;

constexpr std::array<const char*, 2> kPayloadFormatOptions{"fields", "template"};
constexpr std::array<const char*, 2> kHeaderOptions{kHeaderKey, kBearerTokenKey};
constexpr std::size_t kMaxSubscriptionAttempts = 1'000'000;

std::string field_text(const InputJson& value) {
  if (value.is_null()) return {};
  if (!value.is_string()) throw ConfigError("must be a text");
  return value.get<std::string>();
}

std::vector<std::string> field_list(const InputJson& value) {
  if (value.is_null() || value == "") return {};
  std::vector<std::string> texts;
  for (const InputJson& one : value.is_array() ? value : InputJson::array({value})) {
    if (!one.is_string()) throw ConfigError("must be a text, or a list of texts");
    texts.push_back(one.get<std::string>());
  }
  return texts;
}

OutputJson text_or_null(const std::string& text) { return text.empty() ? OutputJson() : OutputJson(text); }

/// Returns an empty text if `to` does not parse, since a configured subscription stores it only for display.
std::string url_option(const std::string& to, const char* option) {
  try {
    const Url url = Url::parse(to);
    return url.option(option) != nullptr ? *url.option(option) : std::string{};
  } catch (const ConfigError&) {
    return {};
  }
}

/// Compares scheme, host and port.
bool is_same_server(const std::string& one, const std::string& other) {
  const Url a = Url::parse(one);
  const Url b = Url::parse(other);
  const std::uint16_t usual = a.scheme == "http" ? 80 : 443;
  return a.scheme == b.scheme && ::strcasecmp(a.host.c_str(), b.host.c_str()) == 0 &&
         a.port.value_or(usual) == b.port.value_or(usual);
}

bool has_payload_format(const std::string& to) {
  return std::ranges::any_of(kPayloadFormatOptions, [&](const char* key) { return !url_option(to, key).empty(); });
}

/// A URL may come from a customer, so it must not widen what the keys `fields` and `template` let that customer see.
void require_format_is_kept(const InputJson& fields, const Subscription& before) {
  const auto text = fields.find("to");
  if (text == fields.end() || !text->is_string() || !has_payload_format(text->get<std::string>())) return;
  const auto is_given = [&](const char* key) {
    return fields.contains(key) && !fields[key].empty() && fields[key] != "";
  };
  if (*text != before.to && (has_payload_format(before.to) || std::ranges::any_of(kPayloadFormatOptions, is_given)))
    throw ConfigError("to: a URL can't change what this subscription is sent; use the keys fields and template");
}

/// Credentials stay with their server. Whoever moves the subscription must learn that, and not from failing requests.
void require_credentials_are_settled(const InputJson& fields, const Subscription& before, const Subscription& after) {
  for (const char* key : kHeaderOptions)
    if (!fields.contains(key) && !url_option(before.to, key).empty() && url_option(after.to, key).empty())
      throw ConfigError(std::string{key} + ": is not sent to another server; give it again, or unset it");
}

/// Keeps the options `fields` and `template` of the old URL, so that the new address gets no parts of the payload that
/// were withheld from the old one. Keeps the headers and the token only for the same server, because whoever may change
/// the address need not be allowed to read them.
void set_destination(const InputJson& value, Subscription& subscription) {
  std::string to = field_text(value);
  if (to.empty()) throw ConfigError("must be a URL, such as https://example.com/hook");
  if (to.find("***") != std::string::npos) throw ConfigError("*** stands for a secret that was hidden; write it out");
  (void)Url::parse(to);
  for (const char* option : kPayloadFormatOptions)
    if (url_option(to, option).empty()) set_url_option(to, option, url_option(subscription.to, option));
  for (const char* option : kHeaderOptions)
    if (const std::string kept = url_option(subscription.to, option);
        !kept.empty() && url_option(to, option).empty() && is_same_server(to, subscription.to))
      set_url_option(to, option, kept);
  subscription.to = std::move(to);
}

std::vector<std::string> headers_in(const Subscription& subscription) {
  const std::string lines = url_option(subscription.to, kHeaderKey);
  return lines.empty() ? std::vector<std::string>{} : CLI::detail::split(lines, '\n');
}

/// Hides the value. For a configured subscription, the store does not have the name either.
std::string redacted_header(const std::string& line) {
  return line.find(':') == std::string::npos ? "***" : line.substr(0, line.find(':')) + ": ***";
}

/// `Name: ***`, as it is shown, keeps the value: one header can be changed without knowing the others.
void set_headers(const InputJson& value, Subscription& subscription) {
  const std::vector<std::string> before = headers_in(subscription);
  std::vector<std::string> headers = field_list(value);
  for (std::string& line : headers) {
    const std::size_t begin = line.find_first_not_of(' ', line.find(':') + 1);
    if (begin == std::string::npos || line.substr(begin) != "***") continue;
    const auto kept = std::find_if(before.begin(), before.end(), [&](const std::string& old) {
      return ::strcasecmp(redacted_header(old).c_str(), redacted_header(line).c_str()) == 0;
    });
    if (kept == before.end())
      throw ConfigError("'" + redacted_header(line) +
                        "' keeps a value, but there is none for this server; write it out");
    line = *kept;
  }
  set_url_option(subscription.to, kHeaderKey, header_lines(headers));
}

OutputJson redacted_headers(const Subscription& subscription) {
  OutputJson list = OutputJson::array();
  for (const std::string& line : headers_in(subscription)) list.push_back(redacted_header(line));
  return list;
}

void set_bearer_token(const InputJson& value, Subscription& subscription) {
  if (value != "***") return set_url_option(subscription.to, kBearerTokenKey, field_text(value));
  if (url_option(subscription.to, kBearerTokenKey).empty())
    throw ConfigError("*** keeps a token, but there is none for this server; write it out");
}

void set_payload_fields(const InputJson& value, Subscription& subscription) {
  set_url_option(subscription.to, "fields", CLI::detail::join(field_list(value), ","));
}

void set_template(const InputJson& value, Subscription& subscription) {
  if (value == "***") throw ConfigError("*** stands for a template that was hidden; write it out");
  set_url_option(subscription.to, "template", field_text(value));
}

/// Refuses the slips that make a condition which no event meets, so that the subscription would look well and get
/// nothing. An exact condition is taken as it is written.
void require_can_be_met(const MemberMatch& one, const std::vector<MemberMatch>& earlier) {
  if (one.is_exact) return;
  const auto is_literal = [](const MemberMatch& match) { return match.glob.find_first_of("*?") == std::string::npos; };
  const auto contradicts = [&](const MemberMatch& other) {
    return other.in_headers == one.in_headers && other.path == one.path && other.glob != one.glob && is_literal(one) &&
           is_literal(other);
  };
  const auto holds = [&](const char* root) { return one.glob.find('=', one.glob.find(root)) != std::string::npos; };
  const char* fault = nullptr;
  if (one.path.back().ends_with(' ') || one.path.back().ends_with('!') || one.glob.starts_with(' ') ||
      one.glob.starts_with('='))
    fault = "write one = without blanks";
  else if (holds("payload.") || holds("headers."))
    fault = "give each condition on its own";
  else if (std::ranges::any_of(earlier, contradicts))
    fault = "an event must meet all conditions, and another one asks for a different value";
  if (fault != nullptr)
    throw ConfigError("'" + one.to_string() + "' would match nothing: " + fault +
                      ". If it is meant so, put exact: first");
}

void set_member_matches(const InputJson& value, Subscription& subscription) {
  if (value == "") throw ConfigError("is empty; write null or [] if all events are meant");
  subscription.wants.members.clear();
  for (const std::string& text : field_list(value)) {
    MemberMatch one = MemberMatch::parse(text);
    require_can_be_met(one, subscription.wants.members);
    subscription.wants.members.push_back(std::move(one));
  }
}

OutputJson member_matches_of(const Subscription& subscription) {
  OutputJson list = OutputJson::array();
  for (const MemberMatch& one : subscription.wants.members) list.push_back(one.to_string());
  return list;
}

void set_attempts(const InputJson& value, Subscription& subscription) {
  subscription.attempts.reset();
  if (value.is_null() || value == "") return;
  std::size_t count = 0;
  const std::string text = value.is_string() ? value.get<std::string>() : value.dump();
  if (const std::string problem = read_count(text, {1, kMaxSubscriptionAttempts}, count); !problem.empty())
    throw ConfigError(problem);
  subscription.attempts = static_cast<std::int32_t>(count);
}

/// Returns `first` or `second` for the two words of `choices`, or nullopt if no word is given.
template <class Enum>
std::optional<Enum> field_choice(const InputJson& value, const std::string& choices, Enum first, Enum second) {
  const std::string text = field_text(value);
  if (text.empty()) return std::nullopt;
  const std::string_view word = detail::find_choice(text, choices);
  if (word.empty()) throw ConfigError("must be " + choices_as_phrase(choices) + ", not '" + text + "'");
  return choices.starts_with(word) ? first : second;
}

/// One row of the table. If `set` is nullptr, the key belongs to DeliveryPolicy, which reads and writes it. If only
/// `get` is nullptr, the field is not stored: that is `from`, which read_subscription_start() reads.
struct SubscriptionField {
  const char* key;
  void (*set)(const InputJson& value, Subscription& subscription);
  OutputJson (*get)(const Subscription& subscription);
};

/// Makes the field for a list of globs. `kList` points to that member of SubscriptionFilter.
template <auto kList>
constexpr SubscriptionField glob_field(const char* key) {
  return {key, [](const InputJson& value, Subscription& one) { one.wants.*kList = field_list(value); },
          [](const Subscription& one) { return OutputJson(one.wants.*kList); }};
}

/// Makes the field for a key of DeliveryPolicy, which knows how to read and write it.
constexpr SubscriptionField policy_field(const char* key) { return {key, nullptr, nullptr}; }

void set_field(const SubscriptionField& field, const InputJson& value, Subscription& subscription) {
  if (field.set != nullptr) return field.set(value, subscription);
  DeliveryPolicy policy = policy_of(subscription);
  policy.set(field.key, field_text(value));
  set_policy(subscription, policy);
}

void set_max_age(const InputJson& value, Subscription& subscription) {
  subscription.max_age = parse_policy_duration(field_text(value));
}

/// The fields are set in this order, so `to` comes before its options.
constexpr auto kSubscriptionFields = std::to_array<SubscriptionField>({
    {"name", [](const InputJson& value, Subscription& one) { one.name = field_text(value); },
     [](const Subscription& one) { return OutputJson(one.name); }},
    {"to", set_destination, [](const Subscription& one) { return OutputJson(redacted_destination(one)); }},
    {"from", [](const InputJson& /*value*/, Subscription& /*one*/) {}, nullptr},
    glob_field<&SubscriptionFilter::channels>("channel"),
    glob_field<&SubscriptionFilter::topics>("topic"),
    glob_field<&SubscriptionFilter::event_types>("type"),
    glob_field<&SubscriptionFilter::aggregate_types>("aggregate_type"),
    {"where", set_member_matches, member_matches_of},
    {"fields", set_payload_fields, [](const Subscription& one) { return text_or_null(url_option(one.to, "fields")); }},
    {"template", set_template, [](const Subscription& one) { return text_or_null(url_option(one.to, "template")); }},
    {kHeaderKey, set_headers, redacted_headers},
    {kBearerTokenKey, set_bearer_token,
     [](const Subscription& one) { return text_or_null(url_option(one.to, kBearerTokenKey).empty() ? "" : "***"); }},
    policy_field("retry"),
    policy_field("rate"),
    policy_field("breaker"),
    policy_field("deadline"),
    {"attempts", set_attempts,
     [](const Subscription& one) { return one.attempts ? OutputJson(*one.attempts) : OutputJson(); }},
    {"order",
     [](const InputJson& value, Subscription& one) {
       one.order = field_choice(value, "none|aggregate", Ordering::none, Ordering::aggregate);
     },
     [](const Subscription& one) {
       return one.order ? OutputJson(*one.order == Ordering::aggregate ? "aggregate" : "none") : OutputJson();
     }},
    {"dead_head",
     [](const InputJson& value, Subscription& one) {
       one.dead_head = field_choice(value, "block|skip", DeadHead::block, DeadHead::skip);
     },
     [](const Subscription& one) {
       return one.dead_head ? OutputJson(*one.dead_head == DeadHead::skip ? "skip" : "block") : OutputJson();
     }},
    policy_field("on_dead"),
    {"max_age", set_max_age,
     [](const Subscription& one) { return text_or_null(one.max_age ? format_duration(*one.max_age) : ""); }},
    policy_field("pause_after"),
    policy_field("every"),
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
  require_format_is_kept(fields, subscription);
  const Subscription before = subscription;
  for (const SubscriptionField& field : kSubscriptionFields) {
    try {
      if (const auto given = fields.find(field.key); given != fields.end()) set_field(field, *given, subscription);
    } catch (const ConfigError& error) {
      std::rethrow_exception(detail::with_message_prefix(std::string{field.key} + ": ", error));
    }
  }
  require_credentials_are_settled(fields, before, subscription);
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
  if (given == fields.end() || given->is_null() || *given == "") return {};
  const std::string text = given->is_string() ? given->get<std::string>() : given->dump();
  if (const std::string_view word = detail::find_choice(text, "now|start"); !word.empty())
    return word == "now" ? SubscriptionStart{} : SubscriptionStart{SubscriptionStart::From::oldest, {}};
  if (const auto time = read_time(text, now)) return {SubscriptionStart::From::time, *time};
  throw ConfigError("from: must be now, start, a time such as 2026-11-30T17:38:00Z, or 2h for two hours ago");
}

std::string redacted_destination(const Subscription& subscription, bool is_for_manager) {
  try {
    Url url = Url::parse(subscription.to);
    for (const auto& options : {kPayloadFormatOptions, kHeaderOptions})
      for (const char* option : options) std::erase_if(url.query, [&](const auto& one) { return one.first == option; });
    return is_for_manager ? url_for_managers(url.to_string()) : url.redacted();
  } catch (const ConfigError&) {
    return redact_url(subscription.to);
  }
}

nlohmann::ordered_json subscription_fields(const Subscription& subscription, bool is_for_manager) {
  OutputJson fields;
  for (const SubscriptionField& field : kSubscriptionFields) {
    if (field.set == nullptr) fields[field.key] = text_or_null(policy_of(subscription).get(field.key));
    if (field.get != nullptr) fields[field.key] = field.get(subscription);
  }
  fields["to"] = redacted_destination(subscription, is_for_manager);
  if (!is_for_manager && !fields["template"].is_null()) fields["template"] = "***";
  return fields;
}

Duration parse_secret_overlap(const std::optional<std::string>& text) {
  const std::optional<Duration> overlap = parse_duration(text.value_or("24h"));
  if (!overlap || *overlap > DurationRange{}.max)
    throw ConfigError("overlap: must be a duration, such as 0s, 12h or 7d");
  return *overlap;
}

void require_changeable(const nlohmann::json& fields, const std::string& name) {
  if (fields.contains("name") && fields["name"] != name) throw ConfigError("name: can't be changed");
  if (fields.contains("from")) throw ConfigError("from: is for a new subscription; replay sends past events");
}

}  // namespace waybill::cli
