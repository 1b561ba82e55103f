// Measures HTTP delivery to a local nginx: single requests against bare libcurl, and batches against single requests.

#include "waybill/transports/http.hpp"

#include <curl/curl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <memory>
#include <sstream>
#include <stdexcept>

#include "drain.hpp"
#include "loopback.hpp"
#include "measures/measures.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kRequestsInFlight = 16;  // The transport has so many in flight by default.

double rate_since(steady_clock::time_point start, std::size_t events) {
  return static_cast<double>(events) / seconds_since(start);
}

std::filesystem::path find_nginx() {
  const char* path = std::getenv("PATH");
  std::istringstream folders((path == nullptr ? "" : std::string(path) + ":") + "/usr/sbin:/usr/local/sbin");
  for (std::string folder; std::getline(folders, folder, ':');)
    if (const auto program = std::filesystem::path(folder) / "nginx"; ::access(program.c_str(), X_OK) == 0)
      return program;
  return {};
}

/// Replaces this process with an nginx that answers every request with 204.
void exec_nginx(const std::filesystem::path& program, const std::filesystem::path& folder, const std::string& port) {
  std::filesystem::create_directories(folder);
  std::ofstream(folder / "conf") << "daemon off; master_process off; pid pid; error_log stderr crit;\n"
                                    "events { worker_connections 256; }\n"
                                    "http { access_log off; keepalive_requests 1000000000; client_max_body_size 0;\n"
                                    "client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t;\n"
                                    "uwsgi_temp_path t; scgi_temp_path t;\n"
                                    "server { listen 127.0.0.1:"
                                 << port << "; location / { return 204; } } }\n";
  ::execl(program.c_str(), "nginx", "-p", folder.c_str(), "-c", "conf", "-e", "stderr", nullptr);
  throw std::runtime_error("can't run " + program.string());
}

/// The hand-written baseline. It reuses its handles, and each sends the same request again as soon as it is free.
class LibcurlBaseline {
 public:
  LibcurlBaseline(const std::string& url, const std::string& body) {
    // The fields that the transport sends for such an event.
    for (const char* header :
         {"Content-Type: application/json", "Expect:", "ce-specversion: 1.0", "ce-id: EVT00000001000000000",
          "ce-source: order-service", "ce-type: ORDER_CREATED", "ce-subject: ORDER/order-12345",
          "ce-time: 2026-12-01T12:00:00.000000Z", "ce-aggregatetype: ORDER", "ce-aggregateid: order-12345",
          "ce-eventversion: 1", "ce-topic: order.created", "Idempotency-Key: EVT00000001000000000"})
      headers_ = curl_slist_append(headers_, header);
    for (std::size_t i = 0; i < kRequestsInFlight; ++i) {
      CURL* easy = easy_handles_.emplace_back(curl_easy_init());
      curl_easy_setopt(easy, CURLOPT_URL, url.c_str());
      curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers_);
      curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, static_cast<long>(body.size()));
      curl_easy_setopt(easy, CURLOPT_COPYPOSTFIELDS, body.c_str());
    }
  }
  ~LibcurlBaseline() {
    for (CURL* easy : easy_handles_) curl_easy_cleanup(easy);
    curl_multi_cleanup(multi_);
    curl_slist_free_all(headers_);
  }
  LibcurlBaseline(const LibcurlBaseline&) = delete;
  LibcurlBaseline& operator=(const LibcurlBaseline&) = delete;

  [[nodiscard]] double send(std::size_t requests) {
    const auto start = steady_clock::now();
    std::size_t begun = 0;
    for (CURL* easy : easy_handles_)
      if (begun < requests && ++begun > 0) curl_multi_add_handle(multi_, easy);
    for (std::size_t done = 0; done < requests;) {
      int running = 0;
      curl_multi_perform(multi_, &running);
      int queued = 0;
      while (const CURLMsg* message = curl_multi_info_read(multi_, &queued)) {
        CURL* easy = message->easy_handle;
        if (message->data.result != CURLE_OK) throw std::runtime_error("libcurl: nginx did not answer");
        curl_multi_remove_handle(multi_, easy);
        ++done;
        if (begun < requests && ++begun > 0) curl_multi_add_handle(multi_, easy);
      }
      if (done < requests) curl_multi_poll(multi_, nullptr, 0, 1000, nullptr);
    }
    return rate_since(start, requests);
  }

 private:
  CURLM* multi_{curl_multi_init()};
  curl_slist* headers_{nullptr};
  std::vector<CURL*> easy_handles_;
};

std::unique_ptr<ITransport> transport_to(const LoopbackServer& nginx, HttpMode mode) {
  HttpOptions options;
  options.target = Url::parse(nginx.url("/events"));
  options.mode = mode;
  return make_http_transport(std::move(options));
}

/// Delivers in batches of a relay's size, and returns the events per second.
double delivery_rate(ITransport& transport, std::span<const Event> events) {
  const auto start = steady_clock::now();
  for (std::size_t at = 0; at < events.size(); at += kRelayBatchSize)
    for (const Outcome& outcome :
         transport.deliver(events.subspan(at, std::min(kRelayBatchSize, events.size() - at)), kChildTimeout))
      if (outcome.kind != Outcome::Kind::delivered)
        throw std::runtime_error("nginx did not take it: " + outcome.reason);
  return rate_since(start, events.size());
}

/// Drains a new store to `nginx`, or to a NullTransport if that is nullptr.
double drain_store(Context& context, const LoopbackServer* nginx, std::size_t events) {
  const std::filesystem::path file = context.workspace.unique_path("http");
  context.store.create(file);
  const auto repository = context.store.open(file);
  for (std::size_t done = 0; done < events; done += kRelayBatchSize)
    static_cast<void>(repository->append(context.generator.next_events(kRelayBatchSize)));
  const double rate = nginx != nullptr
                          ? drain_rate_with_store_rules(context.store, file, transport_to(*nginx, HttpMode::binary))
                          : drain_rate_to_null_transport(context, file);
  context.store.remove(file);
  return rate;
}

struct RatesPerRound {
  std::vector<double> plain_libcurl;
  std::vector<double> one_per_request;
  std::vector<double> batch_mode;
  std::vector<double> through_relay;
  std::vector<double> slower_of_store_and_http;  ///< The slower of the store alone and the transport alone.
};

Measurement compare_http_rates(const std::string& title, const std::vector<double>& ours,
                               const std::vector<double>& other, const std::string& baseline_label, double goal) {
  return compare_rates("http", title, ours, other, baseline_label, at_least(goal), "against " + baseline_label);
}

}  // namespace

void measure_http(Context& context) {
  const std::filesystem::path program = find_nginx();
  if (program.empty()) {
    context.add_measurement(
        {.benchmark_name = "http", .title = "HTTP", .note = "not measured: nginx is not installed"});
    return;
  }
  const std::filesystem::path folder = context.workspace.unique_path("nginx");
  const LoopbackServer nginx("nginx", [&](const std::string& port) { exec_nginx(program, folder, port); });
  const std::size_t count = context.options.quick ? 5'000 : 20'000;
  const std::vector<Event> events = context.generator.next_claimed_events(count);
  LibcurlBaseline plain_libcurl(nginx.url("/events"), events.front().event_payload);
  const auto one_by_one = transport_to(nginx, HttpMode::binary);
  const auto batches = transport_to(nginx, HttpMode::batch);
  RatesPerRound rates;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("HTTP: round " + std::to_string(round + 1));
    check_interrupt();
    rates.plain_libcurl.push_back(plain_libcurl.send(count));
    rates.one_per_request.push_back(delivery_rate(*one_by_one, events));
    rates.batch_mode.push_back(delivery_rate(*batches, events));
    rates.through_relay.push_back(drain_store(context, &nginx, count));
    rates.slower_of_store_and_http.push_back(
        std::min(rates.one_per_request.back(), drain_store(context, nullptr, count)));
  }
  context.add_measurement(compare_http_rates("HTTP to nginx, an event a request, 16 in flight", rates.one_per_request,
                                             rates.plain_libcurl,
                                             "bare libcurl multi, the same request again and again", 0.8));
  context.add_measurement(compare_http_rates("HTTP to nginx, mode=batch", rates.batch_mode, rates.one_per_request,
                                             "an event a request", 8));
  context.add_measurement(compare_http_rates("a relay to nginx, an event a request", rates.through_relay,
                                             rates.slower_of_store_and_http, "the slower of store and transport alone",
                                             0.75));
}

}  // namespace waybill::bench
