// Writes and parses a consumer's position in Kafka partitions or RocketMQ queues as the text of a checkpoint.
//
// The first line names the owner, such as a consumer group. Each topic then has a line with its name, followed by an
// indented one for each partition: its number, the word `waybill`, the next offset, and optionally the offset and the
// Message::position of the last message that was read. That message shows later whether the topic was recreated.
//
//   billing
//   orders
//    0 waybill 42 41 POSITION
//    1 waybill -1

#include "brokers/partition_position.hpp"

#include "brokers/checkpoint_text.hpp"

namespace waybill::brokers {
namespace {

constexpr std::string_view kPositionTextPrefix = "waybill";

template <class Number>
bool consume_decimal(std::string_view& text, Number& number) {
  const auto parsed = detail::parse_number<Number>(cut_word(text));
  number = parsed.value_or(number);
  return parsed.has_value();
}

}  // namespace

std::string PartitionPosition::text() const {
  return std::string{kPositionTextPrefix} + ' ' + std::to_string(next_offset) +
         (last_read ? ' ' + std::to_string(last_read->offset) + ' ' + last_read->position : "");
}

std::optional<PartitionPosition> PartitionPosition::parse(std::string_view text) {
  PartitionPosition place;
  if (cut_word(text, ' ') != kPositionTextPrefix || !consume_decimal(text, place.next_offset) ||
      place.next_offset < kOldestOffset)
    return std::nullopt;
  if (text.empty()) return place;
  LastReadMessage last_read;
  if (!consume_decimal(text, last_read.offset) || last_read.offset < 0 || last_read.offset >= place.next_offset)
    return std::nullopt;
  last_read.position = text;
  place.last_read = std::move(last_read);
  return place;
}

std::string format_partition_checkpoint(const PositionsByTopic& places, std::string_view owner) {
  std::string text = std::string{owner} + '\n';
  for (const auto& [name, numbered] : places) {
    text += name + '\n';
    for (const auto& [number, place] : numbered) text += ' ' + std::to_string(number) + ' ' + place.text() + '\n';
  }
  return text;
}

PositionsByTopic parse_partition_checkpoint(std::string_view checkpoint, std::string_view owner) {
  PositionsByTopic places;
  if (cut_word(checkpoint, '\n') != owner) return places;
  for (PositionsByTopic::mapped_type* numbered = nullptr; !checkpoint.empty();) {
    std::string_view line = cut_word(checkpoint, '\n');
    std::int32_t number = 0;
    if (const std::string_view name = cut_word(line, ' '); !name.empty())
      numbered = &places[std::string{name}];
    else if (numbered != nullptr && consume_decimal(line, number))
      if (auto place = PartitionPosition::parse(line)) numbered->emplace(number, std::move(*place));
  }
  return places;
}

Loss loss_to_retention(const std::string& log, std::int64_t first, std::int64_t end) {
  return {static_cast<std::uint64_t>(end - first), log + ": the broker removed offsets " + std::to_string(first) +
                                                       " to " + std::to_string(end - 1) + " before they were read"};
}

Loss loss_to_recreated_topic(const std::string& topic) {
  return {std::nullopt, "topic '" + topic +
                            "' no longer holds what was read last, as when it was made anew or cut short, so it is "
                            "read from its start; what was unread before that is gone"};
}

}  // namespace waybill::brokers
