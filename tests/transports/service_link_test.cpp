// The relay's side of docs/contributing/handlers.md, with a service that the test plays over real pipes.

#include "waybill/transports/detail/service_link.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <future>
#include <map>
#include <nlohmann/json.hpp>
#include <random>
#include <thread>

#include "support/catch.hpp"
#include "support/patience.hpp"
#include "support/rounds.hpp"
#include "support/seed.hpp"
#include "waybill/manual_clock.hpp"

namespace waybill::test {
namespace {

class PlayedService {
 public:
  explicit PlayedService(std::size_t concurrency, Duration timeout = std::chrono::hours{1}) {
    std::signal(SIGPIPE, SIG_IGN);
    std::array<int, 2> calls{};
    std::array<int, 2> answers{};
    REQUIRE(::pipe2(calls.data(), O_CLOEXEC) + ::pipe2(answers.data(), O_CLOEXEC) == 0);
    from_relay_ = ::fdopen(calls[0], "r");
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
    std::vector<Event> events(numbers.size());
    for (std::size_t at = 0; at < events.size(); ++at) {
      events[at].event_no = numbers[at];
      events[at].aggregate_id = numbers[at].substr(0, 1);
      events[at].event_type = numbers[at].ends_with('?') ? "OTHER" : "PAID";
      events[at].event_payload = numbers[at].ends_with('{') ? "{" : payload;
      events[at].create_time = testing::kStartTime;
    }
    return std::async(std::launch::async, [this, events] {
      outcomes = transport_->deliver(events, std::chrono::hours{2});
      std::string signs;
      for (const Outcome& one : outcomes) signs += std::string_view("+-x!.").at(static_cast<std::size_t>(one.kind));
      return signs;
    });
  }
  nlohmann::json hear() {
    std::string line;
    for (int c = std::fgetc(from_relay_); c != '\n' && c != EOF; c = std::fgetc(from_relay_))
      line += static_cast<char>(c);
    nlohmann::json message = nlohmann::json::parse(line);
    for (int left = message.value("bytes", 0); left > 0; --left) std::fgetc(from_relay_);
    return message;
  }
  nlohmann::json hear_call() {
    while (true)
      if (nlohmann::json message = hear(); message["kind"] == "call") return message;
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

/// Ends calls at random places, as a slice does, and fails numbers with a `-`. Returns what ran, by aggregate.
std::map<char, std::string> handle_by_chance(PlayedService& service, std::uint64_t seed) {
  std::mt19937_64 chance{seed};
  std::map<char, std::string> ran;
  for (nlohmann::json call = service.hear(); !call.empty(); call = service.hear()) {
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
    const std::string signs = service.deliver(numbers).get();
    service.link->send("{}");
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

TEST_CASE("a handler that outlasts its time keeps its place, and its event is not run beside it") {
  PlayedService service{2, std::chrono::milliseconds{50}};
  const auto hang = [&](const std::string& number) {
    auto signs = service.deliver({number});
    nlohmann::json call = service.hear();
    service.answer("progress", call, 0);
    CHECK(service.hear()["kind"] == "cancel");
    CHECK(signs.get() == "-");
    return call;
  };
  const nlohmann::json first = hang("A1");
  CHECK(service.outcomes[0].reason == "the handler took longer than 50ms");
  CHECK(service.deliver({"A1"}).get() == "-");
  CHECK_THAT(service.outcomes[0].reason, Catch::Contains("still runs"));
  hang("B1");
  CHECK(service.deliver({"C1", "C2"}).get() == "!.");
  service.answer("done", first, 1);
  service.synchronise();
  auto signs = service.deliver({"A1"});
  service.answer("done", service.hear(), 1);
  CHECK(signs.get() == "+");
}

TEST_CASE("a service that stands still is down, costs no attempt and blocks no worker") {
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

TEST_CASE("a service that answers late still says which event of a call hangs") {
  PlayedService service{2, std::chrono::milliseconds{50}};
  // Calls get several events once one was answered quickly. The first such call gets no answer in time.
  nlohmann::json call;
  REQUIRE(eventually([&] {
    auto signs = service.deliver({"A1", "A2", "A3"});
    for (int answered = 0; answered < 3; ++answered) {
      call = service.hear_call();
      if (call["events"].size() > 1) return true;
      service.answer("done", call, 1);
    }
    return false;
  }));
  service.answer("progress", call, 1);
  service.synchronise();
  CHECK(service.deliver({call["events"][1][0].get<std::string>()}).get() == "-");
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
