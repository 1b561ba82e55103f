// Has the table of placeholders, such as `{topic}`, finds them in a text, and fills them from the event that is sent.

#include "common/name_template.hpp"

#include <algorithm>
#include <array>

#include "core/internal/hash.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr std::string_view kOriginPlaceholder = "{origin}";

constexpr auto kPlaceholders = std::to_array<Placeholder>({
    {"{topic}", nullptr, &Event::topic, &EndpointFields::topic},
    {"{routing_key}", nullptr, &Event::routing_key, &EndpointFields::routing_key},
    {"{event_type}", &Event::event_type, nullptr, &EndpointFields::event_type},
    {"{aggregate_type}", &Event::aggregate_type},
    {"{aggregate_id}", &Event::aggregate_id},
    {"{event_no}", &Event::event_no},
    {kOriginPlaceholder},
    {"{delivery}"},
});

std::string microseconds_of(Timestamp time) { return std::to_string(time.time_since_epoch().count()); }

/// Returns an id for an event that was read from a database's log, made only of values that are the same each time that
/// the log is read. The time alone would not be unique, since it may be in whole seconds.
std::string stable_id_from_log(const Event& event) {
  const std::string content =
      event.event_no + '\0' + event.aggregate_id + '\0' + event.event_type + '\0' + event.event_payload;
  return microseconds_of(event.create_time) + '-' + detail::hex_digits(detail::fnv1a(content));
}

/// Returns the value of {delivery}, by which a broker can drop duplicates. It is the same for all attempts at one
/// delivery, and differs when the event is sent again on purpose. So it consists of the row's id and of what was
/// recorded before the first attempt, and outlasts a crash:
/// - for a route, the published_time, which no attempt changes but the one that succeeds;
/// - for a subscription, its id and the time of queueing, which come as `subscription ID-TIME` in locked_by.
///
/// A store that `is_ephemeral` is filled anew from a database's log at each start. Its row ids and times of queueing
/// differ each time, so those are left out.
std::string stable_delivery_id(const Event& event, bool is_refilled) {
  constexpr std::string_view kOfSubscription = "subscription ";
  std::string name = is_refilled ? stable_id_from_log(event) : std::to_string(event.id);
  if (event.locked_by && event.locked_by->starts_with(kOfSubscription)) {
    const std::string_view queueing = std::string_view{*event.locked_by}.substr(kOfSubscription.size());
    name.append("-").append(is_refilled ? queueing.substr(0, queueing.find('-')) : queueing);
  } else if (event.published_time) {
    name.append("-").append(microseconds_of(*event.published_time));
  }
  return name;
}

/// A value that the event does not hold is made in `made`.
std::string_view placeholder_value(const Placeholder& placeholder, const Event& event, const StoreIdentity& store,
                                   std::string& made) {
  if (placeholder.column != nullptr) return event.*placeholder.column;
  if (placeholder.nullable_column != nullptr) {
    const std::optional<std::string>& text = event.*placeholder.nullable_column;
    return text ? *text : std::string_view{};
  }
  if (placeholder.name == kOriginPlaceholder) return store.origin;
  return made = stable_delivery_id(event, store.is_ephemeral);
}

}  // namespace

const Placeholder* placeholder_at(std::string_view text) {
  for (const Placeholder& one : kPlaceholders)
    if (text.starts_with(one.name)) return &one;
  return nullptr;
}

std::string placeholder_names() {
  std::string names;
  for (const Placeholder& one : kPlaceholders) names.append(" ").append(one.name);
  return names;
}

NameTemplate::NameTemplate(std::string_view text, OtherBraces other_braces) {
  for (std::size_t brace = 0; (brace = text.find_first_of("{}", brace)) != std::string_view::npos;) {
    const std::string_view rest = text.substr(brace);
    if (const Placeholder* found = placeholder_at(rest)) {
      parts_.push_back({std::string{text.substr(0, brace)}, found});
      text = rest.substr(found->name.size());
      brace = 0;
    } else if (other_braces == OtherBraces::text) {
      ++brace;
    } else {
      std::string message = "'";
      message.append(rest.substr(0, std::min(rest.find('}'), rest.size()) + 1));
      throw ConfigError(message.append("' in the address is not one of").append(placeholder_names()));
    }
  }
  trailing_text_ = text;
}

std::string NameTemplate::fill(const Event& event, const StoreIdentity& store, AppendValue append) const {
  std::string filled;
  std::string made;
  for (const TextAndPlaceholder& part : parts_) {
    filled += part.text;
    const std::string_view value = placeholder_value(*part.placeholder, event, store, made);
    if (append != nullptr)
      append(*part.placeholder, value, filled);
    else
      filled += value;
  }
  filled += trailing_text_;
  return filled;
}

bool NameTemplate::has_placeholder(std::string_view name) const {
  return std::any_of(parts_.begin(), parts_.end(),
                     [&](const TextAndPlaceholder& part) { return part.placeholder->name == name; });
}

EndpointFields NameTemplate::endpoint_fields(EndpointFields fields) const {
  for (const TextAndPlaceholder& part : parts_)
    if (part.placeholder->endpoint_field != nullptr) fields.*part.placeholder->endpoint_field = true;
  return fields;
}

bool NameTemplate::varies_within_endpoint() const {
  for (const TextAndPlaceholder& part : parts_)
    if (part.placeholder->endpoint_field == nullptr && part.placeholder->name != kOriginPlaceholder) return true;
  return false;
}

}  // namespace waybill::transports
