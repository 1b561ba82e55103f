#include "simulation/flow/referee.hpp"

#include <algorithm>

#include "simulation/demand.hpp"
#include "waybill/write_once.hpp"

namespace waybill::simulation::flow {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

std::string in_ms(Duration length) { return std::to_string(length.count() / 1000) + " ms"; }

}  // namespace

Bounds Bounds::of(const Setting& setting) {
  constexpr Duration kFollowersGoBack = milliseconds{250};
  constexpr Duration kLongestWait = seconds{2};
  constexpr Duration kLeaseLook = milliseconds{250};
  const Duration steps = 4 * setting.store_takes;
  Bounds bounds;
  bounds.record = setting.record_within() + steps;
  bounds.begin = kFollowersGoBack + bounds.record;
  // Each other relay may take the event, and then hang.
  bounds.begin += (setting.relays - 1) * (kLongestWait + (setting.writes_once() ? 2 * kLeaseLook : Duration{0}));
  const auto in_a_second = static_cast<std::size_t>(seconds{1} / (setting.receiver.usual / 2));
  bounds.ahead = setting.slots * (1 + in_a_second + static_cast<std::size_t>(setting.hot_aggregates));
  return bounds;
}

Referee::Referee(const Setting& setting, Timeline& timeline, IEventRepository& rows)
    : setting_(setting),
      bounds_(Bounds::of(setting)),
      is_ordered_(setting.is_ordered()),
      timeline_(timeline),
      rows_(rows),
      relays_(static_cast<std::size_t>(setting.relays)) {}

void Referee::check_waits() {
  const Timestamp now = timeline_.now();
  Timestamp free_since = now;
  for (const Slots& relay : relays_) free_since = std::min(free_since, relay.free_since.value_or(now));
  Timestamp retries_held_until{};
  for (const Slots& relay : relays_) retries_held_until = std::max(retries_held_until, relay.holds_retries_until);
  const Timestamp since = std::max(free_since, excused_until_);
  for (const auto& [ready, id] : ready_) {
    if (now - std::max(ready, since) <= longest_wait_) return;
    const Entry& entry = entries_.at(id);
    const Timestamp probed = entry.has_failed ? retries_held_until : Timestamp{};
    const Duration wait = now - std::max({ready, since, in_line_until_.at(entry.partition), probed});
    longest_wait_ = std::max(longest_wait_, wait);
    demand(wait <= bounds_.begin, "begin", [&] {
      return entry.number + " has waited for " + in_ms(wait) + " beside a free slot; the bound is " +
             in_ms(bounds_.begin);
    });
  }
}

void Referee::holds_retries(int relay, std::optional<Timestamp> until) {
  Timestamp& held = relays_.at(static_cast<std::size_t>(relay)).holds_retries_until;
  held = until.value_or(std::min(held, timeline_.now()));
}

void Referee::leased(int relay, Partitions partitions) {
  relays_.at(static_cast<std::size_t>(relay)).partitions = partitions;
}

// Write-once shares quick work by partitions, so an event stands in line while their holder keeps filling its slots.
void Referee::note_full(Slots& slots) {
  constexpr Duration kSlowWork = milliseconds{500};
  slots.free_since.reset();
  if (setting_.receiver.usual >= kSlowWork) return;
  for (unsigned partition = 0; partition < Partitions::kCount; ++partition)
    if (slots.partitions.has_hash(partition)) in_line_until_.at(partition) = timeline_.now();
}

void Referee::note_news() {
  check_waits();
  for (Slots& relay : relays_) relay.idle_steps.clear();
}

void Referee::make_ready(std::int64_t id, Timestamp since) {
  unready(id);
  Entry& entry = entries_.at(id);
  if (entry.state != State::waiting || (is_ordered_ && *lines_.at(entry.aggregate).begin() != id)) return;
  entry.ready = std::max({since, entry.due, entry.held_until});
  ready_.emplace(*entry.ready, id);
}

void Referee::unready(std::int64_t id) {
  if (const auto ready = std::exchange(entries_.at(id).ready, std::nullopt)) ready_.erase({*ready, id});
}

void Referee::close(Entry& entry) {
  if (std::exchange(entry.is_open, false)) --open_;
}

void Referee::appended(const NewEvent& event, std::int64_t id) {
  note_news();
  Entry& entry = entries_[id] = {event.event_no, event.aggregate_id};
  entry.due = event.next_retry_time.value_or(timeline_.now());
  entry.partition = Partitions::hash_of(event.aggregate_id) % Partitions::kCount;
  ++open_;
  std::set<std::int64_t>& line = lines_[entry.aggregate];
  line.insert(id);
  if (is_ordered_ && !entries_.at(*line.begin()).is_open) close(entry);
  make_ready(id, timeline_.now());
}

void Referee::started(int relay) { relays_.at(static_cast<std::size_t>(relay)) = {.free_since = timeline_.now()}; }

// What it has held comes back when its lease has run out, and the first poll after a recovery interval finds it.
void Referee::killed(int relay) {
  note_news();
  const Timestamp back = timeline_.now() + kLease + 2 * kPollAndRecovery;
  if (setting_.writes_once()) excused_until_ = back;
  holds_retries(relay, std::nullopt);
  for (auto& [id, entry] : entries_) {
    if (entry.relay != relay && entry.claimer != relay) continue;
    if (entry.relay == relay && entry.state != State::under_way && accept_record(id)) continue;
    forget_claim(entry);
    entry.relay = kNobody;
    entry.state = State::waiting;
    entry.held_until = back;
    std::set<std::int64_t>& line = lines_.at(entry.aggregate);
    if (is_ordered_ && !line.empty() && *line.begin() > id) unready(*line.begin());
    line.insert(id);
    make_ready(id, back);
  }
  Slots& slots = relays_.at(static_cast<std::size_t>(relay));
  slots = {.holds_retries_until = slots.holds_retries_until};
}

void Referee::begun(int relay, const Event& event) {
  note_news();
  Entry& entry = entries_.at(event.id);
  const auto say = [&](const char* what) { return [&entry, what] { return entry.number + what; }; };
  demand(entry.state == State::waiting, "repeated", say(" has begun again, and no relay was killed with it"));
  demand(entry.ready.has_value(), "order", say(" has begun before an earlier one of its aggregate was over"));
  demand(entry.due <= timeline_.now(), "early", say(" has begun before it was due"));
  unready(event.id);
  forget_claim(entry);
  entry.state = State::under_way;
  entry.relay = relay;
  ++tries_;
  Slots& slots = relays_.at(static_cast<std::size_t>(relay));
  if (++slots.busy == setting_.slots) note_full(slots);
}

void Referee::ended(int relay, const Event& event, const Outcome& outcome) {
  note_news();
  Slots& slots = relays_.at(static_cast<std::size_t>(relay));
  if (slots.busy-- == setting_.slots) slots.free_since = timeline_.now();
  Entry& entry = entries_.at(event.id);
  entry.state = outcome.kind == Outcome::Kind::delivered  ? State::delivered
                : outcome.kind == Outcome::Kind::rejected ? State::dead
                                                          : State::failed;
  if (entry.state == State::delivered || (entry.state == State::dead && setting_.skips_dead()))
    let_follower_go(event.id);
  entry.ended = timeline_.now();
  timeline_.after(bounds_.record, [this, &entry, relay, id = event.id, ended = entry.ended] {
    if (entry.relay != relay || entry.ended != ended || entry.state == State::under_way) return;
    demand(accept_record(id), "record",
           [&] { return entry.number + " has ended " + in_ms(bounds_.record) + " ago, and the store does not know"; });
  });
}

void Referee::let_follower_go(std::int64_t id) {
  std::set<std::int64_t>& line = lines_.at(entries_.at(id).aggregate);
  line.erase(id);
  if (is_ordered_ && !line.empty()) make_ready(*line.begin(), timeline_.now());
}

bool Referee::is_recorded(const Entry& entry, const Event& row) {
  if (entry.state == State::delivered)
    return row.publish_status == Status::succeeded || recorded_delivery(rows_, row).has_value();
  if (entry.state == State::dead) return row.publish_status == Status::failed && !row.next_retry_time;
  return row.publish_status != Status::in_progress && row.next_retry_time > entry.ended;
}

bool Referee::accept_record(std::int64_t id) {
  Entry& entry = entries_.at(id);
  const Event row = rows_.find(entry.number).value();
  if (!is_recorded(entry, row)) return false;
  entry.relay = kNobody;
  if (entry.state == State::failed) {
    await_retry(id, row.next_retry_time.value());
    return true;
  }
  close(entry);
  if (entry.state == State::dead && is_ordered_ && !setting_.skips_dead())
    for (const std::int64_t follower : lines_.at(entry.aggregate)) close(entries_.at(follower));
  return true;
}

void Referee::await_retry(std::int64_t id, Timestamp due) {
  Entry& entry = entries_.at(id);
  entry.relay = kNobody;
  entry.state = State::waiting;
  entry.has_failed = true;
  entry.due = due;
  make_ready(id, timeline_.now());
}

void Referee::forget_claim(Entry& entry) {
  if (entry.claimer != kNobody) --relays_.at(static_cast<std::size_t>(std::exchange(entry.claimer, kNobody))).ahead;
}

// A kill would charge an attempt to every row that the relay has claimed.
void Referee::claimed(int relay, std::span<const Event> events) {
  Slots& slots = relays_.at(static_cast<std::size_t>(relay));
  for (const Event& event : events) {
    Entry& entry = entries_.at(event.id);
    forget_claim(entry);
    if (entry.state != State::waiting) continue;
    entry.claimer = relay;
    ++slots.ahead;
  }
  demand(slots.ahead <= bounds_.ahead + setting_.slots - slots.busy, "charge", [&] {
    return "a kill would now charge " + std::to_string(slots.ahead) + " events that have not begun; the bound is " +
           std::to_string(bounds_.ahead) + " and one for each free slot";
  });
}

void Referee::settled(std::span<const Settlement> settlements) {
  for (const Settlement& settlement : settlements) {
    Entry& entry = entries_.at(settlement.token.id);
    forget_claim(entry);
    // The retry may begin before the time to record is over.
    if (entry.state == State::failed && settlement.command == Command::fail && settlement.next_retry_time)
      await_retry(settlement.token.id, *settlement.next_retry_time);
    // With a failure and a crash against it, it is delivered alone, which holds the others for up to a minute.
    if (settlement.command == Command::expire && entry.has_failed)
      excused_until_ = std::max(excused_until_, timeline_.now() + seconds{60});
    demand(settlement.command != Command::expire || setting_.kill_at, "charge",
           [&] { return entry.number + " has lost an attempt to its lease, and no relay was killed"; });
  }
}

void Referee::stepped(int relay) {
  constexpr std::size_t kMostInASecond = 50;
  check_waits();
  std::deque<Timestamp>& steps = relays_.at(static_cast<std::size_t>(relay)).idle_steps;
  steps.push_back(timeline_.now());
  while (steps.front() + seconds{1} < steps.back()) steps.pop_front();
  demand(steps.size() <= kMostInASecond, "busy loop",
         [&] { return "relay-" + std::to_string(relay) + " steps on and on, and no delivery begins or ends"; });
}

void Referee::committed() { ++commits_; }

void Referee::check_end() {
  for (const auto& [id, entry] : entries_)
    demand(!entry.is_open, "lost", [&number = entry.number] { return number + " is never delivered"; });
  const auto length = static_cast<std::size_t>((timeline_.now() - Timeline::kStart) / seconds{1});
  const bool can_share = setting_.traffic == Traffic::backlog && setting_.hot_aggregates + setting_.delayed == 0 &&
                         setting_.slots > 4 && setting_.receiver.usual <= milliseconds{20};
  const std::size_t shared = can_share ? events() : 0;
  const std::size_t most = shared / 3 + 3 * (tries_ - shared) + (10 + length) * relays_.size();
  demand(commits_ <= most, "commits", [&] {
    return std::to_string(commits_) + " commits for " + std::to_string(tries_) + " tries in " + std::to_string(length) +
           " s; the bound is " + std::to_string(most);
  });
}

}  // namespace waybill::simulation::flow
