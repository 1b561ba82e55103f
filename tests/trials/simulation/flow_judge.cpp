#include "simulation/flow_judge.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "simulation/demand.hpp"

namespace waybill::simulation {
namespace {

using Cause = Answer::Cause;
using Seconds = std::chrono::duration<double>;

constexpr double kLeastShare = 0.7;
constexpr Duration kShortestBacklog = 15s;
constexpr Duration kLongestPause = 30s;
constexpr std::size_t kEndpoints = 3;
constexpr int kRefusalsForPause = 16;

// The default policy is exponential:500ms,1.5 with a tenth of jitter.
constexpr double kRetryFactor = 1.5;
Duration retry_delay(int failures) {
  return std::chrono::ceil<Duration>(Seconds{0.55 * std::pow(kRetryFactor, std::min(failures, 30) - 1)});
}
std::size_t tries_within(Duration length) {
  return 2 + static_cast<std::size_t>(std::log(1 + Seconds{length}.count()) / std::log(kRetryFactor));
}

Duration slack_of(const Scenario& scenario, const DestinationPlan& plan) {
  const int others = scenario.relays * static_cast<int>(scenario.workers) - 1;
  return (plan.receiver.has_only_outages() ? 2s : 10s) + others * 2500ms + (scenario.poll - 1s);
}

/// These ask the sender to wait, and don't say whether that is meant for one event.
bool is_refusal(const Failure& failure) {
  return failure.status == 301 || failure.status == 401 || failure.status == 410 || failure.status == 429 ||
         (failure.status == 503 && failure.retry_after);
}

}  // namespace

FlowJudge::FlowJudge(World& world, std::size_t destination)
    : world_(world),
      destination_(destination),
      plan_(world.scenario.destinations[destination]),
      receiver_(plan_.receiver),
      slack_(slack_of(world.scenario, plan_)),
      is_judging_(!world.scenario.is_tuned() && plan_.slots != 0) {}

void FlowJudge::enqueue(std::int64_t id, Queue& queue, Duration key, Duration since) {
  if (const auto old = places_.extract(id)) old.mapped().queue->erase({old.mapped().key, id});
  queue.emplace(key, id);
  places_.emplace(id, Place{&queue, key, since});
}

void FlowJudge::ready(Owed& one) {
  if (!one.is_bad && one.ready) enqueue(one.id, coming_, *one.ready, *one.ready);
}

void FlowJudge::no_longer_ready(Owed& one) {
  if (const auto old = places_.extract(one.id)) old.mapped().queue->erase({old.mapped().key, one.id});
}

// The time that a receiver asks for is part of its trouble, and so is the timeout of its last request.
Duration FlowJudge::end_of(const Outage& outage) const {
  return outage.ends() + (outage.failure.hangs() ? plan_.timeout : outage.failure.retry_after.value_or(0s));
}

// A relay may take a second outage for more of the first, since nothing need have arrived in between.
Duration FlowJudge::time_to_resume(const Outage& outage) const {
  return std::clamp<Duration>((end_of(outage) - receiver_.outages.front().begins) / 4, 2s, 60s);
}

// Delivery resumes within one bound, and is at full speed after another.
Duration FlowJudge::excused_until(std::string_view topic) const {
  Duration until{0};
  for (const Outage& outage : receiver_.outages)
    if (outage.begins <= time_ && (topic.empty() || outage.concerns(topic)))
      until = std::max(until, end_of(outage) + 2 * time_to_resume(outage));
  return until;
}

void FlowJudge::pass_time(Duration until) {
  if (until <= time_) return;
  idle_ += std::max<Duration>(0s, until - std::max({time_, busy_until_, believed_until_, world_.calm_from}));
  const Duration before = std::exchange(time_, until);
  if (waiting_.size() > 2 * plan_.slots)
    backlog_time_ +=
        std::max<Duration>(0s, until - std::max({before, believed_until_, world_.calm_from, excused_until("")}));
}

void FlowJudge::check_waits() {
  // Faults make events dead or drop them unseen, and those are no backlog.
  while (world_.scenario.has_faults() && !waiting_.empty() &&
         !world_.deliveries.confirm_owed(*world_.deliveries.find(destination_, waiting_.begin()->second)))
    continue;
  while (!coming_.empty() && coming_.begin()->first <= elapsed()) {
    const auto [ready, id] = *coming_.begin();
    pass_time(ready);
    enqueue(id, waiting_, idle_, places_.at(id).since);
  }
  pass_time(elapsed());
  if (is_judging_) check_resumption();
  while (!waiting_.empty() && idle_ - waiting_.begin()->first > slack_) {
    const auto [idle_before, id] = *waiting_.begin();
    Owed& one = *world_.deliveries.find(destination_, id);
    const Duration since = places_.at(id).since;
    if (const Duration excused = excused_until(one.topic); excused > since) {
      enqueue(id, coming_, excused, excused);
    } else if (world_.deliveries.confirm_owed(one)) {
      world_.expect(!is_judging_, "delay", destination_, [&, idle = idle_ - idle_before] {
        return "the good event " + one.event_no + " has been ready since " + in_seconds(since) + ", and for " +
               in_seconds(idle) + " of that nothing needed the slots; the bound is " + in_seconds(slack_);
      });
      enqueue(id, waiting_, idle_, since);
    }
  }
}

void FlowJudge::check_resumption() {
  if (resumed_ == receiver_.outages.size() || !receiver_.has_only_outages()) return;
  const Outage& outage = receiver_.outages[resumed_];
  const Duration deadline = end_of(outage) + time_to_resume(outage) + (world_.scenario.poll - 1s);
  if (time_ <= deadline) return;
  const bool has_next = ++resumed_ < receiver_.outages.size();
  if (has_next && receiver_.outages[resumed_].begins <= deadline) return;
  const bool serves_other_topics = !outage.topic.empty() && busy_until_ > outage.ends();
  if (world_.calm_from > outage.ends() || serves_other_topics) return;
  for (auto& [key, one] : world_.deliveries.all()) {
    const bool has_waited = key.first == destination_ && one.ready && *one.ready <= end_of(outage);
    if (!has_waited || !outage.concerns(one.topic) || !world_.deliveries.confirm_owed(one)) continue;
    return world_.expect(false, "resumes", destination_, [&] {
      return "the outage has ended at " + in_seconds(outage.ends()) + ", and nothing has arrived by " +
             in_seconds(deadline);
    });
  }
}

void FlowJudge::begun(const Link& link, const Owed& one) {
  if (plan_.slots == 0) return;
  const auto own = retry_after_.find(one.id);
  if (own == retry_after_.end() || (own->second.first != nullptr && own->second.first != &link.process)) return;
  const Duration until = own->second.second;
  // An operator's retry, a lost lease and a step of the clock all make an event due sooner.
  if (!is_judging_ || world_.scenario.has_operator || world_.disturbed_until >= 0s) return;
  world_.expect(elapsed() >= until, "retry-after", destination_, [&] {
    return link.process.caller.name + " sends " + one.event_no + ", and was told to wait until " + in_seconds(until);
  });
}

// The relay must believe a run of refusals. It can find a receiver's limit only by passing it, and that costs a
// restart, or a queue of requests that have timed out. How often it does so is judged as waste.
void FlowJudge::excuse(const Answer& answer) {
  refusals_ = answer.cause == Cause::none ? 0 : refusals_ + (is_refusal(answer.failure) ? 1 : 0);
  Duration length{0};
  if (refusals_ >= kRefusalsForPause && answer.cause != Cause::outage && answer.cause != Cause::overload)
    length = std::max<Duration>(answer.failure.retry_after.value_or(0s), std::min(elapsed() / 5, kLongestPause));
  if (answer.cause == Cause::overload && receiver_.capacity.kind == Capacity::Kind::crash) {
    length = Capacity::kRestart;
    if (elapsed() >= crashed_at_ + Capacity::kRestart || crashes_ == 0) {
      ++crashes_;
      crashed_at_ = elapsed();
    }
  }
  if (answer.cause == Cause::overload && answer.failure.hangs()) length = 2 * plan_.timeout;
  if (length > 0s) believed_until_ = std::max(believed_until_, elapsed() + answer.after + length);
}

void FlowJudge::requested(const Owed& one, const Answer& answer) {
  const auto cause = static_cast<std::size_t>(answer.cause);
  ++requests_[cause];
  const bool is_first = events_[cause].insert(one.id).second;
  if (answer.cause == Cause::none && !one.is_bad) delays_.push_back(elapsed() - one.due);
  if (answer.cause == Cause::none && resumed_ < receiver_.outages.size())
    if (const Outage& outage = receiver_.outages[resumed_]; elapsed() >= outage.ends() && outage.concerns(one.topic))
      ++resumed_;
  excuse(answer);
  // Nobody can know a bad event before its first try. Its retries can be kept to a part of the slots, if they have
  // parts.
  const bool is_useful = answer.cause == Cause::none || answer.cause == Cause::chance ||
                         (answer.cause == Cause::bad_event && (is_first || plan_.slots < 4));
  const bool finds_outage = answer.cause == Cause::outage && (is_first || plan_.slots < 4);
  if ((!is_useful && !finds_outage) || plan_.slots == 0) return;
  Duration cost = (answer.work + 3 * world_.scenario.store_takes) / static_cast<int>(plan_.slots);
  if (const std::optional<double> most = receiver_.most_in_a_second(); most && is_useful) {
    const bool is_rate = receiver_.capacity.is_rate();
    cost = std::max(cost,
                    is_rate ? std::chrono::ceil<Duration>(Seconds{1 / *most}) : answer.work / receiver_.capacity.limit);
  }
  busy_until_ = std::min(std::max(busy_until_, elapsed()) + 2 * cost, elapsed() + 2 * plan_.timeout);
  const bool is_in_backlog = waiting_.size() >= 2 * plan_.slots &&
                             elapsed() > std::max({believed_until_, world_.calm_from, excused_until("")});
  if (is_useful && is_in_backlog) ++useful_in_backlog_;
}

Duration FlowJudge::ended(Link& link, Owed& one, const Event& event, Cause cause, const Outcome& outcome) {
  const Duration asked = outcome.retry_after.value_or(0s);
  if (asked > 0s && outcome.kind != Outcome::Kind::not_attempted) {
    // Other relays learn of it only from an event that has failed for itself.
    retry_after_[one.id] = {outcome.kind == Outcome::Kind::retry ? nullptr : &link.process, elapsed() + asked};
    world_.history.count("Retry-After");
  }
  if (cause == Cause::chance) ++one.failures_by_chance;
  // An event with few attempts has them spread over hours, also if the sender broke. The Auditor checks those delays.
  const bool has_failed = cause != Cause::none || outcome.kind == Outcome::Kind::retry;
  if (has_failed && event.max_retry_count < kDefaultAttempts && !world_.scenario.is_tuned()) return 7h;
  if (cause == Cause::none) return 0s;
  // After a run of other events' failures, its retry waits for a round.
  return std::max(asked, retry_delay(one.failures_by_chance + 1)) + (receiver_.has_only_outages() ? 0s : kLongestPause);
}

void FlowJudge::warned() {
  for (const Outage& outage : receiver_.outages)
    if (elapsed() >= outage.begins && elapsed() < outage.ends()) ++warnings_in_outages_;
}

std::optional<double> FlowJudge::used_share() const {
  const std::optional<double> most = receiver_.most_in_a_second();
  const bool has_long_requests = receiver_.slow != 0 || (receiver_.flaky != 0 && receiver_.when_flaky.hangs()) ||
                                 (receiver_.when_bad && receiver_.when_bad->hangs());
  // Deliveries expire unseen, and would still be counted as a backlog.
  if (plan_.max_age) return std::nullopt;
  if (!most || has_long_requests || backlog_time_ < kShortestBacklog || plan_.slots == 0) return std::nullopt;
  const Seconds request = receiver_.usual * 3 / 4 + 3 * world_.scenario.store_takes;
  const double possible = std::min(*most, static_cast<double>(plan_.slots) / request.count());
  return static_cast<double>(useful_in_backlog_) / (possible * Seconds{backlog_time_}.count());
}

// Each transport may fill its slots once, and then send five probes after each pause. A pause is a fifth of the trouble
// so far, from 1 to 30 s. The slack is a quarter more pauses for jitter, and one.
std::size_t FlowJudge::probes_in(Duration trouble) const {
  constexpr std::size_t kProbes = 5;
  std::size_t pauses = 0;
  for (Duration age{0}; age < trouble; age += std::clamp<Duration>(age / 5, 1s, 30s)) ++pauses;
  return links_ * (plan_.has_endpoints ? kEndpoints : 1) * (plan_.slots + kProbes * (pauses + pauses / 4 + 1));
}

std::size_t FlowJudge::allowed_failures(Cause cause) const {
  const std::size_t events = events_[static_cast<std::size_t>(cause)].size();
  if (cause == Cause::bad_event) return events * tries_within(elapsed()) + probes_in(elapsed());
  if (cause == Cause::refused_relay) return events + probes_in(elapsed());
  if (cause == Cause::overload && receiver_.capacity.kind == Capacity::Kind::crash)
    return events + crashes_ * probes_in(2 * Capacity::kRestart);
  if (cause == Cause::overload) {
    // Finding the limit costs a few rounds of the slots, and each new burst may meet it again.
    constexpr std::size_t kRounds = 4;
    return events_[static_cast<std::size_t>(Cause::none)].size() / 4 +
           links_ * (plan_.has_endpoints ? kEndpoints : 1) * (kRounds * plan_.slots + 20);
  }
  std::size_t allowed = events;
  for (const Outage& outage : receiver_.outages) allowed += probes_in(outage.length);
  return allowed;
}

void FlowJudge::check_sums() {
  if (!is_judging_) return;
  const std::optional<double> share = used_share();
  if (share) world_.history.count("capacity judged");
  world_.expect(share.value_or(1) >= kLeastShare, "capacity", destination_, [&] { return figures(); });
  if (world_.scenario.has_faults() || world_.scenario.has_operator) return;
  const std::pair<Cause, const char*> wasteful[]{{Cause::bad_event, "for bad events"},
                                                 {Cause::overload, "above its capacity"},
                                                 {Cause::outage, "in outages"},
                                                 {Cause::refused_relay, "of the refused relay"}};
  for (const auto& one : wasteful) {
    const std::size_t wasted = requests_[static_cast<std::size_t>(one.first)];
    world_.expect(wasted <= allowed_failures(one.first), "waste", destination_, [&] {
      return std::to_string(wasted) + " requests " + one.second + "; the bound is " +
             std::to_string(allowed_failures(one.first));
    });
  }
  const std::size_t most_crashes = 6 * links_ + static_cast<std::size_t>(elapsed() / 20s);
  world_.expect(crashes_ <= most_crashes, "waste", destination_,
                [&] { return std::to_string(crashes_) + " crashes; the bound is " + std::to_string(most_crashes); });
  Duration down{0};
  for (const Outage& outage : receiver_.outages) down += outage.length;
  const std::size_t most = links_ * (10 * receiver_.outages.size() + static_cast<std::size_t>(down / 10s));
  world_.expect(warnings_in_outages_ <= most || !receiver_.has_only_outages(), "warnings", destination_, [&] {
    return std::to_string(warnings_in_outages_) + " warnings in " + in_seconds(down) + " of outage";
  });
}

std::string FlowJudge::figures() {
  const std::size_t all = std::accumulate(requests_.begin(), requests_.end(), std::size_t{0});
  const std::size_t arrived = events_[static_cast<std::size_t>(Cause::none)].size();
  std::string text = std::to_string(arrived) + " events have taken " + std::to_string(all) + " requests";
  if (const std::optional<double> share = used_share())
    text += "; a backlog has used " + std::to_string(std::lround(100 * *share)) + "% of the capacity";
  if (delays_.empty()) return text;
  std::sort(delays_.begin(), delays_.end());
  return text + "; good events have waited " + in_seconds(delays_[delays_.size() / 2]) + " (p50) and " +
         in_seconds(delays_.back()) + " (longest)";
}

}  // namespace waybill::simulation
