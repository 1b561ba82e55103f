#include "simulation/workload.hpp"

#include <algorithm>

#include "waybill/subscriptions.hpp"

namespace waybill::simulation {
namespace {

constexpr std::size_t kAll = 1'000'000;

/// The calling thread is part of the process while this lives.
class ActingAs {
 public:
  explicit ActingAs(Process& process) { test::VirtualTime::join_group(&process); }
  ~ActingAs() { test::VirtualTime::join_group(nullptr); }
  ActingAs(const ActingAs&) = delete;
  ActingAs& operator=(const ActingAs&) = delete;
};

}  // namespace

Producer::Producer(World& world, int number, std::vector<PlannedEvent> planned)
    : world_(world),
      process_(world.new_process("producer-" + std::to_string(number))),
      number_(number),
      planned_(std::move(planned)) {}

NewEvent Producer::make_event(const PlannedEvent& planned) {
  Chance& chance = world_.chance;
  const bool is_untidy = world_.scenario.has_untidy_producers;
  if (is_untidy && !sent_.empty() && chance.permille(80)) {
    NewEvent event = sent_[chance.next() % sent_.size()];
    if (chance.permille(300)) event.event_payload = R"({"n": -1})";
    return event;
  }
  NewEvent event;
  const std::string number = std::to_string(++made_);
  event.event_no = std::to_string(number_) + '-' + number;
  event.aggregate_type = "ORDER";
  event.aggregate_id = planned.aggregate;
  event.event_type = is_untidy ? chance.one_of<const char*>({"PAID", "PAID", kCancelledType, "NOTE_VITAL"}) : "PAID";
  event.topic = planned.topic;
  event.event_payload = R"({"n": )" + number + "}";
  if (chance.permille(world_.scenario.traffic.delayed))
    event.next_retry_time = world_.clock->now() + chance.between(0s, 60s);
  if (!is_untidy) return event;
  event.max_retry_count = chance.one_of({kDefaultAttempts, kDefaultAttempts, 5, 2, 1, 0});
  if (chance.permille(200)) event.create_time = world_.clock->now() - chance.between(0s, 72h);
  sent_.push_back(event);
  return event;
}

// An event number makes the call safe to repeat, whatever became of the first one.
void Producer::append(FaultyStore& store, std::span<const PlannedEvent> planned) {
  std::vector<NewEvent> batch;
  for (const PlannedEvent& one : planned) batch.push_back(make_event(one));
  do {
    try {
      (void)store.append(batch);
      return;
    } catch (const StorageError& error) {
      if (error.code() == ErrorCode::full || is_done_) return;
    }
  } while (world_.wait(world_.chance.between(0s, 2s)));
}

void Producer::run() {
  const ActingAs producer(process_);
  FaultyStore store(world_);
  const std::size_t largest = world_.scenario.has_untidy_producers ? 20 : 500;
  for (std::span rest(planned_); !rest.empty() && world_.wait(std::max<Duration>(0s, rest.front().at - elapsed()));) {
    std::size_t size = 1;
    while (size < std::min(largest, rest.size()) && rest[size].at <= elapsed()) ++size;
    append(store, rest.first(size));
    rest = rest.subspan(size);
  }
  is_done_ = true;
}

void Producer::append_last() {
  const ActingAs producer(process_);
  FaultyStore store(world_);
  append(store, std::span(planned_).first(std::min<std::size_t>(4, planned_.size())));
}

void TimeoutChanger::run() {
  const ActingAs application(process_);
  FaultyStore store(world_);
  Chance& chance = world_.chance;
  while (!is_resting_ && world_.wait(chance.between(0s, 500ms))) {
    const Owed* next = nullptr;
    for (const auto& [key, one] : world_.deliveries.all())
      if (one.due > elapsed() && one.due < elapsed() + 3s && (next == nullptr || one.due < next->due)) next = &one;
    if (next == nullptr) continue;
    const Duration early = chance.one_of<Duration>({2s, 100ms, 5ms, 1ms, 0ms, -5ms});
    if (!world_.wait(std::max<Duration>(0s, next->due - early - elapsed())) || is_resting_) return;
    try {
      const bool cancels = chance.permille(600);
      (void)store.change_scheduled(next->event_no, cancels ? std::nullopt : std::optional(chance.between(6s, 20s)));
    } catch (const StorageError&) {
      world_.history.count("change failed");
    }
  }
}

Operator::Operator(World& world)
    : world_(world), process_(world.new_process("operator")), is_resting_(!world.scenario.has_operator) {}

void Operator::run() {
  const ActingAs operator_itself(process_);
  FaultyStore store(world_);
  const Duration longest_pause = std::max<Duration>(20s, world_.scenario.length() / 50);
  while (!is_resting_ && world_.wait(world_.chance.between(100ms, longest_pause)) && !is_resting_) {
    try {
      act(store);
    } catch (const StorageError&) {
      world_.history.count("operator failed");
    }
  }
}

void Operator::act(FaultyStore& store) {
  Chance& chance = world_.chance;
  const int what = chance.between(0, 7);
  const Timestamp before = world_.clock->now() - chance.between(0s, 60s);
  const auto limit = static_cast<std::size_t>(chance.between(1, 50));
  EventFilter one_event;
  one_event.event_no = "1-" + std::to_string(chance.between(1, world_.scenario.traffic.events / 2 + 1));
  EventFilter dead;
  dead.dead = true;
  switch (what) {
    case 0:
    case 1:
      if (store.cancel(one_event, "by hand", kAll) != 0) world_.history.count("cancelled by hand");
      break;
    case 2:
    case 3:
      (void)store.requeue(dead, kAll);
      break;
    case 4:
      (void)store.cancel(dead, "nobody wants them", kAll);
      break;
    case 5:
      if (world_.scenario.has_built_in_store) (void)store.archive(before, limit);
      break;
    case 6:
      (void)store.purge(before, limit);
      break;
    default:
      (void)store.rollup(1);
  }
}

std::size_t Operator::retry(bool only_dead) {
  const ActingAs operator_itself(process_);
  FaultyStore store(world_);
  EventFilter filter;
  if (only_dead) filter.dead = true;
  std::size_t count = store.requeue(filter, kAll);
  for (const DestinationPlan& plan : std::span(world_.scenario.destinations).subspan(world_.scenario.routes)) {
    world_.deliveries.note_dead_ones();
    count += Subscriptions(*world_.rows).requeue(plan.name, filter);
  }
  return count;
}

}  // namespace waybill::simulation
