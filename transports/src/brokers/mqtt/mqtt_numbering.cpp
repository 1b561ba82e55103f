// Numbers the messages of an MQTT producer, and finds the gaps in those numbers. The header explains the method.

#include "brokers/mqtt/mqtt_numbering.hpp"

#include <algorithm>
#include <utility>

#include "brokers/checkpoint_text.hpp"
#include "core/internal/hash.hpp"

namespace waybill::brokers {
namespace {

constexpr std::string_view kMqttStampMark = "waybill";
/// Each side counts for so many topics at most, because a consumer stores its counts with every batch.
constexpr std::size_t kMaxNumberedTopics = 1000;

}  // namespace

MqttNumbering::MqttNumbering(std::string_view checkpoint) : sender_(cut_word(checkpoint)) {
  while (!checkpoint.empty()) {
    Counts& counts = counts_by_topic_hash_[std::string{cut_word(checkpoint)}];
    counts.confirmed = leading_number_or_zero(cut_word(checkpoint));
  }
  // A full list is dropped, or topics that are no longer used would keep new ones out for ever.
  if (!sender_.empty() && counts_by_topic_hash_.size() < kMaxNumberedTopics) return;
  sender_ = detail::random_hex(12);
  counts_by_topic_hash_.clear();
}

std::string MqttNumbering::next_stamp(const std::string& topic) {
  const std::string hash = fingerprint_of({topic});
  if (counts_by_topic_hash_.size() == kMaxNumberedTopics && !counts_by_topic_hash_.contains(hash)) return {};
  Counts& counts = counts_by_topic_hash_[hash];
  ++counts.in_flight;
  return std::string{kMqttStampMark} + ' ' + sender_ + ' ' + std::to_string(counts.confirmed + counts.in_flight) + ' ' +
         std::to_string(counts.confirmed);
}

void MqttNumbering::note_answer(const std::string& topic, bool is_confirmed) {
  Counts& counts = counts_by_topic_hash_.at(fingerprint_of({topic}));
  --counts.in_flight;
  if (is_confirmed) ++counts.confirmed;
}

std::string MqttNumbering::checkpoint() const {
  std::string text = sender_;
  for (const auto& [hash, counts] : counts_by_topic_hash_)
    if (counts.confirmed > 0) text.append(" ").append(hash).append(" ").append(std::to_string(counts.confirmed));
  return text;
}

MqttGapFinder::MqttGapFinder(std::string_view checkpoint) {
  while (!checkpoint.empty() && series_by_hash_.size() < kMaxNumberedTopics) {
    Series& series = series_by_hash_[std::string{cut_word(checkpoint)}];
    series = {leading_number_or_zero(cut_word(checkpoint)), ++message_count_};
  }
}

std::uint64_t MqttGapFinder::note_received(const std::string& topic, std::string_view stamp) {
  if (cut_word(stamp) != kMqttStampMark) return 0;
  const std::string hash = fingerprint_of({cut_word(stamp), topic});
  const std::uint64_t number = leading_number_or_zero(cut_word(stamp));
  const std::uint64_t confirmed = leading_number_or_zero(stamp);
  if (confirmed >= number) return 0;
  if (series_by_hash_.size() == kMaxNumberedTopics && !series_by_hash_.contains(hash))
    series_by_hash_.erase(
        std::ranges::min_element(series_by_hash_, {}, [](auto& one) { return one.second.last_heard; }));
  // What a sender has sent before its first message here may be older than the subscription, and so is no loss.
  Series& series = series_by_hash_.try_emplace(hash, Series{number}).first->second;
  series.last_heard = ++message_count_;
  const std::uint64_t missing = confirmed - std::min(confirmed, series.accounted_for);
  series.accounted_for += missing;
  if (number > series.accounted_for) ++series.accounted_for;  // Otherwise the message is a repeat.
  return missing;
}

std::string MqttGapFinder::checkpoint() const {
  std::map<std::uint64_t, std::string> by_last_heard;
  for (const auto& [hash, series] : series_by_hash_)
    by_last_heard[series.last_heard] = hash + ' ' + std::to_string(series.accounted_for);
  std::string text;
  for (const auto& [last_heard, pair] : by_last_heard) text.append(text.empty() ? "" : " ").append(pair);
  return text;
}

}  // namespace waybill::brokers
