// The benchmark `wire` counts the TCP bytes needed to deliver a small sensor reading. It compares the compact formats
// (gzip over HTTP, mode=minimal to a broker), here called "lean", with the plain ones.

#include <random>
#include <stdexcept>

#include "drain.hpp"
#include "measures/measures.hpp"
#include "tcp_meter.hpp"
#include "waybill/new_event.hpp"
#include "waybill/sender.hpp"
#include "waybill/transports/broker.hpp"
#ifdef WAYBILL_WITH_SERVE
#include "loopback.hpp"
#endif

namespace waybill::bench {
namespace {

constexpr std::size_t kSensorReadingCount = 10'000;

/// Makes the meter read the kernel's byte counts of the TCP connections after each batch or advance(). They can't be
/// read once at the end, because the relay closes its connections when it ends.
class MeteredTransport final : public ITransport {
 public:
  MeteredTransport(std::unique_ptr<ITransport> inner, TcpMeter& meter) : inner_(std::move(inner)), meter_(meter) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    std::vector<Outcome> outcomes = inner_->deliver(events, budget);
    meter_.sample();
    return outcomes;
  }
  [[nodiscard]] ISender* window_sender() override {
    if (ISender* inner = sender_ ? nullptr : inner_->window_sender())
      sender_ = std::make_unique<MeteredSender>(*inner, meter_);
    return sender_.get();
  }

 private:
  class MeteredSender final : public ForwardingSender {
   public:
    MeteredSender(ISender& inner, TcpMeter& meter) : ForwardingSender(inner), meter_(meter) {}
    void advance(IWindow& window, Duration wait) override {
      ForwardingSender::advance(window, wait);
      meter_.sample();
    }

   private:
    TcpMeter& meter_;
  };

  std::unique_ptr<ITransport> inner_;
  TcpMeter& meter_;
  std::unique_ptr<MeteredSender> sender_;
};

/// One a second, like {"c":21.5}. Values and microseconds are random, as regular ones would flatter compression.
std::vector<NewEvent> sensor_readings(std::size_t count) {
  std::mt19937 chance{1};  // Every run has the same values.
  const Timestamp first = SystemClock{}.now() - std::chrono::seconds{count};
  std::vector<NewEvent> readings;
  for (std::size_t at = 0; at < count; ++at) {
    const double degrees = static_cast<double>(100 + chance() % 900) / 10;
    readings.push_back(
        new_event("T" + std::to_string(at + 1), {"SENSOR", "7"}, "MEASURED", formatted(R"({"c":%.1f})", degrees)));
    readings.back().create_time = first + std::chrono::seconds{at} + std::chrono::microseconds{chance() % 1'000'000};
  }
  return readings;
}

/// Relays `count` readings from a new store to `url`, and returns the TCP traffic that this took. The store keeps the
/// random origin (its identifier as a sender) that it gets by default.
TcpTraffic traffic_to(Context& context, const Url& url, std::size_t count) {
  context.progress("wire: " + url.redacted());
  const std::filesystem::path file = context.new_store("wire");
  static_cast<void>(context.store.open(file)->append(sensor_readings(count)));
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports);
  OpenContext of_relay;
  of_relay.open_store = [&] { return context.store.open(file); };
  TcpMeter meter;
  auto transport = std::make_unique<MeteredTransport>(transports.open(url.to_string(), of_relay), meter);
  const StepResult total = run_relay_until_drained(context.store, file, std::move(transport), {}).total;
  check_interrupt();
  if (total.delivered != count) throw std::runtime_error(url.redacted() + " did not take every event");
  if (meter.total().sent == 0) throw std::runtime_error("the kernel does not count the bytes of TCP connections");
  context.store.remove(file);
  return meter.total();
}

struct WireCase {
  std::string title;
  std::string baseline_label;
  std::size_t event_count{kSensorReadingCount};
  std::optional<Goal> goal{};
};

void report_bytes_on_wire(Context& context, const WireCase& one, const TcpTraffic& lean, const TcpTraffic& plain) {
  const auto each = [&](std::uint64_t amount) {
    return static_cast<double>(amount) / static_cast<double>(one.event_count);
  };
  Measurement& line =
      context.add_measurement({"wire", one.title, "B/event", each(lean.sent + lean.received), one.goal});
  line.set_baseline_cost(each(plain.sent + plain.received), one.baseline_label);
  line.note = formatted("against %s; %.1f B sent, %.1f B received; on top come the TCP/IP headers of %.2f packets",
                        one.baseline_label.c_str(), each(lean.sent), each(lean.received), each(lean.packets));
  line.details = {
      {"sent_bytes", each(lean.sent)}, {"received_bytes", each(lean.received)}, {"packets", each(lean.packets)}};
}

#ifdef WAYBILL_WITH_SERVE
/// Relays the readings to a new `waybill serve` with an empty store. A server that already had events with these
/// numbers would give longer answers.
TcpTraffic traffic_to_serve(Context& context, const std::string& options, std::size_t count) {
  const std::filesystem::path file = context.new_store("wire-centre");
  TcpTraffic traffic;
  {
    const LoopbackServer server("waybill serve", [&](const std::string& port) {
      exec_serve(context.program(), context.store.url_of(file), port);
    });
    traffic = traffic_to(context, Url::parse(server.url("/api/v1/events?mode=batch") + options), count);
  }
  context.store.remove(file);
  return traffic;
}

void measure_http_wire(Context& context, const WireCase& one, const std::string& options) {
  const TcpTraffic lean = traffic_to_serve(context, options + "&compression=gzip", one.event_count);
  report_bytes_on_wire(context, one, lean, traffic_to_serve(context, options, one.event_count));
}
#endif

void measure_broker_wire(Context& context, Url url) {
  const brokers::Broker& broker = brokers::broker_of(url);
  if (broker.scheme == "mqtt") url = with_option(url, "no_subscriber", "deliver");  // Nobody needs these readings.
  const Url plain = with_option(url, "mode", "structured");
  const bool has_headers = broker.lacks_headers == nullptr ||
                           !broker.lacks_headers(brokers::settings_of(broker, brokers::Role::producer, plain));
  const std::string mode = has_headers ? "binary" : "structured";
  const TcpTraffic lean = traffic_to(context, with_option(url, "mode", "minimal"), kSensorReadingCount);
  const std::optional<Goal> goal = broker.scheme == "mqtt" ? std::optional{below(60)} : std::nullopt;
  report_bytes_on_wire(
      context,
      {"10 B readings to " + std::string{broker.name} + ", mode=minimal", "mode=" + mode, kSensorReadingCount, goal},
      lean, traffic_to(context, with_option(url, "mode", mode), kSensorReadingCount));
}

}  // namespace

void measure_bytes_on_wire(Context& context) {
#ifdef WAYBILL_WITH_SERVE
  measure_http_wire(context,
                    {"10 B readings to serve with gzip, 100 a request", "no gzip", kSensorReadingCount, below(30)}, "");
  measure_http_wire(context, {"10 B readings to serve with gzip, 10 a request", "no gzip", 1000}, "&batch_events=10");
  measure_http_wire(context, {"10 B readings to serve with gzip, 1 a request", "no gzip", 100}, "&batch_events=1");
#endif
  for (const std::string& url : context.options.brokers) measure_broker_wire(context, Url::parse(url));
  if (context.options.brokers.empty())
    context.add_measurement({.benchmark_name = "wire",
                             .title = "10 B readings to a broker",
                             .note = "not measured: it needs --only wire --broker URL"});
}

}  // namespace waybill::bench
