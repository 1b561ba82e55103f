// The benchmark `customers`. Each customer has a subscription with a webhook of its own, and each event is for one
// customer. It compares a relay's costs with 3,000 customers and with 30. It then measures the delay for healthy
// webhooks while a fifth of all webhooks are slow, hang or refuse connections.

#include <unistd.h>

#include <csignal>
#include <fstream>
#include <future>
#include <set>
#include <stdexcept>

#include "customer_servers.hpp"
#include "loopback.hpp"
#include "measures/measures.hpp"
#include "server.hpp"
#include "waybill/subscription_tables.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::bench {
namespace {

constexpr std::size_t kBaselineCustomerCount = 30;
constexpr std::size_t kPurgeBatchSize = 1000;

/// In a run with faults, of every 20 customers two are slow, one hangs and one refuses connections.
enum class WebhookBehavior : std::uint8_t { healthy, slow, hanging, refuses_connections };
WebhookBehavior behavior_with_faults(std::size_t number) {
  const std::size_t place = number % 20;
  return place == 7        ? WebhookBehavior::refuses_connections
         : place == 11     ? WebhookBehavior::hanging
         : place % 10 == 3 ? WebhookBehavior::slow
                           : WebhookBehavior::healthy;
}

std::string customer_name(std::size_t number) { return "customer-" + std::to_string(number); }

std::string with_replaced(std::string text, const std::string& from, const std::string& to) {
  return text.replace(text.find(from), from.size(), to);
}

/// A store whose subscriptions are those of the manual's recipe, and the webhooks that they name.
class CustomerFixture {
 public:
  CustomerFixture(Context& context, std::size_t count, bool has_trouble, Duration max_age)
      : context_(context), customer_count_(count), has_faulty_webhooks_(has_trouble) {
    context.store.create(file_);
    store_ = context.store.open(file_);
    const MemberMatch tenant = MemberMatch::parse("headers.tenant=" + customer_name(0));
    static_cast<void>(Subscriptions(*store_).add(
        {.name = customer_name(0), .wants = {.members = {tenant}}, .to = url_of(0), .max_age = max_age}));
    // Each add() reads all existing definitions, which is too slow for thousands. So the other subscriptions are
    // inserted directly, as copies of the first one's row with the tenant and the URL replaced.
    ISubscriptionTables& tables = *store_->subscription_tables();
    tables.write([&] {
      const std::string first = tables.rows().front().definition;
      for (std::size_t at = 1; at < count; ++at) {
        const std::string other = with_replaced(first, tenant.to_string(), "headers.tenant=" + customer_name(at));
        static_cast<void>(tables.insert({0, customer_name(at), with_replaced(other, url_of(0), url_of(at))}));
      }
    });
  }
  ~CustomerFixture() {
    store_.reset();
    context_.store.remove(file_);
  }
  CustomerFixture(const CustomerFixture&) = delete;
  CustomerFixture& operator=(const CustomerFixture&) = delete;

  [[nodiscard]] const std::filesystem::path& file() const { return file_; }
  [[nodiscard]] std::string store_url() const { return context_.store.url_of(file_); }
  [[nodiscard]] IEventRepository& store() const { return *store_; }
  [[nodiscard]] const WebhookArrivals& arrivals() const { return *arrivals_; }
  [[nodiscard]] WebhookBehavior behavior_for_event(std::size_t event) const {
    return behavior_of(customer_index_of_event(event));
  }

  /// Appends the next events in one transaction. Each has an aggregate of its own.
  void append(std::size_t count) {
    std::vector<NewEvent> events;
    for (; events.size() < count; ++appended_event_count_) {
      events.push_back(generator_.next_event_of_aggregate(std::to_string(appended_event_count_)));
      events.back().event_headers =
          R"({"tenant":")" + customer_name(customer_index_of_event(appended_event_count_)) + R"("})";
    }
    static_cast<void>(store_->append(events));
  }

  /// Starts `waybill relay` as the recipe does.
  [[nodiscard]] std::unique_ptr<ChildProcess> start_relay(const std::string& store_url) const {
    const std::string log = context_.workspace.unique_path("relay-log").string();
    return std::make_unique<ChildProcess>([&, program = context_.program()] {
      if (std::freopen(log.c_str(), "w", stderr) == nullptr) throw std::runtime_error("can't write " + log);
      ::execl(program.c_str(), "waybill", "relay", "--store", store_url.c_str(), "--to",
              "subscriptions:", "--allow-destination", "http://127.0.0.1:*", nullptr);
      throw std::runtime_error("can't run " + program);
    });
  }

 private:
  /// The factor is a prime, so each customer has its turn, and neighbours do not follow each other.
  [[nodiscard]] std::size_t customer_index_of_event(std::size_t event) const { return event * 7919 % customer_count_; }
  [[nodiscard]] WebhookBehavior behavior_of(std::size_t customer) const {
    return has_faulty_webhooks_ ? behavior_with_faults(customer) : WebhookBehavior::healthy;
  }
  [[nodiscard]] std::string url_of(std::size_t customer) const {
    const WebhookBehavior kind = behavior_of(customer);
    const char* const path = kind == WebhookBehavior::slow      ? "/slow/"
                             : kind == WebhookBehavior::hanging ? "/hang/"
                                                                : "/well/";
    return (kind == WebhookBehavior::refuses_connections ? closed_port_.url(path) : webhooks_.url(path)) +
           customer_name(customer);
  }

  Context& context_;
  std::size_t customer_count_;
  bool has_faulty_webhooks_;
  ProcessShared<WebhookArrivals> arrivals_;
  LoopbackServer webhooks_{"the webhooks", [this](const std::string& port) { serve_webhooks(port, *arrivals_); }};
  ClosedPort closed_port_;
  std::filesystem::path file_{context_.workspace.unique_path("customers")};
  std::unique_ptr<IEventRepository> store_;
  EventGenerator generator_;
  std::size_t appended_event_count_{0};
};

/// Reads a number such as `Threads:` from the kernel's status of the process.
double proc_status_value(pid_t process, const std::string& name) {
  std::ifstream status("/proc/" + std::to_string(process) + "/status");
  double value = 0;
  for (std::string word; status >> word && word != name;) continue;
  status >> value;
  return value;
}

std::size_t purge_all(IEventRepository& store, Timestamp before) {
  std::size_t purged = 0;
  for (std::size_t count = kPurgeBatchSize; count == kPurgeBatchSize; purged += count)
    count = store.purge(before, kPurgeBatchSize);
  return purged;
}

/// Each has one value for each round.
struct CustomerCosts {
  std::vector<double> statements_per_event, cpu_us_per_event, purge_us_per_event, threads, peak_connections,
      peak_memory_mb;
};

/// Delivers and purges a backlog of `events` for `count` customers, and adds a round to `costs`. The relay reaches the
/// database without TLS through a proxy that counts statements and connections. Its start is part of the cost.
void deliver_backlog(Context& context, std::size_t count, std::size_t events, CustomerCosts& costs) {
  CustomerFixture customers(context, count, false, std::chrono::days{7});
  for (std::size_t done = 0; done < events; done += kPurgeBatchSize) customers.append(kPurgeBatchSize);
  Url url = Url::parse(customers.store_url());
  const bool is_postgres = context.store.server()->scheme() == "postgres";
  const DatabaseAddress database{url.host, std::to_string(url.port.value_or(is_postgres ? 5432 : 3306)), is_postgres};
  const ProcessShared<DatabaseUsageCounters> use;
  const LoopbackServer counter("the counter",
                               [&](const std::string& port) { run_statement_counting_proxy(port, database, *use); });
  url.host = "127.0.0.1";
  url.port = counter.port();
  std::erase_if(url.query, [](const auto& option) { return option.first == "socket"; });
  url = is_postgres ? with_option(url, "sslmode", "disable") : with_option(url, "tls", "off");

  const auto per_event = [&](double amount) { return amount / static_cast<double>(events); };
  std::unique_ptr<ChildProcess> relay = customers.start_relay(url.to_string());
  relay->wait_until([&] { return customers.arrivals().events == events; }, kChildTimeout, "all events arrived");
  const auto is_recorded = [&] {
    interruptible_sleep(std::chrono::milliseconds{100});
    ISubscriptionTables& tables = *customers.store().subscription_tables();
    std::uint64_t left = 0;
    tables.read([&] {
      for (const auto& [id, counts] : tables.counts()) left += counts.waiting;
    });
    const Backlog backlog = customers.store().backlog();
    return left + backlog.pending + backlog.in_progress == 0;
  };
  relay->wait_until(is_recorded, kChildTimeout, "all events were recorded");
  costs.statements_per_event.push_back(per_event(static_cast<double>(use->statements)));
  costs.cpu_us_per_event.push_back(per_event(1e6 * cpu_seconds(relay->pid())));
  costs.threads.push_back(proc_status_value(relay->pid(), "Threads:"));
  costs.peak_connections.push_back(static_cast<double>(use->peak_connections));
  costs.peak_memory_mb.push_back(proc_status_value(relay->pid(), "VmHWM:") / 1024);
  ::kill(relay->pid(), SIGTERM);
  relay->join(kChildTimeout);

  const auto begun = std::chrono::steady_clock::now();
  if (purge_all(customers.store(), customers.store().now()) != events)
    throw std::runtime_error("not all events were purged");
  costs.purge_us_per_event.push_back(per_event(1e6 * seconds_since(begun)));
}

/// Reports the time from writing an event to its arrival, for healthy webhooks. `written` has the monotonic_ns() of
/// each event's write. Event 0 is left out, as it only showed that the relay runs. An event that has not arrived counts
/// with its wait so far.
Measurement report_delays(const CustomerFixture& customers, const std::vector<std::int64_t>& written,
                          std::size_t purged) {
  std::vector<double> delays;
  std::size_t missing = 0;
  std::set<std::int64_t> bad_seconds;
  for (std::size_t event = 1; event < written.size(); ++event) {
    if (customers.behavior_for_event(event) != WebhookBehavior::healthy) continue;
    const std::int64_t arrived = customers.arrivals().first_arrival_ns.at(event);
    missing += arrived == 0 ? 1 : 0;
    delays.push_back(static_cast<double>((arrived == 0 ? monotonic_ns() : arrived) - written[event]) / 1e6);
    if (arrived != 0 && delays.back() > 1000) bad_seconds.insert((written[event] - written[1]) / 1'000'000'000);
  }
  std::string late;
  for (const std::int64_t second : bad_seconds)
    late += (late.empty() ? "; over 1 s in second " : ", ") + std::to_string(second);
  std::uint64_t expired = 0;
  for (const SubscriptionStats& one : Subscriptions(customers.store()).stats()) expired += one.expired;
  return {.benchmark_name = "customers",
          .title = "delay of those that are well, beside a fifth in trouble, p99",
          .unit = "ms",
          .waybill_value = percentile(delays, 0.99),
          .goal = below(1000),
          .note = percentiles_note(delays) +
                  formatted("; %zu not there at the end; through 2 restarts, %llu expiries and %zu purged events",
                            missing, static_cast<unsigned long long>(expired), purged) +
                  late,
          .details = {{"events", static_cast<double>(delays.size())}}};
}

/// Writes 200 events a second while finished ones are purged. After a third of the time the relay is stopped, after two
/// thirds it is killed, and each time another starts at once. A relay that starts also expires deliveries.
Measurement measure_with_faulty_webhooks(Context& context, std::size_t count, std::chrono::seconds length) {
  constexpr std::chrono::milliseconds kWriteInterval{20};
  constexpr std::size_t kEventsPerWrite = 4;
  CustomerFixture customers(context, count, true, length / 6);
  std::vector<std::unique_ptr<ChildProcess>> relays;
  relays.push_back(customers.start_relay(customers.store_url()));
  std::vector<std::int64_t> written{monotonic_ns()};
  customers.append(1);
  relays.back()->wait_until([&] { return customers.arrivals().events > 0; }, kChildTimeout, "the first event arrived");
  std::atomic<bool> is_over{false};
  auto purged = std::async(std::launch::async, [&, store = context.store.open(customers.file())] {
    std::size_t sum = 0;
    for (; !is_over; interruptible_sleep(length / 12)) sum += purge_all(*store, store->now() - length / 12);
    return sum;
  });
  const auto writes = static_cast<int>(length / kWriteInterval);
  const auto begun = std::chrono::steady_clock::now();
  try {
    for (int write = 1; write <= writes; ++write) {
      const auto left = begun + write * kWriteInterval - std::chrono::steady_clock::now();
      interruptible_sleep(std::max(std::chrono::duration_cast<Duration>(left), Duration{0}));
      if (write == writes / 3 || write == 2 * writes / 3) {
        ::kill(relays.back()->pid(), write == writes / 3 ? SIGTERM : SIGKILL);
        relays.push_back(customers.start_relay(customers.store_url()));
      }
      written.resize(written.size() + kEventsPerWrite, monotonic_ns());
      customers.append(kEventsPerWrite);
    }
  } catch (...) {
    is_over = true;
    throw;
  }
  is_over = true;
  // What the killed relay had taken waits for its lease, and may have expired by then.
  interruptible_sleep(length / 12);
  return report_delays(customers, written, purged.get());
}

}  // namespace

void measure_customer_webhooks(Context& context) {
  const bool quick = context.options.quick;
  const std::size_t many = quick ? 300 : 3000;
  CustomerCosts of_few;
  CustomerCosts of_many;
  for (unsigned round = 1; round <= context.rounds; ++round) {
    context.progress("customers: round " + std::to_string(round));
    deliver_backlog(context, kBaselineCustomerCount, 20 * many, of_few);
    deliver_backlog(context, many, 20 * many, of_many);
  }
  const auto add = [&](const char* title, const char* unit, std::vector<double> CustomerCosts::*cost, Goal goal) {
    context
        .add_measurement(
            {"customers", std::to_string(many) + " customers: " + title, unit, median(of_many.*cost), goal})
        .set_baseline_cost(median(of_few.*cost), std::to_string(kBaselineCustomerCount) + " customers");
  };
  // A goal of at_least(1 / 1.5) means that many customers may cost at most 1.5 times as much as few.
  add("statements", "/event", &CustomerCosts::statements_per_event, at_least(1 / 1.5));
  add("the relay's CPU", "us/event", &CustomerCosts::cpu_us_per_event, at_least(1 / 1.5));
  add("purging", "us/event", &CustomerCosts::purge_us_per_event, at_least(1 / 1.5));
  add("threads", "", &CustomerCosts::threads, at_least(1));
  add("database connections", "", &CustomerCosts::peak_connections, at_least(1));
  add("peak memory", "MB", &CustomerCosts::peak_memory_mb, below(150));
  context.progress("customers: a fifth of them in trouble");
  context.add_measurement(measure_with_faulty_webhooks(context, many, std::chrono::seconds{quick ? 6 : 90}));
}

}  // namespace waybill::bench
