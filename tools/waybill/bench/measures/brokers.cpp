// Measures `waybill relay` to a broker, and `waybill consume` from it, against their two limits: the broker's client
// alone, and the store alone. Both commands have their default settings.

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <stdexcept>

#include "drain.hpp"
#include "measures/fixture.hpp"
#include "measures/measures.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::bench {
namespace {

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
  fill(file, {RowKind::pending, 1, count});
  return file;
}

double rate_without_transport(Context& context, std::size_t count) {
  const std::filesystem::path file = store_with_backlog(context, count);
  const double rate = drain_rate_to_null_transport(context, file);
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
/// unconfirmed at once.
ProgramRun relay_to_broker(Context& context, const Url& url, std::size_t window, std::size_t count) {
  const std::filesystem::path file = store_with_backlog(context, count);
  const std::filesystem::path errors = context.workspace.folder() / "broker-errors.txt";
  ProgramRun run = run_program({context.program(), "relay", "--store", context.store.url_of(file), "--to",
                                with_in_flight_limit(url, window).to_string(), "--drain", "--quiet"},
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
                                                            "the slower of bare client and store", at_least(0.7)));
  line.note = formatted("against the slower of the bare client (%ld/s) and the store alone (%ld/s)",
                        std::lround(median(bare)), std::lround(store_rate));
  line.details = {{"bare_client_rate", median(bare)}, {"store_rate", store_rate}};
  return megabytes;
}

/// Receives and acknowledges all that waits at the source, which is `least` messages or more. Returns the rate behind
/// the first batch, so that joining a group does not count.
double bare_consumer_rate(const Url& source, std::size_t least) {
  const auto consumer = brokers::make_consumer(brokers::broker_of(source), source);
  auto last = std::chrono::steady_clock::now();
  auto first = last;
  std::size_t in_first = 0;
  std::size_t count = 0;
  while (count < least || seconds_since(last) < 1) {
    check_interrupt();
    if (seconds_since(last) > 60) throw TransportError(source.redacted() + " sends too few messages");
    const std::size_t received = consumer->receive(std::chrono::seconds{1}).size();
    if (received == 0) continue;
    consumer->acknowledge();
    last = std::chrono::steady_clock::now();
    if (count == 0) {
      first = last;
      in_first = received;
    }
    count += received;
  }
  return static_cast<double>(count - in_first) / std::chrono::duration<double>(last - first).count();
}

/// Runs `waybill consume --drain`, and returns the rate from its first append to its last.
double rate_of_consume(Context& context, const Url& source, std::size_t count) {
  const std::filesystem::path file = context.new_store("consume");
  const std::filesystem::path errors = context.workspace.folder() / "broker-errors.txt";
  (void)run_program(
      {context.program(), "consume", source.to_string(), "--store", context.store.url_of(file), "--drain", "--quiet"},
      "/dev/null", errors);
  const std::vector<Event> events = context.store.open(file)->query({}, {count + 1, false, std::nullopt, false});
  context.store.remove(file);
  if (events.size() != count)
    throw std::runtime_error(formatted("waybill consume stored %zu events for %zu messages: ", events.size(), count) +
                             first_line(errors));
  const auto is_later = [&](const Event& event) { return event.update_time > events.front().update_time; };
  return static_cast<double>(std::ranges::count_if(events, is_later)) /
         std::chrono::duration<double>(events.back().update_time - events.front().update_time).count();
}

double rate_of_appends(Context& context, std::size_t count) {
  constexpr std::size_t kAtOnce = 1000;
  const std::filesystem::path file = context.new_store("consume");
  const std::vector<NewEvent> events = context.generator.next_events(count);
  const auto begun = std::chrono::steady_clock::now();
  std::size_t done = 0;
  for (WaybillLoop loop(context.store.open(file)); done < count; done += kAtOnce)
    loop.append(std::span(events).subspan(done, std::min(kAtOnce, count - done)));
  const double rate = static_cast<double>(count) / seconds_since(begun);
  context.store.remove(file);
  return rate;
}

/// Both sides read as one group, and each finds only the messages that were published for it.
void measure_consume(Context& context, const Url& url) {
  const std::string name{brokers::broker_of(url).name};
  const Url source = with_option(url, std::string(brokers::kGroupOption), "waybill-bench");
  const Url publisher = with_in_flight_limit(url, 1000);
  const std::size_t count = context.sizes.drain_events / (context.options.quick ? 2 : 10);
  context.progress("consume from " + name);
  (void)bare_client_rate(publisher, count / 10);
  (void)bare_consumer_rate(source, count / 10);
  std::vector<double> bare;
  std::vector<double> bounds;
  std::vector<double> ours;
  for (unsigned round = 0; round < context.rounds; ++round) {
    (void)bare_client_rate(publisher, count);
    bare.push_back(bare_consumer_rate(source, count));
    bounds.push_back(std::min(bare.back(), rate_of_appends(context, count)));
    (void)bare_client_rate(publisher, count);
    ours.push_back(rate_of_consume(context, source, count));
  }
  context.add_measurement(compare_rates(
      "brokers", "consume from " + name, ours, bounds, "the slower of bare client and store", at_least(0.7),
      formatted("against the slower of the bare client (%ld/s) and appends alone", std::lround(median(bare)))));
}

}  // namespace

void measure_brokers(Context& context) {
  if (context.options.brokers.empty()) throw ConfigError("measure 'brokers' needs --broker URL");
  for (const std::string& text : context.options.brokers) {
    const Url url = Url::parse(text);
    const double store_rate = rate_without_transport(context, context.options.quick ? 30'000 : 100'000);
    // The others have no reader that can be named in the producer's URL. This comes first, while the topic is short.
    if (brokers::broker_of(url).reader_option == brokers::kGroupOption) measure_consume(context, url);
    double megabytes = 0;
    for (const std::size_t window : std::array<std::size_t, 3>{1, 100, 1000})
      megabytes = std::max(megabytes, measure_in_flight_limit(context, url, window, store_rate));
    const std::string broker{brokers::broker_of(url).name};
    context.add_measurement({"brokers", "its peak memory (RSS) with " + broker, "MB", megabytes, below(100)});
  }
}

}  // namespace waybill::bench
