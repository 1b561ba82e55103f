// A relay of zmq+ack against bare sockets: what it sends, and what counts as an acknowledgement.

#include <future>
#include <nlohmann/json.hpp>

#include "transports/played_window.hpp"
#include "transports/zmq_ack_bed.hpp"
#include "transports/zmq_bare_socket.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// A subscriber that acknowledges what the test says. Without a name it never says hello.
class BareMember : public BareSocket {
 public:
  BareMember(const AckBed& bed, std::string name) : BareSocket(zmq::socket_type::dealer), name_(std::move(name)) {
    socket.connect(bed.url().substr(std::string_view("zmq+ack+").size()));
    sync();
  }
  [[nodiscard]] std::string ack_text(std::int64_t from, std::int64_t upto) const {
    return nlohmann::json{{"type", "ack"}, {"epoch", epoch}, {"from", from}, {"upto", upto}}.dump();
  }
  void ack(std::int64_t from, std::int64_t upto) { say({ack_text(from, upto)}); }
  void refused(const WireTexts& texts) {
    say(texts);
    const int before = errors_;
    listen([&] { return errors_ > before; });
  }
  /// Returns when the relay has dealt with all that was said: it answers in order.
  void sync() {
    hello();
    refused({"?"});
  }
  void get(std::size_t count) {
    listen([&] { return sequences.size() >= count; });
  }
  void fall_silent() { name_.clear(); }

  std::string epoch;
  std::vector<std::int64_t> sequences;
  int welcomes{0};

 private:
  void hello() {
    if (!name_.empty()) say({nlohmann::json{{"type", "hello"}, {"name", name_}}.dump()});
  }
  void listen(const std::function<bool()>& done) {
    REQUIRE(eventually([&] {
      while (!done()) {
        const WireTexts texts = next();
        if (texts.empty()) {
          hello();
          return false;
        }
        if (texts[0] == "event") {
          const auto attributes = nlohmann::json::parse(texts.at(2));
          epoch = attributes.at("epoch");
          sequences.push_back(attributes.at("sequence"));
        } else {
          ++(texts[0] == "error" ? errors_ : welcomes);
        }
      }
      return true;
    }));
  }

  std::string name_;
  int errors_{0};
};

ZmqAckOptions never_resent() {
  ZmqAckOptions options;
  options.resend = 1h;
  return options;
}

/// `+` for each event that was delivered, else `-`. A batch ends when all are, or its subscribers have gone.
std::future<std::string> offer_batch(AckBed& bed, std::size_t count) {
  return std::async(std::launch::async, [&bed, count] {
    std::string signs;
    for (const Outcome& outcome : bed.transport->deliver(sample_events(count), kBudget))
      signs += outcome.kind == Outcome::Kind::delivered ? '+' : '-';
    return signs;
  });
}

TEST_CASE("an acknowledgement counts only with its epoch, from a known subscriber, in one short frame") {
  AckBed bed({"a"}, 0, never_resent());
  BareMember stranger(bed, "");
  BareMember a(bed, "a");
  auto batch = offer_batch(bed, 8);
  a.get(8);
  stranger.epoch = a.epoch;
  a.ack(2, 2);
  a.refused({a.ack_text(0, 1)});
  a.refused({a.ack_text(4, 3)});
  a.refused({a.ack_text(3, 3), "more"});
  a.refused({a.ack_text(4, 4) + std::string(4096, ' ')});
  stranger.ack(5, 5);
  stranger.refused({R"({"type":"hello","name":"b"})"});
  stranger.ack(6, 6);
  stranger.sync();
  a.epoch = "0123456789abcdef";
  a.ack(7, 7);
  a.epoch.clear();
  a.ack(8, 8);
  a.sync();
  a.socket.close();
  CHECK(batch.get() == "-+------");
  CHECK(stranger.sequences.empty());
  // Hellos that follow the first bring nothing again.
  CHECK(a.sequences.size() == 8);
  CHECK(a.welcomes == 1);
}

TEST_CASE("an acknowledgement counts only for sequence numbers of the batch in flight") {
  AckBed bed({}, 1, never_resent());
  BareMember a(bed, "a");
  auto batch = offer_batch(bed, 4);
  a.get(4);
  a.ack(1, 4);
  REQUIRE(batch.get() == "++++");
  BareMember late(bed, "late");  // it has never had a batch
  late.epoch = a.epoch;
  late.ack(1, 4);
  late.sync();
  late.socket.close();
  a.ack(5, 8);  // before they were sent
  a.sync();
  batch = offer_batch(bed, 4);
  a.get(8);
  a.ack(1, 4);
  a.ack(9, 12);
  a.ack(1, 5);
  a.ack(8, INT64_MAX);
  a.sync();
  a.socket.close();
  CHECK(batch.get() == "+--+");
}

TEST_CASE("an event is delivered only when both subscribers that it needs have acknowledged it") {
  const bool quorum = GENERATE(false, true);
  AckBed bed(quorum ? WireTexts{} : WireTexts{"a", "b"}, quorum ? 2 : 0, never_resent());
  BareMember a(bed, "a");
  BareMember b(bed, "b");
  auto batch = offer_batch(bed, 3);
  a.get(3);
  b.get(3);
  a.ack(1, 2);
  a.ack(1, 2);
  b.ack(2, 3);
  a.sync();
  b.sync();
  b.socket.close();
  CHECK(batch.get() == "-+-");
}

TEST_CASE("a reconnecting subscriber gets the unacknowledged events, and its old connections may still ack") {
  AckBed bed({"a"}, 0, never_resent());
  BareMember first(bed, "a");
  auto batch = offer_batch(bed, 4);
  first.get(4);
  first.fall_silent();
  first.ack(1, 1);
  first.sync();
  BareMember second(bed, "a");
  second.get(3);
  CHECK(second.sequences == std::vector<std::int64_t>{2, 3, 4});
  second.fall_silent();
  second.sync();
  BareMember third(bed, "a");
  second.ack(2, 2);
  first.ack(3, 3);
  first.sync();
  second.sync();
  third.socket.close();
  CHECK(batch.get() == "+++-");
}

TEST_CASE("only what is not acknowledged is sent again on the same connection") {
  AckBed bed({"a"});
  BareMember a(bed, "a");
  auto batch = offer_batch(bed, 2);
  a.get(2);
  a.ack(1, 1);
  a.sync();
  a.sequences.clear();
  a.get(2);
  CHECK(a.sequences == std::vector<std::int64_t>{2, 2});
  a.ack(2, 2);
  CHECK(batch.get() == "++");
}

TEST_CASE("an event is delivered when it is acknowledged, and new ones are sent while others are pending") {
  AckBed bed({"a"}, 0, never_resent());
  BareMember a(bed, "a");
  ISender& sender = *bed.transport->window_sender();
  PlayedWindow window;
  window.add(sample_event("1", "A"));
  window.add(sample_event("2", "A"));
  sender.advance(window, 0s);
  a.get(2);
  a.ack(1, 1);
  REQUIRE(window.run_until_ended(*bed.transport, "1"));
  window.add(sample_event("3", "B"));
  sender.advance(window, 0s);
  a.get(3);
  CHECK(window.under_way() == 2);
  a.ack(2, 3);
  REQUIRE(window.run_until_ended(*bed.transport, "3"));
  for (const auto& [number, outcome] : window.ended) CHECK(outcome.kind == kDelivered);
  CHECK(a.sequences == std::vector<std::int64_t>{1, 2, 3});
}

TEST_CASE("a subscriber gets the events of several aggregates in the store's order") {
  AckBed bed({"a"});
  Member a(bed.url(), "a");
  std::vector<Event> events;
  for (const char* aggregate : {"A", "B", "A", "C", "B"}) {
    events.push_back(sample_event(std::to_string(events.size() + 1), aggregate));
    events.back().id = std::ssize(events);
  }
  CHECK(kinds(bed.deliver(events)) == std::vector(5, kDelivered));
  CHECK(a.numbers() == WireTexts{"1", "2", "3", "4", "5"});
}

TEST_CASE("too few subscribers for the quorum count as an outage, and names must have 1 to 64 bytes") {
  AckBed bed({}, 2);
  BareMember a(bed, std::string(64, 'a'));
  CHECK(a.welcomes == 1);
  for (const std::string& name : {std::string{}, std::string(65, 'b')})
    a.refused({nlohmann::json{{"type", "hello"}, {"name", name}}.dump()});
  CHECK(bed.transport->deliver(sample_events(1), kBudget).at(0).kind == Outcome::Kind::unavailable);
}

TEST_CASE("a subscriber that reconnects often while nothing is sent still has time for the next event") {
  AckBed bed({"a"}, 0, never_resent());
  for (int count = 0; count < 7; ++count) BareMember{bed, "a"}.sync();
  BareMember member(bed, "a");
  auto signs = offer_batch(bed, 1);
  member.get(1);
  CHECK(signs.wait_for(800ms) == std::future_status::timeout);
  member.ack(1, 1);
  CHECK(signs.get() == "+");
}

/// A subscriber into whose socket only one message fits.
class NarrowMember : public BareSocket {
 public:
  explicit NarrowMember(const AckBed& bed) : BareSocket(zmq::socket_type::dealer) {
    socket.set(zmq::sockopt::rcvhwm, 1);
    socket.connect(bed.url().substr(std::string_view("zmq+ack+").size()));
    say({R"({"type":"hello","name":"a"})"});
    REQUIRE(hear().front() == "welcome");
  }
  /// Acknowledges the next event, and returns its sequence.
  int take() {
    const auto event = nlohmann::json::parse(hear().at(2));
    const int sequence = event.at("sequence");
    say({nlohmann::json{{"type", "ack"}, {"epoch", event.at("epoch")}, {"from", sequence}, {"upto", sequence}}.dump()});
    return sequence;
  }
};

TEST_CASE("events that find hwm_bytes used up wait their turn, and copies of them don't pile up") {
  ZmqAckOptions options;
  options.resend = GENERATE(as<Duration>{}, 1h, 10ms);
  options.high_water_bytes = 1U << 20U;
  const int count = options.resend == 1h ? 12 : 1;
  AckBed bed({"a"}, 0, options);
  NarrowMember member(bed);
  auto outcomes = std::async(std::launch::async, [&] {
    return bed.transport->deliver(sample_events(std::size_t(count), '"' + std::string(1U << 20U, 'x') + '"'), kBudget);
  });
  std::this_thread::sleep_for(700ms);
  for (int sequence = 1; sequence <= count; ++sequence) CHECK(member.take() == sequence);
  CHECK(kinds(outcomes.get()) == std::vector(std::size_t(count), kDelivered));
  int copies = 0;
  while (!member.next().empty()) ++copies;
  CHECK(copies < 12);
}

TEST_CASE("a subscriber that only says hello makes no progress, and so costs an attempt") {
  AckBed bed({"a"}, 0, never_resent());
  const BareMember member(bed, "a");
  CHECK(bed.transport->deliver(sample_events(1), 400ms).front().kind == Outcome::Kind::retry);
}

TEST_CASE("an event is sent again neither to a subscriber that has acknowledged it, nor once it is delivered") {
  const bool is_delivered = GENERATE(true, false);
  AckBed bed({}, is_delivered ? 1 : 2);
  BareMember one(bed, "a");
  BareMember other(bed, "b");
  auto signs = offer_batch(bed, 2);
  one.get(2);
  other.get(2);
  one.ack(2, 2);
  one.sync();
  BareMember& watched = is_delivered ? other : one;
  // An event may have been on its way when the acknowledgement was counted.
  for (int round = 0; round < 2; ++round) watched.sync();
  watched.sequences.clear();
  watched.get(2);
  CHECK(watched.sequences == std::vector<std::int64_t>{1, 1});
  for (BareMember* member : {&one, &other}) member->ack(1, 2);
  CHECK(signs.get() == "++");
}

TEST_CASE("a subscriber that has fallen silent is sent nothing") {
  AckBed bed({}, 1, never_resent());
  BareMember silent(bed, "a");
  std::this_thread::sleep_for(5100ms);
  BareMember member(bed, "b");
  auto signs = offer_batch(bed, 1);
  member.get(1);
  member.ack(1, 1);
  CHECK(signs.get() == "+");
  CHECK(silent.next().empty());
}

}  // namespace
}  // namespace waybill::test
