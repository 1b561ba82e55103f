// Measures `waybill serve` against as many threads with one Appender as it has connections.

#include <algorithm>
#include <chrono>
#include <stdexcept>
#include <thread>

#include "loopback.hpp"
#include "measures/measures.hpp"
#include "waybill/codec.hpp"
#include "waybill/transports/http.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kConnections = 32;

/// Sends each event in a request of its own, and returns the events per second.
double rate_of_single_requests(Context& context, const LoopbackServer& server, std::size_t count) {
  std::vector<std::string> requests;
  for (const Event& event : context.generator.next_claimed_events(count)) {
    const std::string body = to_cloudevent(event);
    requests.push_back(
        "POST /api/v1/events HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/cloudevents+json\r\n"
        "Content-Length: " +
        std::to_string(body.size()) + "\r\n\r\n" + body);
  }
  const auto start = steady_clock::now();
  send_requests(server.port(), requests, kConnections);
  return static_cast<double>(count) / seconds_since(start);
}

/// Sends batches through `senders` HTTP transports with keep-alive, and returns the events per second.
double rate_of_batch_requests(Context& context, const LoopbackServer& server, std::size_t senders, std::size_t count) {
  HttpOptions options;
  options.target = Url::parse(server.url("/api/v1/events"));
  options.mode = HttpMode::batch;
  std::vector<std::unique_ptr<ITransport>> transports;
  std::vector<std::vector<Event>> events(senders);
  for (std::size_t sender = 0; sender < senders; ++sender) {
    transports.push_back(make_http_transport(options));
    for (std::size_t at = sender; at < count; at += senders) {
      Event& event = events[sender].emplace_back();
      static_cast<EventContent&>(event) = context.generator.next_event();
      event.aggregate_id = std::to_string(at);  // Events of one aggregate would wait for each other.
    }
  }
  const auto send = [&](std::size_t sender) {
    for (const Outcome& outcome : transports[sender]->deliver(events[sender], kChildTimeout))
      if (outcome.kind != Outcome::Kind::delivered)
        throw std::runtime_error("waybill serve refused an event: " + outcome.reason);
  };
  return static_cast<double>(count) / seconds_in_threads(senders, send);
}

}  // namespace

void measure_ingest(Context& context) {
  const std::size_t count = 10 * context.sizes.group_commit_events;
  const std::filesystem::path file = context.new_store("ingest");
  const std::filesystem::path own = context.new_store("ingest-own");
  std::vector<double> single;
  std::vector<double> batched;
  std::vector<double> appended;
  {
    const auto serve = [&](const std::string& port) {
      exec_serve(context.program(), context.store.url_of(file), port);
    };
    const LoopbackServer server("waybill serve", serve);
    for (unsigned round = 0; round < context.rounds; ++round) {
      context.progress("ingest: round " + std::to_string(round + 1));
      check_interrupt();
      single.push_back(rate_of_single_requests(context, server, count));
      batched.push_back(rate_of_batch_requests(context, server, kConnections, count));
      appended.push_back(append_rate_with_appender(context, own, kConnections, count));
    }
  }
  context.store.remove(file);
  context.store.remove(own);
  const char* const beside = "32 threads, one Appender";
  context.add_measurement(compare_rates("ingest", "waybill serve, an event a request, 32 connections", single, appended,
                                        beside, at_least(0.8), "against 32 threads with one Appender, without HTTP"));
  context.add_measurement(compare_rates("ingest", "waybill serve, 32 relays with mode=batch", batched, appended, beside,
                                        {}, "the same, as devices send: up to 100 events a request"));
}

}  // namespace waybill::bench
