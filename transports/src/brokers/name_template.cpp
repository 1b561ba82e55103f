// Fills the placeholders in a broker's topic, key or message id, such as `{topic}`, from the event that is sent.

#include "brokers/name_template.hpp"

#include <algorithm>
#include <array>

#include "core/internal/hash.hpp"
#include "waybill/error.hpp"

namespace waybill::brokers {
namespace {

using PlaceholderTexts = std::array<std::string_view, 8>;

constexpr PlaceholderTexts kPlaceholders{"{topic}",        "{routing_key}", "{event_type}", "{aggregate_type}",
                                         "{aggregate_id}", "{event_no}",    "{origin}",     "{delivery}"};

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

PlaceholderTexts placeholder_values(const Event& event, std::string_view origin, std::string_view delivery) {
  const auto view = [](const std::optional<std::string>& text) { return text ? *text : std::string_view{}; };
  return {view(event.topic),  view(event.routing_key), event.event_type, event.aggregate_type,
          event.aggregate_id, event.event_no,          origin,           delivery};
}

}  // namespace

NameTemplate::NameTemplate(std::string_view text) {
  for (std::size_t brace = 0; (brace = text.find_first_of("{}")) != std::string_view::npos;) {
    const std::string_view name = text.substr(brace, std::min(text.find('}'), text.size()) - brace + 1);
    const auto* found = std::find(kPlaceholders.begin(), kPlaceholders.end(), name);
    if (found == kPlaceholders.end()) {
      std::string message = "'" + std::string{name} + "' in the address is not one of";
      for (const std::string_view known : kPlaceholders) message.append(" ").append(known);
      throw ConfigError(message);
    }
    parts_.push_back({std::string{text.substr(0, brace)}, static_cast<std::size_t>(found - kPlaceholders.begin())});
    text.remove_prefix(brace + name.size());
  }
  trailing_text_ = text;
}

std::string NameTemplate::fill(const Event& event, const transports::StoreIdentity& store,
                               bool rejects_empty_values) const {
  const std::string delivery = has_placeholder("{delivery}") ? stable_delivery_id(event, store.is_ephemeral) : "";
  const PlaceholderTexts values = placeholder_values(event, store.origin, delivery);
  std::string name;
  for (const TextAndPlaceholder& part : parts_) {
    if (rejects_empty_values && values[part.placeholder_index].empty())
      throw InvalidEvent(
          "", "its address names " + std::string{kPlaceholders[part.placeholder_index]} + ", which is empty");
    name.append(part.text).append(values[part.placeholder_index]);
  }
  name += trailing_text_;
  return name;
}

bool NameTemplate::has_placeholder(std::string_view placeholder) const {
  return std::any_of(parts_.begin(), parts_.end(), [&](const TextAndPlaceholder& part) {
    return kPlaceholders[part.placeholder_index] == placeholder;
  });
}

}  // namespace waybill::brokers
