// What becomes of the events a relay holds when it is killed, or stands still for longer than its lease.

#include <SQLiteCpp/Database.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>

#include "crash/audit.hpp"
#include "crash/pipe.hpp"
#include "crash/site.hpp"
#include "support/catch.hpp"
#include "waybill/time.hpp"

namespace waybill::test {
namespace {

using Json = nlohmann::json;
using std::chrono::milliseconds;

constexpr std::size_t kHeld = 10;

// A batch of these does not fit into a pipe: a relay whose reader stands still is caught in the middle of a delivery.
constexpr std::size_t kBigPayload = 20000;

Words timing(Words more) {
  const std::string lease = std::to_string(brief_patience().count()) + "s";
  Words words{"--lease", lease, "--recovery", "200ms", "--batch", std::to_string(kHeld)};
  words.insert(words.end(), more.begin(), more.end());
  return words;
}

/// Stops a relay at a moment when it can't have the store's write lock, which would stop all the others too.
void stop_outside_transaction(const Site& site, const Process& relay) {
  SQLite::Database database(site.database().string(), SQLite::OPEN_READWRITE, patience_in_ms());
  database.exec("BEGIN IMMEDIATE");
  relay.signal(SIGSTOP);
  siginfo_t stopped{};
  REQUIRE(::waitid(P_PID, static_cast<id_t>(relay.pid()), &stopped, WSTOPPED | WEXITED | WNOWAIT) == 0);
}

/// Starts a relay that claims all there is, and stops it in the middle of a line. No program is run in between, since
/// the relay gives the delivery up after two thirds of the lease.
std::unique_ptr<Process> start_caught(const Site& site, const std::string& name, Pipe& pipe) {
  ProcessOptions options = site.relay(name, timing({}));
  options.output_fd = pipe.writer();
  auto relay = std::make_unique<Process>(options);
  pipe.close_writer();
  REQUIRE(eventually([&] { return pipe.waiting() > pipe.capacity() - 4096; }));
  stop_outside_transaction(site, *relay);
  REQUIRE(site.books().in_progress == kHeld);
  return relay;
}

std::size_t count_in(const std::string& text, const std::string& part) {
  std::size_t count = 0;
  for (std::size_t at = text.find(part); at != std::string::npos; at = text.find(part, at + 1)) ++count;
  return count;
}

TEST_CASE("a killed relay's events move again within one lease and one recovery interval") {
  const Site site;
  // An idle relay, whose poll interval is far longer than the test waits. The first event says that it is up.
  Process heir{site.relay("heir", timing({"--poll", "1h"}))};
  site.run({"put"}, to_lines({input_event("hello", "a0")}));
  wait_for_books(site, "the heir is up", [](const Books& books) { return books.succeeded == 1; });
  stop_outside_transaction(site, heir);

  site.run({"put"}, to_lines(input_events(kHeld, 4, kBigPayload)));
  Pipe pipe;
  const auto victim = start_caught(site, "victim", pipe);
  victim->signal(SIGKILL);
  REQUIRE(victim->wait().signal == SIGKILL);
  const Timestamp killed = SystemClock{}.now();
  const Timestamp lease_end = parse_time(site.list().back().at("lock_until").get<std::string>()).value();
  CHECK(lease_end <= killed + brief_patience());
  heir.signal(SIGCONT);

  REQUIRE(eventually([&] { return count_in(read_file(site.output_of("heir")), "\n") == 1 + kHeld; }));
  CHECK(SystemClock{}.now() >= lease_end);
  wait_for_books(site, "all settled", [](const Books& books) { return books.succeeded == 1 + kHeld; });
  heir.signal(SIGTERM);
  CHECK(heir.wait().exit_code == 0);

  // The victim's last line is torn; that event was delivered again, whole, as all of its batch.
  const Output torn = read_output(pipe.read_rest());
  CHECK(torn.deliveries.size() == static_cast<std::size_t>(pipe.capacity()) / (kBigPayload + 500));
  CHECK(torn.torn_end);
  const Output whole = read_output(read_file(site.output_of("heir")));
  CHECK_FALSE(whole.torn_end);
  CHECK(numbers_of(whole.deliveries).count(torn.torn_event_no) == 1);
  CHECK(count_repeats(whole.deliveries) == 0);
  CHECK(order_breaks(whole.deliveries).empty());
  for (const Json& event : site.list()) {
    CAPTURE(event.at("event_no"));
    CHECK(event.at("retry_count") == (event.at("event_no") == "hello" ? 0 : 1));  // a crash counts as one attempt
  }
}

/// Reads until so many lines are there.
void read_lines(Pipe& pipe, std::string& text, std::size_t count) {
  const auto enough = [&] {
    (void)pipe.read_some(text, milliseconds{1});
    return count_in(text, "\n") >= count;
  };
  REQUIRE(eventually(enough));
}

/// All are in progress, claimed for the second time, by the heir.
bool held_by_heir(const Site& site) {
  const std::vector<Json> events = site.list();
  return std::all_of(events.begin(), events.end(), [](const Json& event) {
    return event.at("publish_status") == 1 && event.at("version") == 2 && event.at("locked_by") == "heir";
  });
}

// What a stale owner can do: finish its delivery, late, behind newer events even. What it can't: record anything.
TEST_CASE("a relay that stood still for longer than its lease records nothing") {
  const Site site;
  site.run({"put"}, to_lines(input_events(kHeld, 4, kBigPayload)));
  Pipe stale_pipe;
  const auto stale = start_caught(site, "stale", stale_pipe);

  // The heir stands in its own delivery while the stale one wakes up.
  Pipe heir_pipe;
  ProcessOptions options = site.relay("heir", {"--lease", "3h", "--recovery", "200ms", "--poll", "50ms"});
  options.output_fd = heir_pipe.writer();
  Process heir{options};
  heir_pipe.close_writer();
  REQUIRE(eventually([&] { return held_by_heir(site); }));

  stale->signal(SIGCONT);
  std::string stale_text;
  const auto fenced = [&] {
    (void)stale_pipe.read_some(stale_text, milliseconds{1});
    return count_in(read_file(site.errors_of("stale")), "the lease was lost") == kHeld;
  };
  REQUIRE(eventually(fenced));
  CHECK(held_by_heir(site));
  const auto end = [&](Process& relay, const std::string& name) {
    relay.signal(SIGTERM);
    const ProcessEnd ended = relay.wait();
    INFO(read_file(site.errors_of(name)));
    CHECK(ended.exit_code == 0);
  };
  end(*stale, "stale");  // or it would take some of what comes

  std::string heir_text;
  read_lines(heir_pipe, heir_text, kHeld);
  const std::vector<Json> more = input_events(kHeld + 4, 4);
  site.run({"put"}, to_lines({more.begin() + kHeld, more.end()}));
  read_lines(heir_pipe, heir_text, kHeld + 4);
  wait_for_books(site, "all settled", [](const Books& books) { return books.succeeded == kHeld + 4; });
  end(heir, "heir");

  const Output heir_output = read_output(heir_text);
  CHECK(heir_output.deliveries.size() == kHeld + 4);
  CHECK(order_breaks(heir_output.deliveries).empty());
  const Output stale_output = read_output(stale_text + stale_pipe.read_rest());
  CHECK(order_breaks(stale_output.deliveries).empty());
  for (const Delivery& delivery : stale_output.deliveries) CHECK(delivery.version == 1);
  for (const Json& event : site.list()) CHECK(event.at("retry_count") == (event.at("version") == 2 ? 1 : 0));
}

}  // namespace
}  // namespace waybill::test
