// Implements ZoneWatch, which detects an application that writes its events' times in another time zone than the one in
// which Waybill reads them. It samples the newest events, and measures by how much their times are off (the "shift").
//
// The shift is the writer's UTC offset minus the one that Waybill assumes. A writer to the east has a positive shift,
// and is easy to see, because its events seem to be created in the future. The events of a writer to the west merely
// look old, as in a backlog. So a negative shift needs more evidence: that events which can't have waited long are old
// by just the offset of a real zone.

#include "sql/times/zone_watch.hpp"

#include <algorithm>
#include <array>
#include <mutex>
#include <set>

#include "core/internal/wait.hpp"
#include "sql/event_row.hpp"
#include "sql/times/time_zone.hpp"
#include "waybill/error.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::backends {
namespace {

using Minutes = std::chrono::minutes;

constexpr std::size_t kSampledEventCount = 32;
constexpr std::chrono::seconds kZoneCheckInterval{3};
constexpr Duration kMaxWriterClockSkew = Minutes{1};   ///< A writer's clock may be ahead by so much.
constexpr Duration kMaxPromptClaimDelay = Minutes{2};  ///< A prompt relay sees or claims an event within this time.
constexpr Duration kAgeErrorWarningThreshold = Minutes{5};  ///< A larger error in the ages is reported.
constexpr Duration kMinZoneShift = Minutes{15};
constexpr Duration kSameStatementTolerance = std::chrono::seconds{2};
constexpr Duration kMaxZoneShift = std::chrono::hours{26};

/// Returns the smallest offset of any real zone that is not below `least`.
std::optional<Duration> smallest_zone_offset_from(Duration least) {
  constexpr std::array kBetweenHours{-570, -210, -150, 210, 270, 330, 345, 390, 525, 570, 630, 765, 825};  // minutes
  Duration zone = std::max(std::chrono::ceil<std::chrono::hours>(least), std::chrono::hours{-11});
  for (const int minutes : kBetweenHours)
    if (Minutes{minutes} >= least) zone = std::min<Duration>(zone, Minutes{minutes});
  return zone <= std::chrono::hours{14} ? std::optional(zone) : std::nullopt;
}

bool is_whole_second(Timestamp time) { return time.time_since_epoch() % std::chrono::seconds{1} == Duration{0}; }

/// Waybill's claims have a fraction of a second. Those of another sender may be local times themselves.
bool was_claimed_by_us(const Event& event) {
  return event.last_publish_time && !is_whole_second(*event.last_publish_time);
}

/// Returns a time at which the event is known to have existed.
Timestamp known_to_exist_at(const Event& event, Timestamp now) {
  return was_claimed_by_us(event) ? *event.last_publish_time : now;
}

/// Returns how far create_time is ahead of known_to_exist_at(): the writer's shift, less the time that the event
/// waited.
Duration create_time_lead(const Event& event, Timestamp now) {
  return std::clamp(event.create_time, Timestamp{}, TimeZone::kEndOfConvertibleTimes) -
         std::clamp(known_to_exist_at(event, now), Timestamp{}, TimeZone::kEndOfConvertibleTimes);
}

bool fits_shift(Duration lead, Duration shift) {
  return lead <= shift + kMaxWriterClockSkew && lead >= shift - kMaxPromptClaimDelay;
}

/// Returns true if neither a retry nor a schedule can explain a late claim.
bool had_no_retry_or_schedule(const Event& event, Timestamp now) {
  return event.retry_count == 0 &&
         (!event.next_retry_time || *event.next_retry_time < known_to_exist_at(event, now) - kMinZoneShift);
}

/// Returns the westward shift that explains the event's times, assuming that it was seen promptly.
std::optional<Duration> westward_shift_of_event(const Event& event, Timestamp now, Duration assumed) {
  const Duration lead = create_time_lead(event, now);
  const std::optional<Duration> zone = smallest_zone_offset_from(assumed + lead - kMaxWriterClockSkew);
  if (!zone || *zone >= assumed || !fits_shift(lead, *zone - assumed) || !had_no_retry_or_schedule(event, now))
    return std::nullopt;
  return *zone - assumed;
}

// Returns the shift if at least three events, claimed over several minutes, all show the same one. One old event proves
// nothing, since it may have waited. But a backlog does not delay each event by the same hours.
std::optional<Duration> consistent_westward_shift(std::span<const Event> events, Timestamp now, Duration assumed) {
  std::vector<const Event*> claimed;
  for (const Event& event : events)
    if (was_claimed_by_us(event) && had_no_retry_or_schedule(event, now)) claimed.push_back(&event);
  if (claimed.size() < 3) return std::nullopt;
  const std::optional<Duration> shift = westward_shift_of_event(*claimed.front(), now, assumed);
  const auto agrees = [&](const Event* event) { return westward_shift_of_event(*event, now, assumed) == shift; };
  const bool apart = *claimed.front()->last_publish_time - *claimed.back()->last_publish_time >
                     kMaxPromptClaimDelay + kMaxWriterClockSkew;
  return apart && std::all_of(claimed.begin(), claimed.end(), agrees) ? shift : std::nullopt;
}

/// Tests for a shift that is likely anyway, such as that to the server's zone. One event that fits it is enough, if it
/// is the newest, or if its create_time is well before that of an event with a lower id.
bool shows_westward_shift(std::span<const Event> events, Timestamp now, Duration shift) {
  for (std::size_t at = 0; at < events.size(); ++at) {
    const Event& event = events[at];
    if (!fits_shift(create_time_lead(event, now), shift) || !had_no_retry_or_schedule(event, now)) continue;
    const auto is_later = [&](const Event& earlier) { return earlier.create_time > event.create_time + kMinZoneShift; };
    if (at == 0 || std::any_of(events.begin() + static_cast<std::ptrdiff_t>(at), events.end(), is_later)) return true;
  }
  return false;
}

/// Returns whether a new event's due time differs from its create_time by just the shift. That happens if a writer sets
/// the due time to NOW() in its own zone, and leaves create_time to the column's default.
bool is_due_after_shift(const Event& event, Duration shift) {
  return event.publish_status == Status::pending && !event.last_publish_time && event.next_retry_time &&
         *event.next_retry_time >= event.create_time + shift - kSameStatementTolerance &&
         *event.next_retry_time <= event.create_time + shift + kSameStatementTolerance;
}

std::string format_hours_and_minutes(Duration duration) {
  const std::int64_t minutes = std::chrono::round<Minutes>(std::chrono::abs(duration)).count();
  return (minutes < 60 ? "" : std::to_string(minutes / 60) + "h") +
         (minutes % 60 == 0 ? "" : std::to_string(minutes % 60) + "m");
}

}  // namespace

ZoneWatch::ZoneWatch(OpenStore& store, IEventRepository& repository, StoreTimeFormat& times, const IClock* clock,
                     LogSink log)
    : store_(store),
      repository_(repository),
      times_(times),
      uses_real_clock_(clock == nullptr || dynamic_cast<const SystemClock*>(clock) != nullptr),
      log_(std::move(log)) {}

ZoneWatch::NewestEventsSample ZoneWatch::take_sample() {
  NewestEventsSample sample;
  sample.events =
      repository_.query({}, {.limit = kSampledEventCount, .newest_first = true, .after_id = {}, .payloads = false});
  sample.offsets = store_.guarded("time zone", [&] { return times_.offsets(); });
  sample.has_only_epoch_times = times_.has_only_epoch_times();
  sample.now = repository_.now();
  return sample;
}

// Tries the evidence in the order of its strength:
// - Events from the future. The server's zone is blamed if it explains them, and otherwise the nearest zone that does.
//   A lead of only minutes is a wrong clock, and has no zone.
// - Several claimed events that are all old by the same zone offset.
// - Unless a zone is configured, single events that fit the two likeliest mistakes: the server's zone, and UTC.
std::optional<ZoneWatch::WriterTimeShift> ZoneWatch::detect_writer_shift(const NewestEventsSample& sample,
                                                                         std::optional<Timestamp> waiting) {
  const std::vector<Event>& events = sample.events;
  const Timestamp now = sample.now;
  const StoreTimeFormat::UtcOffsets& offsets = sample.offsets;
  if (now < kEarliestSetClock) return std::nullopt;
  const Duration to_server = offsets.server.value_or(offsets.assumed) - offsets.assumed;
  Duration ahead{};
  const auto note = [&](Duration lead) { ahead = lead <= kMaxZoneShift ? std::max(ahead, lead) : ahead; };
  if (waiting > now) note(*waiting - now);
  for (const Event& event : events)
    if (event.create_time > now && !(sample.has_only_epoch_times && is_final(event.publish_status)))
      note(create_time_lead(event, now));
  if (ahead > kMinZoneShift) {
    const bool by_server = ahead <= to_server + kMaxWriterClockSkew;
    const std::optional<Duration> zone =
        by_server ? offsets.server : smallest_zone_offset_from(offsets.assumed + ahead - kMaxWriterClockSkew);
    return WriterTimeShift{zone ? *zone - offsets.assumed : ahead, zone};
  }
  if (ahead > kAgeErrorWarningThreshold) return WriterTimeShift{ahead, std::nullopt};
  if (sample.has_only_epoch_times) return std::nullopt;
  if (const std::optional<Duration> shift = consistent_westward_shift(events, now, offsets.assumed))
    return WriterTimeShift{*shift, offsets.assumed + *shift};
  // The checks below are only hints, which a configured zone outweighs.
  if (offsets.is_zone_configured) return std::nullopt;
  for (const Duration shift : {to_server, -offsets.assumed}) {
    if (shift < -kMinZoneShift && shows_westward_shift(events, now, shift))
      return WriterTimeShift{shift, offsets.assumed + shift};
    const auto shows_shift = [&](const Event& event) { return is_due_after_shift(event, shift); };
    if (std::chrono::abs(shift) > kMinZoneShift && std::any_of(events.begin(), events.end(), shows_shift))
      return WriterTimeShift{shift, offsets.assumed + shift, true};
  }
  return std::nullopt;
}

// Returns the westward shift that all events since the last check have in common. Those were written in the meantime,
// whatever their create_time says, so a backlog can't explain their age.
std::optional<ZoneWatch::WriterTimeShift> ZoneWatch::shift_since_last_check(const NewestEventsSample& sample) const {
  if (!last_check_time_) return std::nullopt;
  std::optional<Duration> common;
  for (const Event& event : sample.events) {
    if (std::find(checked_event_ids_.begin(), checked_event_ids_.end(), event.id) != checked_event_ids_.end()) break;
    const std::optional<Duration> shift = westward_shift_of_event(event, sample.now, sample.offsets.assumed);
    if (!shift || shift != common.value_or(*shift) ||
        event.create_time - *shift < *last_check_time_ - kZoneCheckInterval)
      return std::nullopt;
    common = shift;
  }
  return common ? std::optional(WriterTimeShift{*common, sample.offsets.assumed + *common}) : std::nullopt;
}

Finding ZoneWatch::finding_of(const WriterTimeShift& shift, const NewestEventsSample& sample) {
  const StoreTimeFormat::UtcOffsets& offsets = sample.offsets;
  const std::string size = format_hours_and_minutes(shift.amount);
  if (!shift.zone_offset || sample.has_only_epoch_times)
    return {Finding::Level::warning, "future-times",
            "events say that they were created up to " + size + " from now, so their ages are not known",
            std::string("unless this clock was set back, correct their writer's clock") +
                (sample.has_only_epoch_times ? ", and let it count from 1970 in UTC, not in its time zone" : "")};
  const bool east = shift.amount > Duration{0};
  const std::string zone = format_offset(*shift.zone_offset);
  return {Finding::Level::warning, "time-zone",
          std::string(shift.due_times_only ? "due times" : "times") + " seem to be written in the time zone " + zone +
              (shift.zone_offset == offsets.server ? ", the server's," : "") + " and are read in " +
              format_offset(offsets.assumed) + ": scheduled events are delivered " + size + (east ? " late" : " early"),
          std::string(offsets.is_zone_configured ? "correct the store's time_zone, or that of [table], to "
                                                 : "add to the store's URL time_zone=") +
              zone + ", or the zone's name if it has daylight saving time, and run `waybill init`"};
}

bool ZoneWatch::is_first_report(const WriterTimeShift& shift) const {
  static std::mutex mutex;
  static auto& told = *new std::set<std::pair<std::string, std::optional<Duration>>>;
  const std::lock_guard lock(mutex);
  return told.emplace(times_.table_identity(), shift.zone_offset).second;
}

std::vector<Finding> ZoneWatch::findings() {
  std::vector<Finding> findings = store_.guarded("time zone", [&] { return times_.findings(); });
  if (!uses_real_clock_) return findings;
  std::vector<Event> first = repository_.sample_backlog(kSampledEventCount);
  std::erase_if(first, [](const Event& event) { return event.publish_status != Status::pending; });
  const NewestEventsSample sample = take_sample();
  if (const auto shift =
          detect_writer_shift(sample, first.empty() ? std::nullopt : std::optional(first.front().create_time))) {
    (void)is_first_report(*shift);
    findings.push_back(finding_of(*shift, sample));
  }
  return findings;
}

void ZoneWatch::check_new_events() {
  if (!uses_real_clock_ || times_.has_only_epoch_times() || std::chrono::steady_clock::now() < next_check_time_) return;
  next_check_time_ = std::chrono::steady_clock::now() + kZoneCheckInterval;
  // A relay may have only the privileges to deliver.
  tolerating({ErrorCode::denied}, [&] {
    times_.reload_time_zone();
    if (!log_) return;
    const NewestEventsSample sample = take_sample();
    std::optional<WriterTimeShift> shift = detect_writer_shift(sample, std::nullopt);
    if (!shift) shift = shift_since_last_check(sample);
    last_check_time_ = sample.now;
    checked_event_ids_ = ids_of(sample.events);
    if (!shift || !is_first_report(*shift)) return;
    const Finding finding = finding_of(*shift, sample);
    log_(LogLevel::warning, finding.detail + "; " + finding.advice);
  });
}

std::optional<Timestamp> ZoneWatch::corrected_create_time(std::optional<Timestamp> created) {
  if (!uses_real_clock_ || !created) return created;
  const Timestamp now = repository_.now();
  // Right and wrong writers may share a table, so a time is corrected only if it looks wrong itself. One from the east
  // lies in the future, or has the whole seconds of NOW(). One from the west is old.
  const bool ahead = *created > now + kMinZoneShift;
  const bool may_be_east = ahead || (!times_.has_only_epoch_times() && is_whole_second(*created));
  const bool may_be_west = !times_.has_only_epoch_times() && *created < now - kMinZoneShift;
  if (!may_be_east && !may_be_west) return created;
  const std::optional<WriterTimeShift> shift = detect_writer_shift(take_sample(), created);
  if (!shift || !shift->zone_offset || shift->due_times_only ||
      !(shift->amount > Duration{0} ? may_be_east : may_be_west))
    return created;
  // If the correction would put it in the future, its writer was right, or wrong by much more.
  return *created - shift->amount <= now + kMaxWriterClockSkew ? std::min(*created - shift->amount, now) : *created;
}

}  // namespace waybill::backends
