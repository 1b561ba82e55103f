// The real command: `waybill serve`, beside as many threads as it has connections that share an Appender.

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <stdexcept>
#include <thread>

#include "interrupt.hpp"
#include "loopback.hpp"
#include "measures.hpp"
#include "process.hpp"
#include "producers.hpp"
#include "waybill/codec.hpp"
#include "waybill/transports/http.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kConnections = 32;

/// Listens on a port of the loopback address.
class Server {
 public:
  Server(const Context& context, const std::filesystem::path& file)
      : port_(free_port()), child_([&] { run(context.program(), context.store.url_of(file)); }) {
    child_.wait_until([this] { return answers(port_); }, kPatience, "waybill serve listened");
  }
  [[nodiscard]] std::uint16_t port() const { return port_; }
  [[nodiscard]] std::string url() const { return "http://127.0.0.1:" + std::to_string(port_) + "/api/v1/events"; }

 private:
  void run(const std::string& program, const std::string& store) const {
    ::execl(program.c_str(), "waybill", "serve", "--quiet", "--store", store.c_str(), "--listen",
            std::to_string(port_).c_str(), nullptr);
    throw std::runtime_error("can't run " + program);
  }

  std::uint16_t port_;
  Child child_;
};

/// Events per second, each in a request of its own.
double singly(Context& context, const Server& server, std::size_t count) {
  std::vector<std::string> requests;
  for (std::size_t i = 0; i < count; ++i) {
    Event event;
    static_cast<EventContent&>(event) = context.samples.one();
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

/// Events per second. Each sender is our own transport: keep-alive, and a new request as soon as one is answered.
double in_batches(Context& context, const Server& server, std::size_t senders, std::size_t count) {
  HttpOptions options;
  options.target = Url::parse(server.url());
  options.mode = HttpMode::batch;
  std::vector<std::unique_ptr<ITransport>> transports;
  std::vector<std::vector<Event>> events(senders);
  for (std::size_t sender = 0; sender < senders; ++sender) {
    transports.push_back(make_http_transport(options));
    for (std::size_t at = sender; at < count; at += senders) {
      Event& event = events[sender].emplace_back();
      static_cast<EventContent&>(event) = context.samples.one();
      event.aggregate_id = std::to_string(at);  // those of one aggregate would wait for each other
    }
  }
  std::vector<std::string> refusals(senders);
  const auto send = [&](std::size_t sender) {
    for (const Outcome& outcome : transports[sender]->deliver(events[sender], kPatience))
      if (outcome.kind != Outcome::Kind::delivered) refusals[sender] = outcome.reason;
  };
  const auto start = steady_clock::now();
  std::vector<std::thread> threads;
  for (std::size_t sender = 0; sender < senders; ++sender) threads.emplace_back(send, sender);
  for (std::thread& thread : threads) thread.join();
  const double seconds = seconds_since(start);
  for (const std::string& reason : refusals)
    if (!reason.empty()) throw std::runtime_error("waybill serve did not take it: " + reason);
  return static_cast<double>(count) / seconds;
}

}  // namespace

void measure_ingest(Context& context) {
  const std::size_t count = 10 * context.sizes.group;
  const std::filesystem::path file = context.workspace.fresh("ingest");
  const std::filesystem::path own = context.workspace.fresh("ingest-own");
  context.store.create(file);
  context.store.create(own);
  std::vector<double> single;
  std::vector<double> batched;
  std::vector<double> appended;
  {
    const Server server(context, file);
    for (unsigned round = 0; round < context.rounds; ++round) {
      context.progress("ingest: round " + std::to_string(round + 1));
      check_interrupt();
      single.push_back(singly(context, server, count));
      batched.push_back(in_batches(context, server, kConnections, count));
      appended.push_back(through_appender(context, own, kConnections, count));
    }
  }
  context.store.remove(file);
  context.store.remove(own);
  const char* const beside = "32 threads, one Appender";
  Measurement line =
      compare_rates("ingest", "waybill serve, an event a request, 32 connections", single, appended, beside);
  line.goal = Goal{Goal::Kind::ratio_at_least, 0.8};
  line.note = "against 32 threads with one Appender, without HTTP";
  context.add(std::move(line));
  line = compare_rates("ingest", "waybill serve, 32 relays with mode=batch", batched, appended, beside);
  line.note = "the same, as devices send: up to 100 events a request";
  context.add(std::move(line));
}

}  // namespace waybill::bench
