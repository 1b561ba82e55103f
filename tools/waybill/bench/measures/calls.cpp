// The benchmark `calls` times each job that users give Waybill, through each interface that offers it, beside the plain
// SQL that does the same to the same table. Each run gets a new store, and must leave it as the job requires.

#include <array>
#include <fstream>
#include <random>
#include <stdexcept>

#include "baselines/plain_sql.hpp"
#include "drain.hpp"
#include "loopback.hpp"
#include "measures/measures.hpp"
#include "waybill/admin.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/codec.hpp"
#include "waybill/relay_service.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/handler_relay.hpp"

namespace waybill::bench {
namespace {

/// Each shape differs from the first in one respect.
struct EventShape {
  const char* name;
  std::size_t payload_bytes{100};
  bool has_random_numbers{false};
  std::uint64_t aggregates{1'000'000};

  [[nodiscard]] bool is_large() const { return payload_bytes > kPayloadBytes; }
};
constexpr std::array<EventShape, 4> kEventShapes{{{"100 B"},
                                                  {"100 KB", 100'000},
                                                  {.name = "random numbers", .has_random_numbers = true},
                                                  {.name = "one aggregate", .aggregates = 1}}};

std::vector<NewEvent> events_of_shape(Context& context, const EventShape& shape) {
  std::mt19937_64 random(context.rounds);
  std::vector<NewEvent> events =
      context.generator.next_events(context.sizes.drain_events / (shape.is_large() ? 2000 : 25));
  for (NewEvent& event : events) {
    if (shape.has_random_numbers) event.event_no = event_number(random());
    event.aggregate_id = "order-" + std::to_string(random() % shape.aggregates);
    event.event_payload = R"({"total_cents":)" + std::to_string(10'000 + random() % 90'000) + R"(,"note":")";
    event.event_payload.append(shape.payload_bytes - 2 - event.event_payload.size(), 'n').append("\"}");
  }
  return events;
}

std::string lines_of(std::span<const NewEvent> events) {
  std::string lines;
  for (const NewEvent& event : events)
    lines += R"({"event_no":")" + event.event_no + R"(","aggregate_type":"ORDER","aggregate_id":")" +
             event.aggregate_id + R"(","event_type":"ORDER_CREATED","event_source":"order-service",)" +
             R"("topic":"order.created","event_payload":)" + event.event_payload + "}\n";
  return lines;
}

std::string api_request(const std::string& method_and_path, const std::string& body = {},
                        const std::string& type = "application/json") {
  return method_and_path + " HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: " + type +
         "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
}

/// A new store for one run. The methods that begin with `time_` return seconds.
class CallRun {
 public:
  CallRun(Context& context, const EventShape& shape, std::span<const NewEvent> events)
      : context_(context), events_(events), batch_(shape.is_large() ? 10 : kClaimBatchSize) {}
  ~CallRun() { context_.store.remove(file_); }
  CallRun(const CallRun&) = delete;
  CallRun& operator=(const CallRun&) = delete;

  [[nodiscard]] std::size_t count() const { return events_.size(); }
  [[nodiscard]] std::unique_ptr<IEventRepository> open() const { return context_.store.open(file_); }
  [[nodiscard]] Store store() const { return open_store(url_); }
  [[nodiscard]] PlainSql plain_sql() const { return {context_, file_}; }

  void for_each_batch(const std::function<void(std::span<const NewEvent>)>& work) const {
    for (std::size_t done = 0; done < count(); done += batch_) {
      check_interrupt();
      work(events_.subspan(done, std::min(batch_, count() - done)));
    }
  }
  /// Stores all events, and then changes their rows by these assignments.
  void fill(const std::string& assignments) const {
    {
      WaybillLoop producer(open());
      for (std::size_t done = 0; done < count(); done += 10 * batch_)
        producer.append(events_.subspan(done, std::min(10 * batch_, count() - done)));
    }
    if (!assignments.empty()) (void)time_sql([&](PlainSql& sql) { return sql.update_next(assignments); });
  }

  [[nodiscard]] static double time(const std::function<void()>& work) {
    const auto begun = std::chrono::steady_clock::now();
    work();
    return seconds_since(begun);
  }
  /// Repeats the step until it returns false.
  [[nodiscard]] double time_sql(const std::function<bool(PlainSql&)>& step) const {
    return time([&] {
      for (PlainSql sql = plain_sql(); step(sql);) continue;
    });
  }
  [[nodiscard]] double time_library(const std::function<void(IEventRepository&)>& work) const {
    return time([&] { work(*open()); });
  }
  /// The time includes the program's start. Its output is discarded.
  [[nodiscard]] double time_command(std::vector<std::string> words) const {
    const std::filesystem::path errors = context_.workspace.folder() / "calls-errors";
    words.insert(words.begin(), context_.program());
    words.insert(words.end(), {"--quiet", "--store", url_});
    const ProgramRun run = run_program(words, "/dev/null", errors);
    if (run.exit_status != 0) throw std::runtime_error("waybill " + words[1] + " failed: " + first_line(errors));
    return run.seconds;
  }
  [[nodiscard]] double time_put() const {
    const std::filesystem::path input = context_.workspace.folder() / "calls-input.ndjson";
    std::ofstream(input) << lines_of(events_);
    sync_file(input);
    return time_command({"put", "--batch", std::to_string(batch_), input.string()});
  }
  /// Sends the requests one after the other.
  [[nodiscard]] double time_api(const std::vector<std::string>& requests) const {
    const LoopbackServer server("waybill serve",
                                [&](const std::string& port) { exec_serve(context_.program(), url_, port); });
    return time([&] { send_requests(server.port(), requests, 1); });
  }

 private:
  Context& context_;
  std::span<const NewEvent> events_;
  std::size_t batch_;  ///< The events that are appended in one transaction.
  std::filesystem::path file_{context_.new_store("calls")};
  std::string url_{context_.store.url_of(file_)};
};

using TimedCall = std::function<double(const CallRun&)>;

struct Job {
  const char* name;
  /// SQL assignments that bring the rows into their state before the job. Without any, the store begins empty.
  std::optional<std::string> state_before;
  std::optional<Status> status_after;  ///< Without one, no event is left.
  TimedCall plain_sql;
  std::vector<std::pair<const char*, TimedCall>> interfaces;
};

TimedCall by_command(const std::vector<std::string>& words) {
  return [words](const CallRun& run) { return run.time_command(words); };
}
TimedCall by_library(const std::function<void(IEventRepository&)>& work) {
  return [work](const CallRun& run) { return run.time_library(work); };
}
TimedCall by_sql(const std::function<bool(PlainSql&)>& step) {
  return [step](const CallRun& run) { return run.time_sql(step); };
}
TimedCall by_api_for_all(const std::string& path) {
  constexpr std::size_t kChangesPerRequest = 10'000;
  return [path](const CallRun& run) {
    return run.time_api(
        std::vector(1 + run.count() / kChangesPerRequest, api_request("POST " + path, R"({"all":true})")));
  };
}

Job append_job() {
  const auto plain = [](const CallRun& run) {
    return CallRun::time([&] {
      PlainSql sql = run.plain_sql();
      run.for_each_batch([&](auto events) { sql.insert(events); });
    });
  };
  const auto library = [](const CallRun& run) {
    return run.time_library(
        [&](IEventRepository& store) { run.for_each_batch([&](auto events) { (void)store.append(events); }); });
  };
  const auto api = [](const CallRun& run) {
    std::vector<std::string> requests;
    run.for_each_batch([&](auto events) {
      requests.push_back(api_request("POST /api/v1/events", lines_of(events), "application/x-ndjson"));
    });
    return run.time_api(requests);
  };
  return {"append",
          std::nullopt,
          Status::pending,
          plain,
          {{"C++", library}, {"command", &CallRun::time_put}, {"API", api}}};
}

/// Drains the store through a route, or else through its subscriptions, to a destination that takes everything.
double time_relay_service(const CallRun& run, std::vector<RouteOptions> routes) {
  const auto open_null = [](auto&&...) { return std::make_unique<NullTransport>(); };
  return CallRun::time([&] {
    RelayService relay({.stores = {{run.store(), std::move(routes)}}}, {open_null, open_null});
    relay.open(RelayService::Until::drained);
    (void)relay.drain();
  });
}

/// Returns a call that adds a subscription for the store's events first, and checks afterwards that it has had them.
TimedCall with_subscription(const TimedCall& call) {
  return [call](const CallRun& run) {
    (void)Subscriptions(*run.open()).add({.name = "bench", .to = "stdout:"});
    run.fill({});
    const double seconds = call(run);
    if (Subscriptions(*run.open()).stats().at(0).delivered != run.count())
      throw std::runtime_error("the subscription did not get every event once");
    return seconds;
  };
}

std::vector<Job> delivery_jobs() {
  const TimedCall plain = by_sql(&PlainSql::deliver_next);
  const auto filled_and_plain = [plain](const CallRun& run) {
    run.fill({});
    return plain(run);
  };
  const auto route = [](const CallRun& run) { return time_relay_service(run, {{.url = "bench:"}}); };
  const auto subscription = [](const CallRun& run) { return time_relay_service(run, {}); };
  const auto handlers = [](const CallRun& run) {
    return CallRun::time([&] { HandlerRelay(run.store()).on("*", [](const Event&) {}).drain(); });
  };
  return {{"to a route",
           "",
           Status::succeeded,
           plain,
           {{"C++", route}, {"command", by_command({"relay", "--to", "stdout:", "--drain"})}}},
          {"to a subscription",
           std::nullopt,
           Status::succeeded,
           filled_and_plain,
           {{"C++", with_subscription(subscription)},
            {"command", with_subscription(by_command({"relay", "--drain", "--allow-destination", "stdout:"}))}}},
          {"to a handler", "", Status::succeeded, plain, {{"C++", handlers}}}};
}

Job list_job() {
  constexpr std::size_t kPageEvents = 100;
  const auto library = [](IEventRepository& store) {
    Page page{kPlainRowsAtOnce, false, std::nullopt};
    while ((page.after_id = find_events(store, {}, page).next)) check_interrupt();
  };
  const auto api = [](const CallRun& run) {
    const std::vector<Event> events = run.open()->query({}, {run.count(), false, std::nullopt, false});
    std::vector<std::string> requests;
    for (std::size_t done = 0; done < events.size(); done += kPageEvents)
      requests.push_back(api_request("GET /api/v1/events?payload=true&after=" + std::to_string(events[done].id - 1)));
    return run.time_api(requests);
  };
  return {"list",
          "",
          Status::pending,
          by_sql(&PlainSql::read_next),
          {{"C++", by_library(library)}, {"command", by_command({"list", "--limit", "0", "--json"})}, {"API", api}}};
}

std::vector<Job> change_jobs() {
  const auto purge = [](IEventRepository& store) {
    while (store.purge(store.now(), kPlainRowsAtOnce) != 0) check_interrupt();
  };
  return {
      {"cancel",
       "",
       Status::cancelled,
       by_sql([](PlainSql& sql) { return sql.update_next("publish_status = 4, fail_reason = 'cancelled by hand'"); }),
       {{"C++", by_library([](IEventRepository& store) { cancel_events(store, {}); })},
        {"command", by_command({"cancel", "--all"})},
        {"API", by_api_for_all("/api/v1/cancel")}}},
      {"retry",
       "publish_status = 3, retry_count = max_retry_count, fail_reason = 'HTTP 500'",
       Status::pending,
       by_sql([](PlainSql& sql) {
         return sql.update_next("publish_status = 0, retry_count = 0, next_retry_time = update_time");
       }),
       {{"C++", by_library([](IEventRepository& store) { retry_events(store, {}); })},
        {"command", by_command({"retry", "--all"})},
        {"API", by_api_for_all("/api/v1/retry")}}},
      {"purge",
       "publish_status = 2",
       std::nullopt,
       by_sql(&PlainSql::delete_next),
       {{"C++", by_library(purge)}, {"command", by_command({"purge", "--older-than", "1ms"})}}}};
}

double rate_of_call(Context& context, const Job& job, const TimedCall& call, const EventShape& shape,
                    std::span<const NewEvent> events) {
  const CallRun run(context, shape, events);
  if (job.state_before) run.fill(*job.state_before);
  const double seconds = call(run);
  const Stats stats = run.open()->stats({});
  if (stats.dead != 0 || stats.of(job.status_after.value_or(Status::succeeded)) != (job.status_after ? run.count() : 0))
    throw std::runtime_error(std::string(job.name) + " has left events in another state than it should");
  return static_cast<double>(run.count()) / seconds;
}

void measure_job(Context& context, const Job& job, const EventShape& shape) {
  const std::vector<NewEvent> events = events_of_shape(context, shape);
  std::vector<double> plain;
  std::vector<std::vector<double>> ours(job.interfaces.size());
  for (unsigned round = 1; round <= context.rounds; ++round) {
    context.progress(formatted("calls: %s, %s, round %u", job.name, shape.name, round));
    plain.push_back(rate_of_call(context, job, job.plain_sql, shape, events));
    for (std::size_t at = 0; at < ours.size(); ++at)
      ours[at].push_back(rate_of_call(context, job, job.interfaces[at].second, shape, events));
  }
  for (std::size_t at = 0; at < ours.size(); ++at)
    context.add_measurement(compare_rates("calls",
                                          formatted("%s, %s, %s", job.name, job.interfaces[at].first, shape.name),
                                          ours[at], plain, "plain SQL"));
}

}  // namespace

void measure_calls(Context& context) {
  for (const std::vector<Job>& jobs : {{append_job()}, delivery_jobs(), {list_job()}, change_jobs()})
    for (const Job& job : jobs)
      for (const EventShape& shape : kEventShapes) measure_job(context, job, shape);
}

}  // namespace waybill::bench
