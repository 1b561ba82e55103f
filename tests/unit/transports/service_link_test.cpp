// The relay's side of docs/contributing/handlers.md, with a service that the test plays over real pipes.

#include "transports/internal/service_link.hpp"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <future>
#include <list>
#include <map>
#include <nlohmann/json.hpp>
#include <random>
#include <thread>

#include "support/catch.hpp"
#include "support/patience.hpp"
#include "support/rounds.hpp"
#include "support/seed.hpp"
#include "waybill/manual_clock.hpp"
#include "waybill/sender.hpp"

namespace waybill::test {
namespace {

char sign_of(const Outcome& outcome) { return std::string_view("+-x!.").at(static_cast<std::size_t>(outcome.kind)); }

class PlayedService {
 public:
  explicit PlayedService(std::size_t concurrency, Duration timeout = std::chrono::hours{1}) {
    std::signal(SIGPIPE, SIG_IGN);
    std::array<int, 2> calls{};
    std::array<int, 2> answers{};
    REQUIRE(::pipe2(calls.data(), O_CLOEXEC) + ::pipe2(answers.data(), O_CLOEXEC) == 0);
    from_relay_ = ::fdopen(calls[0], "r");
    std::setvbuf(from_relay_, nullptr, _IONBF, 0);  // has_message() sees only the pipe.
    to_relay_ = answers[1];
    link = std::make_unique<transports::ServiceLink>(transports::ServiceLink::Descriptors{answers[0], calls[1]});
    link->listen({{"PAID"}, concurrency, timeout},
                 {[own = link.get()](std::string_view) { own->send("{}"); },
                  [this](const std::string&, bool has_unanswered_calls) { ended.set_value(has_unanswered_calls); }});
    transport_ = link->transport();
  }
  ~PlayedService() {
    link.reset();
    std::fclose(from_relay_);
    ::close(to_relay_);
  }
  PlayedService(const PlayedService&) = delete;
  PlayedService& operator=(const PlayedService&) = delete;

  /// An event's aggregate is the first letter of its number. With a `?` it has no handler, and with a `{` no JSON.
  /// The result has a character for each outcome: + delivered, - retry, x rejected, ! unavailable, . not attempted.
  std::future<std::string> deliver(const std::vector<std::string>& numbers) {
    return std::async(std::launch::async, [this, events = events_for(numbers)] {
      outcomes = transport_->deliver(events, std::chrono::hours{2});
      std::string signs;
      for (const Outcome& one : outcomes) signs += sign_of(one);
      return signs;
    });
  }
  [[nodiscard]] std::vector<Event> events_for(const std::vector<std::string>& numbers) const {
    std::vector<Event> events(numbers.size());
    for (std::size_t at = 0; at < events.size(); ++at) {
      events[at].event_no = numbers[at];
      events[at].aggregate_id = numbers[at].substr(0, 1);
      events[at].event_type = numbers[at].ends_with('?') ? "OTHER" : "PAID";
      events[at].event_payload = numbers[at].ends_with('{') ? "{" : payload;
      events[at].create_time = testing::kStartTime;
    }
    return events;
  }
  [[nodiscard]] ISender& sender() const { return *transport_->window_sender(); }
  nlohmann::json hear() {
    std::string line;
    for (int c = std::fgetc(from_relay_); c != '\n' && c != EOF; c = std::fgetc(from_relay_))
      line += static_cast<char>(c);
    nlohmann::json message = nlohmann::json::parse(line);
    std::string bytes(message.value("bytes", 0U), ' ');
    (void)!std::fread(bytes.data(), 1, bytes.size(), from_relay_);
    return message;
  }
  [[nodiscard]] bool has_message() const {
    pollfd input{::fileno(from_relay_), POLLIN, 0};
    return ::poll(&input, 1, 0) == 1;
  }
  void say(const std::string& line) const { ::dprintf(to_relay_, "%s\n", line.c_str()); }
  void answer(const char* kind, const nlohmann::json& call, std::size_t handled, const std::string& more = "") const {
    say(std::string{R"({"kind":")"} + kind + R"(","call":)" + call.at("call").dump() + R"(,"handled":)" +
        std::to_string(handled) + more + "}");
  }
  /// Returns when the link has read all that was said.
  void synchronise() {
    say(R"({"kind":"status"})");
    while (!hear().empty()) continue;
  }

  std::string payload{"{}"};
  std::vector<Outcome> outcomes;
  std::promise<bool> ended;
  std::unique_ptr<transports::ServiceLink> link;

 private:
  std::FILE* from_relay_{nullptr};
  int to_relay_{-1};
  std::unique_ptr<ITransport> transport_;
};

/// A window of events of different aggregates, whose sender the test advances itself.
class SteppedWindow final : private IWindow {
 public:
  explicit SteppedWindow(PlayedService& service, Duration budget = std::chrono::hours{2})
      : service_(service), budget_(budget) {}

  void offer_event(const Event& event) {
    waiting_.push_back(&deliveries_.emplace_back(BegunEvent{&events_.emplace_back(event), budget_}));
  }
  void offer(const std::vector<std::string>& numbers) {
    for (const Event& event : service_.events_for(numbers)) offer_event(event);
  }
  void advance_until(const std::function<bool()>& holds, Duration wait = std::chrono::milliseconds{5}) {
    const auto end = std::chrono::steady_clock::now() + patience();
    while (!holds() && std::chrono::steady_clock::now() < end) service_.sender().advance(*this, wait);
    REQUIRE(holds());
  }
  /// Passes over messages of other kinds.
  nlohmann::json hear(const std::string& kind) {
    while (true) {
      advance_until([&] { return service_.has_message(); }, Duration{0});
      if (nlohmann::json message = service_.hear(); message["kind"] == kind) return message;
    }
  }
  /// Waits for so many, and returns each event's number with the sign of its outcome.
  std::string outcomes(std::size_t count) {
    advance_until([&] { return ended_ >= count; });
    ended_ = 0;
    return std::exchange(outcomes_, {});
  }
  [[nodiscard]] std::size_t waiting() const { return waiting_.size(); }
  /// Lets the event's handler ignore its cancel until it is abandoned, and returns the call.
  nlohmann::json hang(const std::string& number) {
    offer({number});
    nlohmann::json call = hear("call");
    (void)hear("cancel");
    service_.answer("progress", call, 0);
    service_.synchronise();
    CHECK(outcomes(1) == number + "-");
    return call;
  }
  /// Answers calls at once, until each has four events. A busy machine may need many rounds for that.
  void lengthen_calls() {
    for (bool is_long = false; !is_long;) {
      offer(std::vector<std::string>(4 * service_.sender().slots(), "Q"));
      std::size_t count = 0;
      for (is_long = true; count < 4 * service_.sender().slots();) {
        const nlohmann::json call = hear("call");
        is_long = is_long && call["events"].size() == 4;
        count += call["events"].size();
        service_.answer("done", call, call["events"].size());
      }
      (void)outcomes(count);
    }
  }

  std::string reason;       ///< It is that of the last outcome.
  EndpointFields endpoint;  ///< So is this.

 private:
  BegunEvent* begin_next() override {
    if (waiting_.empty()) return nullptr;
    BegunEvent* next = waiting_.front();
    waiting_.pop_front();
    return next;
  }
  BegunEvent* begin_follower(BegunEvent& /*last*/) override { return nullptr; }
  void end(BegunEvent& delivery, Outcome outcome) override {
    outcomes_ += delivery.event->event_no + sign_of(outcome);
    reason = outcome.reason;
    endpoint = outcome.endpoint;
    ++ended_;
  }
  void put_back(BegunEvent& delivery) override { waiting_.push_front(&delivery); }

  PlayedService& service_;
  Duration budget_;
  std::list<Event> events_;
  std::list<BegunEvent> deliveries_;
  std::list<BegunEvent*> waiting_;
  std::string outcomes_;
  std::size_t ended_{0};
};

/// Ends calls at random places, as a slice does, and fails numbers with a `-`. Returns what ran, by aggregate.
std::map<char, std::string> handle_by_chance(PlayedService& service, std::uint64_t seed) {
  std::mt19937_64 chance{seed};
  std::map<char, std::string> ran;
  for (nlohmann::json call = service.hear(); !call.empty(); call = service.hear()) {
    if (call["kind"] != "call") continue;
    const std::size_t most = std::min<std::size_t>(call["events"].size(), 1 + chance() % 8);
    std::size_t handled = 0;
    for (; handled < most; ++handled) {
      const std::string number = call["events"][handled][0];
      ran[number[0]] += number;
      if (number.ends_with('-')) break;
    }
    service.answer("done", call, handled, handled < most ? R"(,"failure":"retry","reason":"\ud800")" : "");
  }
  return ran;
}

TEST_CASE("a handler service's 'later' and 'down' answers become outcomes, and odd delays are corrected") {
  using namespace std::chrono_literals;
  PlayedService service(1);
  const auto outcome_of = [&](const std::string& more) {
    auto signs = service.deliver({"A1"});
    service.answer("done", service.hear(), 0, R"(,"reason":"why","failure":)" + more);
    (void)signs.get();
    return service.outcomes.at(0);
  };
  const Outcome later = outcome_of(R"("later","after_ms":2500.0)");
  CHECK((sign_of(later) == '.' && later.claim_again && later.retry_after == 2500ms));
  CHECK(later.reason == "the handler asked to wait: why");
  for (const std::string odd : {"0", "-1", "null", R"("soon")"})
    CHECK(outcome_of(R"("later","after_ms":)" + odd).retry_after == 1s);
  CHECK(outcome_of(R"("later","after_ms":1e300)").retry_after == std::chrono::days{30});
  const Outcome down = outcome_of(R"("down")");
  CHECK((sign_of(down) == '!' && down.endpoint.event_type && down.never_counts && !down.in_doubt && !down.retry_after));
  CHECK(sign_of(outcome_of(R"("of a later release")")) == '-');
}

TEST_CASE("a handler service's first success after a timeout clears its outage, later ones only their type's") {
  PlayedService service(1, std::chrono::milliseconds{20});
  CHECK(service.deliver({"A1"}).get() == "!");
  const EndpointFields of_silence = service.outcomes.at(0).endpoint;
  service.answer("done", service.hear(), 0);
  for (const EndpointFields expected : {of_silence, EndpointFields{.event_type = true}}) {
    service.synchronise();
    SteppedWindow window(service);
    window.offer({"B1"});
    service.answer("done", window.hear("call"), 1);
    service.synchronise();
    CHECK(window.outcomes(1) == "B1+");
    CHECK(window.endpoint == expected);
  }
}

TEST_CASE("handlers get each aggregate's events once and in order, up to the first that fails") {
  const std::uint64_t seed = test_seed();
  CAPTURE(seed);
  std::mt19937_64 chance{seed};
  for (int round = 0; round < test_rounds(300); ++round) {
    PlayedService service{1 + chance() % 4};
    std::vector<std::string> numbers(chance() % 80);
    std::string expected;
    std::set<char> stopped;
    std::map<char, std::string> should_run;
    for (std::string& number : numbers) {
      const auto aggregate = static_cast<char>('A' + chance() % 6);
      const std::size_t fate = std::min<std::size_t>(chance() % 40, 3);
      number = aggregate + std::to_string(expected.size()) + "-{?+"[fate];
      expected += stopped.contains(aggregate) ? '.' : "-x!+"[fate];
      if (expected.back() == '+' || expected.back() == '-') should_run[aggregate] += number;
      if (expected.back() != '+') stopped.insert(aggregate);
    }
    auto ran = std::async(std::launch::async, handle_by_chance, std::ref(service), chance());
    std::string signs = service.deliver(numbers).get();
    service.link->send("{}");
    // After the first event without a handler, the window gives the others of that type back untried.
    REQUIRE((signs.find('!') == std::string::npos) == (expected.find('!') == std::string::npos));
    for (std::string* one : {&signs, &expected}) std::replace(one->begin(), one->end(), '!', '.');
    REQUIRE(ran.get() == should_run);
    REQUIRE(signs == expected);
  }
}

TEST_CASE("no more handlers run at once than the service allows") {
  PlayedService service{2};
  auto signs = service.deliver({"A1", "A2", "B1", "C1"});
  const nlohmann::json first = service.hear();
  const nlohmann::json second = service.hear();
  CHECK(second["events"][0][0] == "B1");
  service.say(R"({"kind":"status"})");
  CHECK(service.hear().empty());
  service.answer("done", second, 1);
  service.answer("done", service.hear(), 0, R"(,"failure":"reject")");
  service.answer("done", first, 1);
  service.answer("done", service.hear(), 1);
  CHECK(signs.get() == "+++x");
}

TEST_CASE("a frozen handler service counts as down, uses up no attempt and blocks no worker") {
  PlayedService service{4, std::chrono::milliseconds{50}};
  service.payload = '"' + std::string(1'000'000, 'x') + '"';  // That is more than the pipe holds.
  CHECK(service.deliver({"A1", "A2"}).get() == "!.");
  CHECK(service.deliver({"B1"}).get() == "!");
  service.answer("done", service.hear(), 1);
  service.synchronise();
  service.payload = "{}";
  auto signs = service.deliver({"B1"});
  service.answer("done", service.hear(), 1);
  CHECK(signs.get() == "+");
}

TEST_CASE("a few events are spread over all free handlers, even after quick calls") {
  PlayedService service{3};
  SteppedWindow window{service};
  window.lengthen_calls();
  window.offer({"A1", "B1", "C1"});
  for (const char* number : {"A1", "B1", "C1"}) {
    const nlohmann::json call = window.hear("call");
    REQUIRE(call["events"].size() == 1);
    CHECK(call["events"][0][0] == number);
  }
}

TEST_CASE("events behind a slow handler move to a new call, and that call's earlier events are delivered") {
  PlayedService service{1};
  SteppedWindow window{service};
  window.lengthen_calls();
  window.offer({"A1", "B1", "C1", "D1"});
  const nlohmann::json call = window.hear("call");
  REQUIRE(call["events"].size() == 4);
  CHECK(window.hear("trim")["call"] == call["call"]);
  SECTION("with a package that answers") {
    service.answer("progress", call, 1);
    CHECK(window.outcomes(1) == "A1+");
    CHECK(window.waiting() == 2);
    service.answer("done", call, 2);
    CHECK(window.outcomes(1) == "B1+");
  }
  SECTION("an older package ignores that") {
    CHECK(window.waiting() == 0);
    service.answer("done", call, 2);
    CHECK(window.outcomes(2) == "A1+B1+");
  }
  CHECK(window.hear("call")["events"][0][0] == "C1");
}

TEST_CASE("a handler that finishes after its timeout, but within the delivery budget, decides the outcome") {
  PlayedService service{1, std::chrono::milliseconds{50}};
  SteppedWindow window{service};
  window.offer({"A1"});
  const nlohmann::json call = window.hear("call");
  (void)window.hear("cancel");
  service.answer("progress", call, 0);
  service.synchronise();
  const auto past_silence = std::chrono::steady_clock::now() + std::chrono::milliseconds{1100};
  window.advance_until([&] { return std::chrono::steady_clock::now() > past_silence; });
  const bool succeeds = GENERATE(true, false);
  succeeds ? service.answer("done", call, 1) : service.answer("done", call, 0, R"(,"failure":"reject")");
  CHECK(window.outcomes(1) == (succeeds ? "A1+" : "A1-"));
  CHECK(window.reason == (succeeds ? "" : "the handler took longer than 50ms"));
}

TEST_CASE("a handler that overruns its time keeps its slot, and its event is not run twice at once") {
  PlayedService service{2, std::chrono::milliseconds{50}};
  SteppedWindow window{service, std::chrono::milliseconds{100}};
  const nlohmann::json first = window.hang("A1");
  CHECK(window.reason == "the handler took longer than 50ms");
  window.offer({"A1"});
  CHECK(window.outcomes(1) == "A1-");
  CHECK_THAT(window.reason, Catch::Contains("still runs"));
  (void)window.hang("B1");
  window.offer({"C1"});
  CHECK(window.outcomes(1) == "C1!");
  service.answer("done", first, 0, R"(,"failure":"retry")");
  service.synchronise();
  window.offer({"A1"});
  service.answer("done", window.hear("call"), 1);
  CHECK(window.outcomes(1) == "A1+");
}

TEST_CASE("a timed-out handler's late success counts for the next attempt, but not for a manual resend") {
  PlayedService service{2, std::chrono::milliseconds{50}};
  SteppedWindow window{service, std::chrono::milliseconds{100}};
  service.answer("done", window.hang("A1"), 1);
  service.synchronise();
  Event event = service.events_for({"A1"}).front();
  event.version = event.retry_count = 1;
  event.fail_reason = window.reason;
  SECTION("it stands once") {
    if (GENERATE(false, true)) {
      event.retry_count = 0;
      event.fail_reason = window.reason + " (no attempt counted)";
    }
    window.offer_event(event);
    CHECK(window.outcomes(1) == "A1+");
  }
  SECTION("another relay has had the event") { event.version = 2; }
  SECTION("an operator has sent it again") { event.retry_count = 0; }
  window.offer_event(event);
  CHECK(window.hear("call")["events"][0][0] == "A1");
}

TEST_CASE("events that a handler service confirms after the timeout are not sent to it again") {
  PlayedService service{1, std::chrono::milliseconds{200}};
  SteppedWindow window{service};
  window.lengthen_calls();
  window.offer({"A1", "B1", "C1"});
  const nlohmann::json call = window.hear("call");
  CHECK(window.outcomes(3) == "A1!B1!C1!");
  service.answer("progress", call, 1);
  service.answer("done", call, 2);
  service.synchronise();
  window.offer({"A1", "B1", "C1"});
  CHECK(window.outcomes(2) == "A1+B1+");
  CHECK(window.hear("call")["events"][0][0] == "C1");
}

TEST_CASE("a line that breaks the protocol ends the link, and no call begins after it") {
  const std::string line =
      GENERATE("hello", "[]", R"({"kind":"done","call":1})", R"({"kind":"done","call":1,"handled":-1})");
  PlayedService service{1};
  service.say(line);
  CHECK_FALSE(service.ended.get_future().get());
  CHECK(service.deliver({"A1"}).get() == "!");
}

}  // namespace
}  // namespace waybill::test
