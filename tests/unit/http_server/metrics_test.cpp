#include <array>
#include <thread>

#include "metrics/prometheus.hpp"
#include "metrics/traffic.hpp"
#include "support/catch.hpp"
#include "waybill/backends/memory.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using server::Metrics;
using server::MetricsPage;

template <class Numbers>
std::string page_of(const Numbers& numbers) {
  MetricsPage page;
  numbers.write(page);
  return page.text();
}

bool has_line(const std::string& text, const std::string& line) {
  INFO("looking for " << line << " in\n" << text);
  const bool found = ("\n" + text).find("\n" + line + "\n") != std::string::npos;
  CHECK(found);
  return found;
}

TEST_CASE("a page escapes what labels hold, and leaves out empty ones") {
  MetricsPage page;
  page.metric("temperature", MetricsPage::Type::gauge, "In degrees.")
      .sample(-1.5, {{"place", "a \"b\" \\c\nd"}, {"empty", ""}, {"room", "ü"}})
      .sample(1e300, {{"empty", ""}})
      .sample(12345678901, {{"room", "b"}});
  REQUIRE(page.text() ==
          "# HELP temperature In degrees.\n# TYPE temperature gauge\n"
          "temperature{place=\"a \\\"b\\\" \\\\c\\nd\",room=\"ü\"} -1.5\n"
          "temperature 1e+300\n"
          "temperature{room=\"b\"} 12345678901\n");
}

TEST_CASE("labels whose bytes become the same text make one series, also when pages are merged") {
  Metrics metrics;
  for (const char* name : {"A\xe4", "A\xf6", "A?"}) {
    metrics.count("events_dead_total", {"r", name}, 2);
    metrics.observe("delivery_seconds", {name}, std::array<Duration, 1>{2s});
  }
  MetricsPage own;
  metrics.write(own);
  own.metric("up", MetricsPage::Type::gauge, "It is up.", MetricsPage::Combine::least);
  own.sample(1, {{"route", "A\xe4"}}).sample(0, {{"route", "A\xf6"}}).sample(1, {{"route", "A?"}});
  MetricsPage page;
  for (int round = 0; round < 2; ++round)
    for (const MetricsPage::Family& family : own.families()) page.merge(family);
  has_line(page.text(), "waybill_events_dead_total{route=\"r\",event_type=\"A?\"} 12");
  has_line(page.text(), "waybill_delivery_seconds_bucket{route=\"A?\",le=\"2.5\"} 6");
  has_line(page.text(), "waybill_delivery_seconds_sum{route=\"A?\"} 12");
  // OTLP is made from the samples, not from the text.
  const std::vector<MetricsPage::Sample>& up = page.families().back().samples;
  REQUIRE(up.size() == 1);
  CHECK(up.front().labels.front().second == "A?");
  CHECK(up.front().value == 0);
}

TEST_CASE("a hundred event types have numbers of their own, the others one together") {
  Metrics metrics;
  for (int round = 0; round < 2; ++round)
    for (int type = 0; type < 150; ++type)
      metrics.count("events_delivered_total", {"r", "T" + std::to_string(type)}, 1);
  const std::string page = page_of(metrics);
  has_line(page, "waybill_events_delivered_total{route=\"r\",event_type=\"T99\"} 2");
  has_line(page, "waybill_events_delivered_total{route=\"r\",event_type=\"other\"} 100");
  REQUIRE(page.find("\"T100\"") == std::string::npos);
}

TEST_CASE("a histogram's buckets hold all that is not above their bound") {
  Metrics metrics;
  metrics.observe("delivery_seconds", {"r"}, std::array<Duration, 5>{-5s, 1ms, 2ms, 2s, 48h});
  const std::string page = page_of(metrics);
  const auto bucket = [&](const std::string& bound, const std::string& count) {
    return has_line(page, "waybill_delivery_seconds_bucket{route=\"r\",le=\"" + bound + "\"} " + count);
  };
  bucket("0.001", "2");
  bucket("0.0025", "3");
  bucket("1", "3");
  bucket("2.5", "4");
  bucket("86400", "4");
  bucket("+Inf", "5");
  has_line(page, "waybill_delivery_seconds_count{route=\"r\"} 5");
  has_line(page, "waybill_delivery_seconds_sum{route=\"r\"} 172802.003");
}

TEST_CASE("what has not happened yet is told as 0, but where a label is not known before") {
  const std::string page = page_of(Metrics{});
  has_line(page, "waybill_store_errors_total 0");
  REQUIRE(page.find("\nwaybill_events_delivered_total") == std::string::npos);
  has_line(page_of(server::Traffic{}), "waybill_http_requests_total{code=\"5xx\"} 0");
}

TEST_CASE("many threads count, and nothing is lost") {
  Metrics metrics;
  std::vector<std::thread> threads;
  for (int number = 0; number < 4; ++number)
    threads.emplace_back([&metrics, number] {
      for (int count = 0; count < 5000; ++count) {
        metrics.count("events_delivered_total", {"r", "T" + std::to_string(count % 7)}, 1);
        metrics.observe("delivery_seconds", {"r"}, std::array<Duration, 1>{1ms});
        if (number == 0 && count % 100 == 0) (void)page_of(metrics);
      }
    });
  for (std::thread& thread : threads) thread.join();
  const std::string page = page_of(metrics);
  has_line(page, "waybill_events_delivered_total{route=\"r\",event_type=\"T0\"} 2860");
  has_line(page, "waybill_delivery_seconds_count{route=\"r\"} 20000");
}

TEST_CASE("what comes into a store is counted by what became of it") {
  server::Traffic traffic;
  const auto store = server::count_events(make_memory_repository(make_memory_database()), traffic);
  NewEvent event;
  event.event_no = "e1";
  event.aggregate_type = "ORDER";
  event.aggregate_id = "1";
  event.event_type = "PAID";
  event.event_payload = "{}";
  NewEvent changed = event;
  changed.event_payload = "[]";
  NewEvent next = event;
  next.event_no = "e2";
  REQUIRE(store->append(std::vector{event, event, event, changed, next}).size() == 5);
  const std::string page = page_of(traffic);
  has_line(page, "waybill_events_taken_total{result=\"inserted\"} 2");
  has_line(page, "waybill_events_taken_total{result=\"duplicate\"} 2");
  has_line(page, "waybill_events_taken_total{result=\"conflict\"} 1");
}

}  // namespace
}  // namespace waybill::test
