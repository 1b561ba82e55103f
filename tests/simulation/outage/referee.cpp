#include "simulation/outage/referee.hpp"

#include <algorithm>

#include "simulation/demand.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::simulation::outage {
namespace {

using namespace std::chrono_literals;

constexpr Duration kPromptly = 2s;
constexpr Duration kShortestLife = std::chrono::days{3};
constexpr Duration kLongestLife = std::chrono::days{8};

Duration bound_after(Duration trouble) { return std::clamp<Duration>(trouble / 4, kPromptly, 60s); }

Duration time_of_request(const Setting& setting) { return setting.answer_takes + 2 * kStepTakes; }

// The events of one aggregate go one after the other, however many slots there are.
Duration time_for_slots(const Setting& setting) {
  std::map<std::string, std::size_t> sizes;
  std::size_t longest = 0;
  for (const PlannedEvent& event : setting.events) longest = std::max(longest, ++sizes[event.aggregate]);
  const std::size_t turns = longest + (setting.events.size() - longest) / setting.slots;
  return time_of_request(setting) * static_cast<int>(turns);
}

std::size_t failures_allowed(const Setting& setting) {
  constexpr std::size_t kProbes = 5;
  std::size_t allowed = 0;
  const auto add_life = [&](Duration length) {
    std::size_t pauses = 0;
    for (Duration age{0}; age < length; age += std::clamp<Duration>(age / 5, 1s, 30s)) ++pauses;
    // The slack is a quarter for jitter, and a round of probes before the first pause.
    allowed += setting.slots + kProbes * (pauses + pauses / 4 + 1);
  };
  std::vector born(setting.relays, kTroubleBegins);
  for (const Restart& restart : setting.restarts) add_life(restart.at - std::exchange(born[restart.relay], restart.at));
  for (const Timestamp since : born) add_life(setting.trouble_ends() - since);
  for (const PlannedEvent& event : setting.events)
    if (!event.is_spared && event.at < setting.trouble_ends()) ++allowed;
  return allowed;
}

}  // namespace

Referee::Referee(const Setting& setting, Timeline& timeline, IEventRepository& store)
    : setting_(setting),
      timeline_(timeline),
      store_(store),
      bound_(bound_after(setting.length)),
      slots_need_(time_for_slots(setting)),
      most_failures_(failures_allowed(setting)),
      well_at_(setting.trouble_ends()) {}

void Referee::appended(std::size_t place) {
  const PlannedEvent& event = setting_.events[place];
  std::deque<std::size_t>& line = unfinished_[event.aggregate];
  const bool is_blocked =
      std::any_of(line.begin(), line.end(), [&](std::size_t one) { return setting_.events[one].is_bad; });
  line.push_back(place);
  stirred_at_ = event.at;
  slots_free_at_ = std::max(slots_free_at_, event.at) + time_of_request(setting_) / static_cast<int>(setting_.slots);
  records_.push_back({.is_blocked = is_blocked, .turn = slots_free_at_});
  if (is_blocked) return;
  ++(event.is_bad ? doomed_ : awaited_);
  watch(place);
}

Referee::Deadline Referee::deadline_of(std::size_t place) const {
  const PlannedEvent& event = setting_.events[place];
  const Timestamp end = setting_.trouble_ends();
  if (event.is_bad) return {"dies", end + kLongestLife};
  const Timestamp prompt = records_[place].turn + kPromptly;
  const Timestamp released = resumed_at_ ? std::clamp(*resumed_at_, well_at_, well_at_ + bound_) : well_at_ + bound_;
  const Timestamp drained = released + bound_ + slots_need_;
  if (prompt < kTroubleBegins || event.at > drained) return {"others", prompt};
  // What the trouble has held back is older, and may fill the slots.
  if (event.is_spared) return {"others", prompt < end ? prompt : prompt + slots_need_};
  if (!resumed_at_ && event.at < end) return {"resumes", released};
  return {"releases", std::max(drained, prompt)};
}

// A deadline moves with each Retry-After and with the first delivery, so it is worked out again when it has come.
void Referee::watch(std::size_t place) {
  if (records_[place].is_done) return;
  const Deadline deadline = deadline_of(place);
  if (timeline_.now() < deadline.at)
    return timeline_.after(deadline.at - timeline_.now(), [this, place] { watch(place); });
  check_deaths();
  demand(records_[place].is_done, deadline.check, [&] {
    const std::size_t head = unfinished_[setting_.events[place].aggregate].front();
    return describe(place) + " still waits at " + setting_.when(timeline_.now()) +
           (head != place ? " behind " + describe(head) : "") +
           (resumed_at_ ? ", and delivery resumed at " + setting_.when(*resumed_at_) : "");
  });
}

// Where dead events are skipped, a follower may begin once the last attempt has failed, before the row says so.
void Referee::check_order(std::size_t place) {
  for (const std::size_t earlier : unfinished_[setting_.events[place].aggregate]) {
    if (earlier == place) return;
    const auto text = [this, place, earlier] { return describe(place) + " overtakes " + describe(earlier); };
    demand(setting_.events[earlier].is_bad && setting_.skips_dead(), "order", text);
    timeline_.after(kPromptly, [this, earlier, text, requests = records_[earlier].requests] {
      demand(records_[earlier].is_done && records_[earlier].requests == requests, "order", text);
    });
  }
}

void Referee::begun(std::size_t place) {
  const PlannedEvent& event = setting_.events[place];
  Record& record = records_[place];
  demand(!record.is_done, "repeated", [&] { return describe(place) + " is sent again"; });
  check_order(place);
  idle_steps_ = 0;
  record.last_try = timeline_.now();
  if (record.requests++ == 0) record.first_try = record.last_try;
  if (!setting_.is_troubled(event, record.last_try)) return;
  demand(++failures_ <= most_failures_, "trickle", [&] {
    return "the " + std::to_string(most_failures_) +
           " failed requests that the whole trouble may cost are used up at " + setting_.when(record.last_try) +
           " by " + describe(place);
  });
}

void Referee::ended(std::size_t place, const Outcome& outcome) {
  const Timestamp now = timeline_.now();
  // The time that a receiver asks for is part of its trouble.
  if (outcome.retry_after) well_at_ = std::max(well_at_, now + *outcome.retry_after);
  bound_ = bound_after(well_at_ - kTroubleBegins);
  if (outcome.kind != Outcome::Kind::delivered) return;
  const PlannedEvent& event = setting_.events[place];
  Record& record = records_[place];
  demand(!record.is_done, "repeated", [&] { return describe(place) + " arrives again"; });
  record.is_done = true;
  std::erase(unfinished_[event.aggregate], place);
  stirred_at_ = now;
  if (!record.is_blocked) --awaited_;
  if (!resumed_at_ && !event.is_spared && now >= setting_.trouble_ends()) resumed_at_ = now;
}

// Without this check, a relay that never rests would keep a history of days running for hours.
void Referee::stepped() {
  if (timeline_.now() - counted_since_ > 1s) {
    counted_since_ = timeline_.now();
    idle_steps_ = 0;
  }
  if (quiet_for() < 1s) return;
  demand(++idle_steps_ < 500, "busy loop",
         [&] { return "500 steps in a second without a request, at " + setting_.when(timeline_.now()); });
}

void Referee::check_deaths() {
  EventFilter dead;
  dead.dead = true;
  for (const Event& row : rows(dead)) {
    const std::size_t place = place_of(row);
    const PlannedEvent& event = setting_.events[place];
    Record& record = records_[place];
    const auto death = [&] { return describe(place) + " is dead at " + setting_.when(timeline_.now()); };
    demand(event.is_bad, "alive", death);
    if (std::exchange(record.is_done, true)) continue;
    const Duration life = timeline_.now() - record.first_try;
    demand(life >= kShortestLife, "dies",
           [&] { return death() + ", only " + in_seconds(life) + " after its first try"; });
    demand(row.retry_count >= row.max_retry_count, "dies", [&] { return death() + " with attempts left"; });
    ++deaths_;
    if (!record.is_blocked) --doomed_;
    if (setting_.skips_dead()) std::erase(unfinished_[event.aggregate], place);
  }
}

bool Referee::is_over() const {
  return records_.size() == setting_.events.size() && timeline_.now() >= setting_.trouble_ends() && awaited_ == 0 &&
         (doomed_ == 0 || !setting_.awaits_death);
}

std::vector<Event> Referee::rows(const EventFilter& filter) const {
  return setting_.subscribes ? Subscriptions(store_).query(kSubscription, filter, {}) : store_.query(filter, {});
}

std::string Referee::describe(std::size_t place) const {
  const PlannedEvent& event = setting_.events[place];
  const Record& record = records_[place];
  EventFilter filter;
  filter.event_no = std::to_string(place + 1);
  std::string text = (event.is_bad ? "bad event " : "event ") + *filter.event_no + " [" + event.aggregate +
                     ", appended " + setting_.when(event.at) + ", " + std::to_string(record.requests) + " requests";
  if (record.requests > 0) text += ", the last " + setting_.when(record.last_try);
  for (const Event& row : rows(filter)) {
    text += "; " + std::string(to_string(row.publish_status)) + ", attempts " + std::to_string(row.retry_count) + '/' +
            std::to_string(row.max_retry_count);
    if (row.next_retry_time) text += ", due " + setting_.when(*row.next_retry_time);
    if (row.fail_reason) text += ", '" + *row.fail_reason + "'";
  }
  return text + ']';
}

}  // namespace waybill::simulation::outage
