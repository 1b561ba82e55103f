// Measures `waybill relay` to a broker against its two limits: the broker's client alone, and the store alone.

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <stdexcept>

#include "measures/fixture.hpp"
#include "measures/measures.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::bench {
namespace {

constexpr std::size_t kBrokerBatchSize = 1000;

Url with_in_flight_limit(const Url& url, std::size_t window) {
  return with_option(url, "in_flight", std::to_string(window));
}

/// Sends prepared messages through the client alone, and times it from connecting to the last confirmation.
double bare_client_rate(const Url& url, std::size_t count) {
  const brokers::Broker& broker = brokers::broker_of(url);
  // The event numbers must differ from those of earlier runs, or NATS would drop the messages.
  EventGenerator samples{static_cast<std::uint64_t>(SystemClock{}.now().time_since_epoch().count())};
  const std::vector<Event> events = samples.next_claimed_events(count);
  const std::vector<brokers::Message> messages = brokers::messages_of(broker, url, events);
  brokers::Settings settings = brokers::settings_of(broker, brokers::Role::producer, url);
  brokers::run_password_command(settings);
  const auto start = std::chrono::steady_clock::now();
  const auto producer = broker.producer.connect(settings);
  std::vector<brokers::Receipt> receipts;
  for (std::size_t sent = 0, confirmed = 0; confirmed < count; confirmed += receipts.size()) {
    check_interrupt();
    for (; sent < count && sent - confirmed < settings.in_flight; ++sent) producer->send(sent, messages[sent]);
    receipts.clear();
    producer->collect(settings.timeout, receipts);
    if (receipts.empty() && seconds_since(start) > 60) throw TransportError(url.redacted() + " confirms nothing");
    for (const brokers::Receipt& receipt : receipts)
      if (receipt.kind != brokers::Receipt::Kind::confirmed)
        throw TransportError(url.redacted() + ": " + receipt.reason);
  }
  return static_cast<double>(count) / seconds_since(start);
}

std::filesystem::path store_with_backlog(Context& context, std::size_t count) {
  std::filesystem::path file = context.new_store("broker");
  context.store.use_unordered_claims(file);  // The bare client and the store alone keep no order either.
  fill(file, {RowKind::pending, 1, count});
  return file;
}

double rate_without_transport(Context& context, std::size_t count) {
  const std::filesystem::path file = store_with_backlog(context, count);
  const auto start = std::chrono::steady_clock::now();
  for (WaybillLoop loop(context.store.open(file)); loop.relay_batch(kBrokerBatchSize) > 0;) check_interrupt();
  const double rate = static_cast<double>(count) / seconds_since(start);
  context.store.remove(file);
  return rate;
}

/// Returns the time from the first claim to the last settlement. It includes connecting, but not the program's start.
double seconds_of_delivery(IEventRepository& store, std::size_t count) {
  Timestamp first = Timestamp::max();
  Timestamp last = Timestamp::min();
  for (const Event& event : store.query({}, Page{count, false, std::nullopt, false})) {
    first = std::min(first, event.last_publish_time.value_or(first));
    last = std::max(last, event.published_time.value_or(last));
  }
  return std::chrono::duration<double>(last - first).count();
}

/// Runs `waybill relay --drain` on a backlog of `count` events. `window` is the number of messages that may be
/// unconfirmed at once. Two workers split it, so that one sends while the other writes to the store.
ProgramRun relay_to_broker(Context& context, const Url& url, std::size_t window, std::size_t count) {
  const std::size_t workers = std::min<std::size_t>(window, 2);
  const std::filesystem::path file = store_with_backlog(context, count);
  const std::filesystem::path errors = context.workspace.folder() / "broker-errors.txt";
  ProgramRun run = run_program({context.program(), "relay", "--store", context.store.url_of(file), "--to",
                                with_in_flight_limit(url, window / workers).to_string(), "--drain", "--quiet",
                                "--batch", std::to_string(kBrokerBatchSize), "--workers", std::to_string(workers)},
                               context.workspace.folder() / "broker-out.txt", errors);
  if (context.store.open(file)->stats({}).of(Status::succeeded) != count)
    throw std::runtime_error("waybill relay did not deliver every event: " + first_line(errors));
  run.seconds = seconds_of_delivery(*context.store.open(file), count);
  context.store.remove(file);
  return run;
}

/// Reports the relay's rate with `window` unconfirmed messages, against the slower of the bare client and `store_rate`.
/// Returns the relay's peak memory in MB.
double measure_in_flight_limit(Context& context, const Url& url, std::size_t window, double store_rate) {
  const std::string title = std::string{brokers::broker_of(url).name} + ", " + std::to_string(window) + " in flight";
  context.progress(title);
  const Url bare_url = with_in_flight_limit(url, window);
  // A short run warms up the broker and estimates the rate, so that each measured run takes a second or two.
  const double guess = std::min(store_rate, bare_client_rate(bare_url, window == 1 ? 300 : 5000));
  const auto count = static_cast<std::size_t>(std::clamp(guess * (context.options.quick ? 1 : 2), 200.0, 100'000.0));
  std::vector<double> bare;
  std::vector<double> bounds;
  std::vector<double> ours;
  double megabytes = 0;
  for (unsigned round = 0; round < context.rounds; ++round) {
    bare.push_back(bare_client_rate(bare_url, count));
    bounds.push_back(std::min(bare.back(), store_rate));
    const ProgramRun run = relay_to_broker(context, url, window, count);
    ours.push_back(static_cast<double>(count) / run.seconds);
    megabytes = std::max(megabytes, static_cast<double>(run.peak_rss_bytes) / 1e6);
  }
  Measurement& line = context.add_measurement(compare_rates("brokers", "relay to " + title, ours, bounds,
                                                            "the slower of bare client and store", at_least(0.8)));
  line.note = formatted("unordered claims, against the slower of the bare client (%ld/s) and the store alone (%ld/s)",
                        std::lround(median(bare)), std::lround(store_rate));
  line.details = {{"bare_client_rate", median(bare)}, {"store_rate", store_rate}};
  return megabytes;
}

}  // namespace

void measure_brokers(Context& context) {
  if (context.options.brokers.empty()) throw ConfigError("measure 'brokers' needs --broker URL");
  for (const std::string& text : context.options.brokers) {
    const Url url = Url::parse(text);
    const double store_rate = rate_without_transport(context, context.options.quick ? 30'000 : 100'000);
    double megabytes = 0;
    for (const std::size_t window : std::array<std::size_t, 3>{1, 100, 1000})
      megabytes = std::max(megabytes, measure_in_flight_limit(context, url, window, store_rate));
    const std::string broker{brokers::broker_of(url).name};
    context.add_measurement({"brokers", "its peak memory (RSS) with " + broker, "MB", megabytes, below(100)});
  }
}

}  // namespace waybill::bench
