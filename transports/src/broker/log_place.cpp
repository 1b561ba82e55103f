// Writes and parses a consumer's position in Kafka partitions or RocketMQ queues as the text of a checkpoint.

#include "broker/log_place.hpp"

#include "broker/checkpoint_text.hpp"

namespace waybill::brokers {
namespace {

constexpr std::string_view kPlacePrefix = "waybill";

template <class Number>
bool consume_decimal(std::string_view& text, Number& number) {
  const auto parsed = detail::parse_number<Number>(cut_word(text));
  number = parsed.value_or(number);
  return parsed.has_value();
}

}  // namespace

std::string LogPlace::text() const {
  return std::string{kPlacePrefix} + ' ' + std::to_string(next) +
         (landmark ? ' ' + std::to_string(landmark->offset) + ' ' + landmark->position : "");
}

std::optional<LogPlace> LogPlace::parse(std::string_view text) {
  LogPlace place;
  if (cut_word(text, ' ') != kPlacePrefix || !consume_decimal(text, place.next) || place.next < kOldest)
    return std::nullopt;
  if (text.empty()) return place;
  Landmark landmark;
  if (!consume_decimal(text, landmark.offset) || landmark.offset < 0 || landmark.offset >= place.next)
    return std::nullopt;
  landmark.position = text;
  place.landmark = std::move(landmark);
  return place;
}

// The text has the owner's line, and then for each name a line followed by an indented one for each of its places.
std::string checkpoint_of(const LogPlaces& places, std::string_view owner) {
  std::string text = std::string{owner} + '\n';
  for (const auto& [name, numbered] : places) {
    text += name + '\n';
    for (const auto& [number, place] : numbered) text += ' ' + std::to_string(number) + ' ' + place.text() + '\n';
  }
  return text;
}

LogPlaces places_of(std::string_view checkpoint, std::string_view owner) {
  LogPlaces places;
  if (cut_word(checkpoint, '\n') != owner) return places;
  for (LogPlaces::mapped_type* numbered = nullptr; !checkpoint.empty();) {
    std::string_view line = cut_word(checkpoint, '\n');
    std::int32_t number = 0;
    if (const std::string_view name = cut_word(line, ' '); !name.empty())
      numbered = &places[std::string{name}];
    else if (numbered != nullptr && consume_decimal(line, number))
      if (auto place = LogPlace::parse(line)) numbered->emplace(number, std::move(*place));
  }
  return places;
}

Loss loss_to_retention(const std::string& log, std::int64_t first, std::int64_t end) {
  return {static_cast<std::uint64_t>(end - first), log + ": the broker removed offsets " + std::to_string(first) +
                                                       " to " + std::to_string(end - 1) + " before they were read"};
}

Loss loss_of_topic(const std::string& topic) {
  return {std::nullopt, "topic '" + topic +
                            "' no longer holds what was read last, as when it was made anew or cut short, so it is "
                            "read from its start; what was unread before that is gone"};
}

}  // namespace waybill::brokers
