#include "simulation/receiver.hpp"

#include <algorithm>
#include <utility>

namespace waybill::simulation {
namespace {

using Cause = Answer::Cause;
using Kind = Capacity::Kind;

Failure draw_failure(Chance& chance) {
  Failure failure;
  failure.status = chance.one_of({Failure::kHangs, Failure::kHangs, 301, 400, 401, 403, 404, 410, 422, 429, 429, 500,
                                  500, 500, 502, 503, 503, 504});
  const bool often_says_when = failure.status == 429 || failure.status == 503;
  if (!failure.hangs() && chance.permille(often_says_when ? 500 : 100))
    failure.retry_after = chance.one_of({1s, 7s, 30s, 120s});
  return failure;
}

Capacity draw_capacity(Chance& chance) {
  Capacity capacity;
  capacity.kind = chance.one_of({Kind::rate, Kind::counting_rate, Kind::workers, Kind::shared, Kind::crash});
  if (capacity.is_rate()) {
    capacity.limit = chance.one_of({5, 20, 100});
    capacity.failure.status = chance.one_of({429, 429, 503});
    if (chance.permille(300)) capacity.failure.retry_after = 1s;
  } else if (capacity.kind != Kind::crash) {
    capacity.limit = chance.one_of({1, 1, 4});
  } else {
    capacity.limit = chance.one_of({2, 8});
    capacity.failure.status = chance.one_of({502, Failure::kNoConnection});
  }
  return capacity;
}

Duration draw_length_of_outage(Chance& chance, Duration longest) {
  const int lot = chance.between(0, 999);
  if (lot < 40) return longest;
  if (lot < 250) return chance.between(2min, std::min<Duration>(longest, 2h));
  return lot < 550 ? chance.between(20s, 2min) : chance.between(1s, 20s);
}

std::vector<Outage> draw_outages(Chance& chance, const ReceiverTraits::Setting& setting) {
  std::vector<Outage> outages;
  Duration begins = chance.permille(400) ? 0s : chance.between(0s, setting.traffic);
  for (int left = chance.one_of({1, 1, 1, 2}); left > 0; --left) {
    Outage& one = outages.emplace_back(Outage{begins, draw_length_of_outage(chance, setting.longest_outage)});
    one.failure = chance.permille(250) ? Failure{Failure::kNoConnection} : draw_failure(chance);
    if (one.failure.status != Failure::kNoConnection && chance.permille(250)) one.topic = "beta";
    begins = one.ends() + chance.between(1s, 60s);
  }
  return outages;
}

}  // namespace

std::string Failure::to_string() const {
  const std::string how = hangs() ? "no answer" : status == kNoConnection ? "no connection" : std::to_string(status);
  return retry_after ? how + " with Retry-After " + std::to_string(retry_after->count()) : how;
}

ReceiverTraits ReceiverTraits::draw(Chance& chance, const Setting& setting) {
  ReceiverTraits one;
  one.usual = chance.one_of({2ms, 2ms, 20ms, 20ms, 20ms, 200ms, 1000ms, 3000ms});
  if (chance.permille(300)) one.slow = chance.one_of({10, 50});
  if (chance.permille(250)) {
    one.when_flaky = draw_failure(chance);
    one.flaky = one.when_flaky.hangs() ? chance.one_of({5, 30}) : chance.one_of({10, 20, 250});
  }
  if (setting.has_bad_aggregates && chance.permille(800)) one.when_bad = draw_failure(chance);
  if (chance.permille(300)) one.capacity = draw_capacity(chance);
  if (chance.permille(300)) one.outages = draw_outages(chance, setting);
  if (setting.relays > 1 && chance.permille(100)) {
    one.refused_relay = chance.between(0, setting.relays - 1);
    one.when_refused = chance.permille(250) ? Failure{Failure::kNoConnection} : draw_failure(chance);
  }
  return one;
}

std::optional<double> ReceiverTraits::most_in_a_second() const {
  if (capacity.kind == Kind::unlimited) return std::nullopt;
  if (capacity.is_rate()) return capacity.limit;
  return capacity.limit / std::chrono::duration<double>(usual * 3 / 4).count();
}

bool ReceiverTraits::has_only_outages() const {
  return slow == 0 && flaky == 0 && !when_bad && capacity.kind == Kind::unlimited && !refused_relay;
}

std::string ReceiverTraits::to_string() const {
  std::string text = "takes " + format_duration(usual);
  if (slow != 0) text += ", " + std::to_string(slow) + "‰ are slow";
  if (flaky != 0) text += ", " + std::to_string(flaky) + "‰ get " + when_flaky.to_string();
  if (when_bad) text += ", bad events get " + when_bad->to_string();
  const std::string limit = std::to_string(capacity.limit);
  if (capacity.is_rate()) text += ", " + capacity.failure.to_string() + " above " + limit + " a second";
  if (capacity.kind == Kind::counting_rate) text += " with the refused ones";
  if (capacity.kind == Kind::shared) text += ", " + limit + " shared processors";
  if (capacity.kind == Kind::workers) text += ", " + limit + " workers";
  if (capacity.kind == Kind::crash) text += ", crashes above " + limit + " with " + capacity.failure.to_string();
  for (const Outage& one : outages)
    text += ", outage with " + one.failure.to_string() + (one.topic.empty() ? "" : " for " + one.topic) + " from " +
            in_seconds(one.begins) + " to " + in_seconds(one.ends());
  if (refused_relay) text += ", relay-" + std::to_string(*refused_relay) + " gets " + when_refused.to_string();
  return text;
}

std::optional<Duration> Receiver::admit(Duration work, Duration timeout) {
  const Duration now = elapsed();
  const Capacity& capacity = traits_.capacity;
  if (capacity.kind == Kind::unlimited) return 0s;
  if (capacity.kind == Kind::rate) {
    const double passed = std::chrono::duration<double>(now - std::exchange(filled_at_, now)).count();
    tokens_ = std::min(tokens_ + passed * capacity.limit, std::max(2.0, capacity.limit / 10.0));
    if (tokens_ < 1) return std::nullopt;
    --tokens_;
    return 0s;
  }
  while (!busy_until_.empty() && busy_until_.top() <= now) busy_until_.pop();
  const bool is_full = std::ssize(busy_until_) >= capacity.limit;
  if (capacity.kind == Kind::counting_rate) {
    busy_until_.push(now + 1s);
    return is_full ? std::nullopt : std::optional<Duration>(0s);
  }
  if (capacity.kind == Kind::shared) {
    // The answer is decided now, so a request is slowed only by those that are open at its beginning.
    const Duration takes = std::max<Duration>(work, work * (std::ssize(busy_until_) + 1) / capacity.limit);
    busy_until_.push(now + std::min(takes, timeout));
    return takes - work;
  }
  if (capacity.kind == Kind::crash) {
    if (is_full && now >= restarts_until_) restarts_until_ = now + Capacity::kRestart;
    if (now < restarts_until_) return std::nullopt;
  }
  const Duration begins = is_full ? busy_until_.top() : now;
  if (is_full) busy_until_.pop();
  busy_until_.push(begins + work);
  return begins - now;
}

Answer Receiver::answer(const Visit& visit) {
  const Duration now = elapsed();
  Duration work = chance_.between(traits_.usual / 2, traits_.usual);
  // What stands in front of a receiver, such as a gateway, answers at once.
  const auto fail = [&](Cause cause, const Failure& failure, Duration after = 1ms) {
    if (failure.hangs()) return Answer{cause, failure, false, visit.timeout, visit.timeout};
    return Answer{cause, failure, false, after, std::min(after, work)};
  };
  if (traits_.refused_relay == visit.relay) return fail(Cause::refused_relay, traits_.when_refused);
  for (const Outage& outage : traits_.outages)
    if (now >= outage.begins && now < outage.ends() && outage.concerns(visit.topic))
      return fail(Cause::outage, outage.failure);
  if (chance_.permille(traits_.slow)) work = chance_.between(work, std::max(work, visit.timeout * 4 / 5));
  const std::optional<Duration> queued = admit(work, visit.timeout);
  if (!queued) return fail(Cause::overload, traits_.capacity.failure);
  const bool is_refused = visit.is_bad && traits_.when_bad;
  if (*queued + work > visit.timeout) return {Cause::overload, {Failure::kHangs}, !is_refused, visit.timeout, work};
  if (is_refused) return fail(Cause::bad_event, *traits_.when_bad, *queued + work);
  if (!chance_.permille(traits_.flaky)) return {Cause::none, {}, true, *queued + work, work};
  Answer answer = fail(Cause::chance, traits_.when_flaky, *queued + work);
  answer.has_arrived = answer.failure.hangs() && chance_.permille(500);
  return answer;
}

}  // namespace waybill::simulation
