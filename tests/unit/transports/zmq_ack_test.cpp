// zmq+ack: delivered is what all required subscribers have acknowledged.

#include <atomic>
#include <future>
#include <zmq.hpp>

#include "transports/played_window.hpp"
#include "transports/sample_events.hpp"
#include "transports/slow_link.hpp"
#include "transports/zmq_ack_bed.hpp"
#include "transports/zmq_fixture.hpp"
#include "waybill/transports/curve_keys.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

std::vector<std::string> names_of(const std::vector<Event>& events) {
  std::vector<std::string> numbers;
  for (const Event& event : events) numbers.push_back(event.event_no);
  return numbers;
}

std::string endpoint_of(const AckBed& bed) { return bed.url().substr(std::string("zmq+ack+").size()); }

/// The next message of this kind; what comes before it is passed over.
[[nodiscard]] bool hear(zmq::socket_t& socket, const std::string& kind) {
  socket.set(zmq::sockopt::rcvtimeo, patience_in_ms());
  zmq::message_t frame;
  for (bool found = false; !found;) {
    if (!socket.recv(frame)) return false;
    found = frame.to_string() == kind;
    while (frame.more())
      if (!socket.recv(frame)) return false;
  }
  return true;
}

TEST_CASE("an event is delivered when all required subscribers have acknowledged it") {
  AckBed bed({"a", "b"});
  Member a(bed.url(), "a");
  Member b(bed.url(), "b");
  const std::vector<Event> events = sample_events(500);
  CHECK(kinds(bed.deliver(events)) == std::vector(500, kDelivered));
  CHECK(a.numbers() == names_of(events));
  CHECK(b.numbers() == names_of(events));
}

TEST_CASE("an event that is still on its way to a subscriber is neither sent again nor given up") {
  CHECK(eventually([] {  // A busy machine, which makes the link stand still, fails some tries.
    std::string said;
    ZmqAckOptions options;
    options.endpoint = "tcp://127.0.0.1:*";
    options.required = {"a"};
    options.resend = 400ms;
    options.log = [&](LogLevel, std::string_view line) { said = line; };
    const auto transport = make_zmq_ack_transport(options);
    const SlowLink link(static_cast<std::uint16_t>(std::stoi(said.substr(said.rfind(':') + 1))),
                        SlowLink::Slow::download);
    const Member member("zmq+ack://" + link.host(), "a");
    return transport->deliver(sample_events(1, payload_that_takes(1s)), 600ms).front().kind == kDelivered &&
           transport->deliver(sample_events(1), kBudget).front().kind == kDelivered &&
           link.carried < 2 * SlowLink::kPace;
  }));
}

TEST_CASE("a required subscriber that is away makes the destination unavailable, whoever else is there") {
  AckBed bed({"a", "b"});
  Member a(bed.url(), "a");
  Member c(bed.url(), "c");  // its name is not required: it gets nothing
  const auto outcomes = bed.transport->deliver(sample_events(3), 10s);
  for (const Outcome& outcome : outcomes) {
    CHECK(outcome.kind == Outcome::Kind::unavailable);
    CHECK(outcome.reason.find("are away") != std::string::npos);
  }
  CHECK(c.numbers().empty());
  {
    Member b(bed.url(), "b");
    CHECK(kinds(bed.deliver(sample_events(3))) == std::vector(3, kDelivered));
  }
}

TEST_CASE("a quorum of any is enough") {
  AckBed bed({}, 2);
  std::atomic<bool> open{false};
  Member a(bed.url(), "a");
  Member b(bed.url(), "b");
  Member slow(bed.url(), "slow", [&open](const ReceivedEvent&) {
    if (!open) throw std::runtime_error("not now");
  });
  CHECK(kinds(bed.deliver(sample_events(10))) == std::vector(10, kDelivered));
  open = true;
}

TEST_CASE("what is not acknowledged is sent again, and comes once and in order") {
  AckBed bed({"a"});
  std::atomic<int> left{3};
  Member a(bed.url(), "a", [&left](const ReceivedEvent& event) {
    if (event.event_no == "E4" && left-- > 0) throw std::runtime_error("not now");
  });
  const std::vector<Event> events = sample_events(20);
  CHECK(kinds(bed.deliver(events)) == std::vector(20, kDelivered));
  CHECK(a.numbers() == names_of(events));
  CHECK(a.refused == 3);
}

TEST_CASE("a subscriber that is there and never acknowledges costs an attempt, and holds back its aggregate") {
  AckBed bed({"a"});
  Member a(bed.url(), "a", [](const ReceivedEvent& event) {
    if (event.event_no == "2") throw std::runtime_error("never");
  });
  bed.wait_for_members();  // connecting is not part of the time to acknowledge
  const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "A"), sample_event("3", "A")};
  const auto outcomes = bed.deliver(events, brief_patience());
  CHECK(kinds(outcomes) == std::vector{kDelivered, Outcome::Kind::retry, Outcome::Kind::not_attempted});
  CHECK(outcomes[1].reason == "not acknowledged in time by a");
  CHECK(a.numbers() == std::vector<std::string>{"hello", "1"});
}

TEST_CASE("an event that nobody takes costs those behind it nothing, and little time") {
  AckBed bed({"a"});
  Member a(bed.url(), "a", [](const ReceivedEvent& event) {
    if (event.event_no == "E0") std::this_thread::sleep_for(700ms);  // so that those that are away would be given up
    if (event.event_no == "E2") throw std::runtime_error("never");
  });
  bed.wait_for_members();
  std::vector<Event> events = sample_events(5);
  const auto outcomes = bed.deliver(events, kForever);
  CHECK(kinds(outcomes) == std::vector{kDelivered, kDelivered, Outcome::Kind::retry, kNotAttempted, kNotAttempted});
  events.erase(events.begin(), events.begin() + 3);
  CHECK(kinds(bed.deliver(events)) == std::vector(2, kDelivered));
}

TEST_CASE("a subscriber that takes its time is not away") {
  AckBed bed({"a"});
  Member a(bed.url(), "a", [](const ReceivedEvent&) { std::this_thread::sleep_for(100ms); });
  bed.wait_for_members();
  CHECK(kinds(bed.transport->deliver(sample_events(60), kBudget)) == std::vector(60, kDelivered));
  CHECK(a.numbers().size() == 61);
}

TEST_CASE("a subscriber that is too slow for the batch's time, but goes on, costs no attempt") {
  AckBed bed({"a"});
  Member a(bed.url(), "a", [](const ReceivedEvent&) { std::this_thread::sleep_for(Duration{brief_patience()} / 100); });
  bed.wait_for_members();
  const std::vector<Event> events = sample_events(300);
  const std::vector<Outcome::Kind> all = kinds(bed.transport->deliver(events, brief_patience()));
  CHECK(std::set(all.begin(), all.end()) == std::set{kDelivered, kNotAttempted});
  // It spends the whole of the next batch's time on what it was sent before.
  CHECK(kinds(bed.transport->deliver(std::span(events).last(1), brief_patience())) == std::vector{kNotAttempted});
}

TEST_CASE("a subscriber says when nobody answers, or its name is not wanted") {
  const TempDir dir;
  AckBed bed({"a"});
  for (const std::string& url : {"zmq+ack+ipc://" + (dir.path() / "nobody").string(), bed.url()}) {
    LogLines log;
    SubscriberOptions options;
    options.name = "b";
    options.log = log.sink();
    const auto subscriber = make_subscriber(url, options, {[](const ReceivedEvent&) {}, {}, {}});
    CHECK(eventually([&] {
      subscriber->poll(100ms);
      return log.hold(url == bed.url() ? "this route requires other names" : "is the relay running");
    }));
    CHECK_FALSE(subscriber->is_live());
  }
}

TEST_CASE("nonsense is refused, and the others are served") {
  AckBed bed({"a"});
  zmq::context_t context;
  zmq::socket_t stranger(context, zmq::socket_type::dealer);
  stranger.set(zmq::sockopt::linger, 0);
  stranger.connect(endpoint_of(bed));
  for (const std::string& text :
       {std::string("x"), std::string(R"({"type":"hello"})"), std::string(R"({"type":"ack","from":2,"upto":1})"),
        std::string(R"({"type":"hello","name":"b"})"), std::string(10'000, ' ')}) {
    REQUIRE(stranger.send(zmq::buffer(text), zmq::send_flags::none));
    CHECK(hear(stranger, "error"));
  }
  REQUIRE(stranger.send(zmq::buffer(std::string(R"({"type":"ack","epoch":"x","from":1,"upto":9000000000000000000})")),
                        zmq::send_flags::none));
  Member a(bed.url(), "a");
  CHECK(kinds(bed.deliver(sample_events(3))) == std::vector(3, kDelivered));
}

TEST_CASE("a subscriber that dies with events in hand is away at once") {
  const auto dies = [] {
    AckBed bed({"a"}, 0, {});
    std::future<std::vector<Outcome>> outcomes;
    {
      zmq::context_t context;
      zmq::socket_t dying(context, zmq::socket_type::dealer);
      dying.set(zmq::sockopt::linger, 0);
      dying.connect(endpoint_of(bed));
      (void)dying.send(zmq::buffer(std::string(R"({"type":"hello","name":"a"})")), zmq::send_flags::none);
      REQUIRE(hear(dying, "welcome"));
      outcomes = std::async(std::launch::async, [&] { return bed.transport->deliver(sample_events(3), kForever); });
      CHECK(hear(dying, "event"));
    }
    CHECK(outcomes.get().front().kind == Outcome::Kind::unavailable);
  };
  CHECK(can_end_within(4s, dies));  // A hello would be missed after 5 s.
}

TEST_CASE("a subscriber that connects just as the relay finds it away costs no attempt") {
  AckBed bed({"a"});
  PlayedWindow window;
  for (const Event& event : sample_events(2)) window.add(event);
  {
    std::atomic<bool> may_take{false};
    const Member first(bed.url(), "a", [&](const ReceivedEvent& event) {
      if (event.event_no == "E0") (void)eventually([&] { return may_take.load(); });
      if (event.event_no == "E1") throw std::runtime_error("not now");
    });
    bed.wait_for_members();
    bed.transport->window_sender()->advance(window, 0s);
    may_take = true;
    REQUIRE(eventually([&] { return first.refused > 0; }));
  }
  std::this_thread::sleep_for(1s);  // It is away after half of that.
  // The transport reports E0 after it has found the subscriber away, and before it gives up on E1.
  std::optional<Member> second;
  window.on_end = [&](const Outcome& outcome) {
    if (outcome.kind != kDelivered || second) return;
    second.emplace(bed.url(), "a");
    CHECK(eventually([&] { return !second->numbers().empty(); }));
  };
  REQUIRE(window.run_until_ended(*bed.transport, "E1"));
  CHECK(window.ended.at("E1").kind != Outcome::Kind::retry);
}

TEST_CASE("names that were used once do not keep others out") {
  AckBed bed({}, 1);
  zmq::context_t context;
  zmq::socket_t many(context, zmq::socket_type::dealer);
  many.set(zmq::sockopt::linger, 0);
  many.connect(endpoint_of(bed));
  for (int number = 0; number < 1000; ++number)
    REQUIRE(
        many.send(zmq::buffer(R"({"type":"hello","name":")" + std::to_string(number) + "\"}"), zmq::send_flags::none));
  REQUIRE(many.send(zmq::buffer(std::string(R"({"type":"hello","name":"one too many"})")), zmq::send_flags::none));
  CHECK(hear(many, "error"));
  Member a(bed.url(), "a");
  CHECK(kinds(bed.deliver(sample_events(3))) == std::vector(3, kDelivered));
}

TEST_CASE("events of a store that was made anew are handed out, though their ids are old ones") {
  AckBed bed({"a"});
  Member a(bed.url(), "a");
  std::vector<Event> events = sample_events(3);
  CHECK(kinds(bed.deliver(events)) == std::vector(3, kDelivered));
  for (Event& event : events) event.event_no = "new " + event.event_no;
  CHECK(kinds(bed.deliver(events)) == std::vector(3, kDelivered));
  CHECK(a.numbers() == std::vector<std::string>{"E0", "E1", "E2", "new E0", "new E1", "new E2"});
}

TEST_CASE("subscribers that acknowledge are let in by their keys, too") {
  const TempDir dir;
  const auto make = [&](const std::string& name) {
    const CurveKeys keys = make_curve_keys();
    write_file(dir.path() / name, "secret " + keys.secret_key + "\npublic " + keys.public_key + "\n");
    return keys.public_key;
  };
  (void)make("relay");
  (void)make("stranger");
  write_file(dir.path() / "clients", make("friend") + "\n");
  ZmqAckOptions options;
  options.curve_key_file = dir.path() / "relay";
  options.clients_file = dir.path() / "clients";
  AckBed bed({"a"}, 0, options);
  const auto url = [&](const std::string& key) {
    return bed.url() + "?curve_key_file=" + (dir.path() / key).string() +
           "&server_key=" + (dir.path() / "relay").string();
  };
  Member stranger(url("stranger"), "a");
  CHECK(bed.transport->deliver(sample_events(1), 10s).front().kind == Outcome::Kind::unavailable);
  Member known(url("friend"), "a");
  CHECK(kinds(bed.deliver(sample_events(3))) == std::vector(3, kDelivered));
  CHECK(stranger.numbers().empty());
}

TEST_CASE("an event that is delivered again is acknowledged and not handed out again") {
  AckBed bed({"a"});
  Member a(bed.url(), "a");
  const std::vector<Event> events = sample_events(5);
  CHECK(kinds(bed.deliver(events)) == std::vector(5, kDelivered));
  CHECK(kinds(bed.deliver(events)) == std::vector(5, kDelivered));
  CHECK(a.numbers() == names_of(events));
}

TEST_CASE("a relay of zmq+ack must be told who acknowledges, and a subscriber its name") {
  CHECK_THROWS_WITH(AckBed({}), Catch::Matchers::Contains("required=NAME"));
  CHECK_THROWS_WITH(AckBed({"a"}, 1), Catch::Matchers::Contains("one of them"));
  CHECK_THROWS_WITH(make_subscriber("zmq+ack+ipc:///x", {}, {[](const ReceivedEvent&) {}, {}, {}}),
                    Catch::Matchers::Contains("needs a name"));
}

}  // namespace
}  // namespace waybill::test
