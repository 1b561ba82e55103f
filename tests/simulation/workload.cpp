#include "simulation/workload.hpp"

namespace waybill::simulation {
namespace {

using std::chrono::hours;
using std::chrono::seconds;

constexpr std::size_t kAll = 1'000'000;

Process process_named(World& world, std::string name) { return {.caller = {std::move(name), ++world.lives}}; }

}  // namespace

Producer::Producer(World& world, int number)
    : world_(world),
      process_(process_named(world, "producer-" + std::to_string(number))),
      store_(world, process_),
      left_(world.scenario.steps_of_load / 2 + 1) {}

NewEvent Producer::make_event() {
  Chance& chance = world_.chance;
  const bool again = !sent_.empty() && chance.permille(80);
  if (again) {
    const auto which = static_cast<std::size_t>(chance.between(0, static_cast<int>(sent_.size()) - 1));
    NewEvent event = sent_[which];
    if (chance.permille(300)) event.event_payload = R"({"n": -1})";
    return event;
  }
  NewEvent event;
  const std::string number = std::to_string(++made_);
  event.event_no = process_.caller.name.substr(9) + '-' + number;
  event.aggregate_type = "ORDER";
  event.aggregate_id = std::to_string(chance.between(1, 8));
  event.event_type = chance.one_of<const char*>({"PAID", "PAID", kCancelledType, "NOTE_VITAL"});
  event.topic = chance.one_of<const char*>({"alpha", "beta", "gamma"});
  event.event_payload = R"({"n": )" + number + "}";
  event.max_retry_count = chance.one_of({5, 5, 3, 2, 1, 0});
  if (chance.permille(150))
    event.next_retry_time = world_.clock->now() + chance.between(Duration{0}, Duration{seconds{60}});
  if (chance.permille(200)) event.create_time = world_.clock->now() - chance.between(Duration{0}, Duration{hours{72}});
  sent_.push_back(event);
  return event;
}

std::vector<NewEvent> Producer::make_batch() {
  std::vector<NewEvent> batch;
  const int size = world_.chance.permille(50) ? 20 : world_.chance.between(1, 4);
  while (static_cast<int>(batch.size()) < size) batch.push_back(make_event());
  return batch;
}

void Producer::append_last() {
  try {
    (void)store_.append(make_batch());
  } catch (const StorageError&) {
    // Nobody repeats it: a full buffer, or a fault.
  }
}

void Producer::turn() {
  if (left_ == 0) return;
  const std::vector<NewEvent> batch = unanswered_.empty() ? make_batch() : unanswered_;
  unanswered_.clear();
  try {
    (void)store_.append(batch);
    --left_;
  } catch (const StorageError& error) {
    // An event number makes the call safe to repeat, whatever became of the first one.
    if (error.code() == ErrorCode::full)
      --left_;
    else
      unanswered_ = batch;
  } catch (const Crash&) {
    unanswered_ = batch;  // its own user does the same again
  }
  const Duration wait = world_.chance.between(Duration{0}, Duration{seconds{5}});
  world_.timeline.after(wait, [this] { turn(); });
}

Operator::Operator(World& world) : world_(world), process_(process_named(world, "operator")), store_(world, process_) {}

void Operator::turn() {
  if (resting_) return;
  try {
    act();
  } catch (const StorageError&) {
  } catch (const Crash&) {
  }
  const Duration wait = world_.chance.between(Duration{seconds{1}}, Duration{seconds{30}});
  world_.timeline.after(wait, [this] { turn(); });
}

void Operator::act() {
  Chance& chance = world_.chance;
  const int what = chance.between(0, 6);
  const Timestamp before = world_.clock->now() - chance.between(Duration{0}, Duration{seconds{60}});
  const auto limit = static_cast<std::size_t>(chance.between(1, 50));
  EventFilter filter;
  if (what == 0)
    filter.event_no = std::to_string(chance.between(1, 2)) + '-' + std::to_string(chance.between(1, 100));
  else
    filter.dead = true;
  switch (what) {
    case 0:
      (void)store_.cancel(filter, "by hand", kAll);
      break;
    case 1:
    case 2:
      (void)store_.requeue(filter, kAll);
      break;
    case 3:
      (void)store_.cancel(filter, "nobody wants them", kAll);
      break;
    case 4:
      (void)store_.archive(before, limit);
      break;
    case 5:
      (void)store_.purge(before, limit);
      break;
    default:
      (void)store_.rollup(1);
  }
}

std::size_t Operator::retry_all_dead() {
  EventFilter filter;
  filter.dead = true;
  return store_.requeue(filter, kAll);
}

}  // namespace waybill::simulation
