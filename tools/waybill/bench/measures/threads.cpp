// Measures group commit, with many producers in one process.

#include <chrono>
#include <functional>
#include <thread>

#include "measures/measures.hpp"
#include "waybill/appender.hpp"

namespace waybill::bench {
namespace {

constexpr std::size_t kProducers = 8;

using AppendOne = std::function<void(NewEvent)>;
/// Returns the events per second of threads that append one event at a time, each with the result of `connect`.
double concurrent_append_rate(std::size_t producers, const std::vector<NewEvent>& events,
                              const std::function<AppendOne(std::size_t)>& connect) {
  std::vector<AppendOne> ways;
  for (std::size_t i = 0; i < producers; ++i) ways.push_back(connect(i));
  const double seconds = seconds_in_threads(producers, [&](std::size_t producer) {
    for (std::size_t at = producer; at < events.size() && !interrupted(); at += producers) ways[producer](events[at]);
  });
  check_interrupt();
  return static_cast<double>(events.size()) / seconds;
}

double rate_with_one_producer(Context& context, const std::filesystem::path& file, std::size_t count) {
  const std::shared_ptr<IEventRepository> repository = context.store.open(file);
  return concurrent_append_rate(1, context.generator.next_events(count), [&](std::size_t) -> AppendOne {
    return [repository](NewEvent event) { static_cast<void>(repository->append({&event, 1})); };
  });
}

double rate_with_connection_per_producer(Context& context, const std::filesystem::path& file, std::size_t count) {
  return concurrent_append_rate(kProducers, context.generator.next_events(count), [&](std::size_t) -> AppendOne {
    const std::shared_ptr<IEventRepository> repository = context.store.open(file);
    return [repository](NewEvent event) {
      for (;;) {
        try {
          static_cast<void>(repository->append({&event, 1}));
          return;
        } catch (const StorageError& error) {
          if (error.code() != ErrorCode::busy || interrupted()) throw;
        }
      }
    };
  });
}

}  // namespace

double append_rate_with_appender(Context& context, const std::filesystem::path& file, std::size_t producers,
                                 std::size_t count) {
  Appender appender(context.store.open(file));
  return concurrent_append_rate(producers, context.generator.next_events(count), [&](std::size_t) -> AppendOne {
    return [&appender](NewEvent event) { static_cast<void>(appender.append(std::move(event))); };
  });
}

void measure_group_commit(Context& context) {
  std::vector<double> group;
  std::vector<double> single;
  std::vector<double> queued;
  std::vector<double> own;
  const std::size_t count = context.sizes.group_commit_events;
  const std::filesystem::path file = context.new_store("group");
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("group commit: round " + std::to_string(round + 1) + " of " + std::to_string(context.rounds));
    single.push_back(rate_with_one_producer(context, file, count / 4));
    group.push_back(append_rate_with_appender(context, file, kProducers, count));
    queued.push_back(append_rate_with_appender(context, file, 1, count / 4));
    if (context.store.is_sqlite()) own.push_back(rate_with_connection_per_producer(context, file, count / 4));
  }
  context.store.remove(file);
  const std::optional<Goal> goal = context.store.is_sqlite() ? std::optional(at_least(3)) : std::nullopt;
  context.add_measurement(compare_rates("group-commit", "8 producers, one Appender", group, single,
                                        "one producer, append 1", goal, "against one producer that appends 1 by 1"));
  context.add_measurement(compare_rates("group-commit", "1 producer, one Appender", queued, single,
                                        "one producer, append 1", {}, "against the same without Appender"));
  if (own.empty()) return;
  context.add_measurement(compare_rates("group-commit", "8 producers, one Appender", group, own,
                                        "eight connections of our store", {},
                                        "against 8 producers with a connection each"));
}

}  // namespace waybill::bench
