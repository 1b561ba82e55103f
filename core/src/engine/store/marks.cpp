#include "engine/store/marks.hpp"

#include "core/internal/hash.hpp"

namespace waybill::subscribed {

std::uint64_t hash_of(std::initializer_list<std::string_view> parts) noexcept {
  std::uint64_t hash = detail::kFnvOffsetBasis;
  for (const std::string_view part : parts) hash = detail::fnv1a(part, hash) * detail::kFnvPrime;
  return hash;
}

// The fingerprint has only letters, because earlier releases look for digits in a mark and skip everything else.
std::string new_fan_out_record(const Event& event, bool with_time) {
  constexpr std::string_view kLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
  const auto time = static_cast<std::uint64_t>(with_time ? event.create_time.time_since_epoch().count() : 0);
  std::uint64_t hash = hash_of({event.event_no, event.aggregate_id, event.event_type}) + time;
  std::string text(kFingerprintBytes, ' ');
  for (char& letter : text) {
    letter = kLetters[static_cast<std::size_t>(hash % kLetters.size())];
    hash /= kLetters.size();
  }
  return text;
}

bool is_fan_out_record_of(std::string_view mark_text, const Event& event, bool with_time) {
  if (mark_text.starts_with(kWithdrawnFlag)) mark_text.remove_prefix(1);
  // The marks of earlier releases have no fingerprint, so they are empty or begin with a digit. They fit any event.
  const bool has_fingerprint = !mark_text.empty() && mark_text.front() > '9';
  return !has_fingerprint || mark_text.starts_with(new_fan_out_record(event, with_time));
}

}  // namespace waybill::subscribed

namespace waybill {

// Returns whether the mark shows that fan-out is done with this event. It is not if the mark is an earlier event's, or
// if the event's deliveries were cancelled with it and the event has been restored since.
bool is_offered(std::string_view mark_text, const Event& event, bool with_time) {
  const bool is_restored =
      mark_text.starts_with(subscribed::kWithdrawnFlag) && event.publish_status != Status::cancelled;
  return !is_restored && subscribed::is_fan_out_record_of(mark_text, event, with_time);
}

}  // namespace waybill
