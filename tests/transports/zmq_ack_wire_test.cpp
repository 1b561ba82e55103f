// zmq+ack, each side against a bare socket: what counts as an acknowledgement, and what gets one.

#include <future>
#include <nlohmann/json.hpp>
#include <set>
#include <zmq_addon.hpp>

#include "transports/played_window.hpp"
#include "transports/zmq_ack_bed.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using WireTexts = std::vector<std::string>;

class BareSocket {
 public:
  explicit BareSocket(zmq::socket_type type) : socket(context, type) {
    socket.set(zmq::sockopt::linger, 0);
    socket.set(zmq::sockopt::rcvtimeo, 20);
  }
  void say(const WireTexts& texts) {
    zmq::multipart_t frames;
    for (const std::string& text : texts) frames.addstr(text);
    REQUIRE(frames.send(socket));
  }
  /// Empty: nothing came.
  WireTexts next() {
    WireTexts texts;
    for (const zmq::message_t& frame : zmq::multipart_t(socket)) texts.push_back(frame.to_string());
    return texts;
  }

  zmq::context_t context;
  zmq::socket_t socket;
};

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

/// A relay that sends what the test says, and a real subscriber of it.
class BareRelay : public BareSocket {
 protected:
  using Acks = std::set<std::string>;

  BareRelay() : BareSocket(zmq::socket_type::router) {
    socket.bind(endpoint);
    options.name = "a";
    callbacks.event = [this](const ReceivedEvent& event) {
      if (event.event_no == unwanted) throw std::runtime_error("not this one");
      taken.push_back(event.event_no);
    };
    callbacks.progress = [this](const Bookmark&) {
      if (!can_keep) throw std::runtime_error("not kept");
    };
    subscriber = make_subscriber("zmq+ack+" + endpoint, options, callbacks);
    run_until([&] { return !identities.empty(); });
  }

  /// The event's number is its epoch and sequence.
  static std::string attributes(const std::string& epoch, int sequence) {
    return nlohmann::json{
        {"id", epoch + std::to_string(sequence)}, {"epoch", epoch}, {"sequence", sequence}, {"position", "1.1"}}
        .dump();
  }
  void send_event(const std::string& epoch, int sequence) {
    say({identities.back(), "event", "topic", attributes(epoch, sequence), "{}"});
  }
  void run_until(const std::function<bool()>& done) {
    const bool happened = eventually([&] {
      for (WireTexts texts = next(); !texts.empty(); texts = next()) note(texts);
      try {
        subscriber->poll(1ms);
      } catch (const std::runtime_error&) {
        ++thrown;
      }
      return done();
    });
    REQUIRE(happened);
  }

  TempDir dir;
  std::string endpoint{"ipc://" + (dir.path() / "ack").string()};
  SubscriberOptions options;
  SubscriberCallbacks callbacks;
  std::unique_ptr<Subscriber> subscriber;
  std::string unwanted;
  bool can_keep{true};
  int thrown{0};
  WireTexts taken;
  WireTexts identities;
  Acks acknowledged;

 private:
  void note(const WireTexts& texts) {
    if (std::find(identities.begin(), identities.end(), texts[0]) == identities.end()) identities.push_back(texts[0]);
    const auto message = nlohmann::json::parse(texts.at(1));
    if (message.at("type") != "ack") return;
    for (int sequence = message.at("from"); sequence <= message.at("upto").get<int>(); ++sequence)
      acknowledged.insert(message.at("epoch").get<std::string>() + std::to_string(sequence));
  }
};

TEST_CASE_METHOD(BareRelay, "a subscriber acks exactly the received events, across gaps and epoch changes") {
  // Many of each: a range also ends when it has waited for some milliseconds.
  for (int first = 1; first < 80; first += 4) {
    send_event("x", first);
    send_event("x", first + 2);
    send_event("x", first + 3);
    send_event("y", first + 4);
  }
  run_until([&] { return acknowledged.contains("y81"); });
  CHECK(taken.size() == 80);
  CHECK(acknowledged == Acks(taken.begin(), taken.end()));
}

TEST_CASE_METHOD(BareRelay, "a subscriber neither takes nor acknowledges what is malformed") {
  const std::string to = identities.back();
  say({to, "welcome", "", "{}"});
  send_event("x", 0);
  send_event("x", -1);
  send_event("", 1);
  say({to, "event", "topic", "no JSON", "{}"});
  say({to, "event", "topic", attributes("x", 2)});
  say({to, "event", "topic", attributes("x", 3), "{}", "more"});
  say({to, "other", "topic", attributes("x", 4), "{}"});
  say({to, "error", "", "{}", "more"});
  send_event("x", 5);
  run_until([&] { return acknowledged.contains("x5"); });
  CHECK(taken == WireTexts{"x5"});
  CHECK(acknowledged == Acks{"x5"});
  CHECK(subscriber->stats().malformed == 8);
}

TEST_CASE_METHOD(BareRelay,
                 "a subscriber whose handler throws acknowledges the earlier events, but not the later ones") {
  unwanted = "x4";
  for (int sequence = 1; sequence <= 5; ++sequence) send_event("x", sequence);
  run_until([&] { return identities.size() == 2 && acknowledged.contains("x3"); });
  CHECK(thrown == 1);
  CHECK(acknowledged == Acks{"x1", "x2", "x3"});
  unwanted.clear();
  acknowledged.clear();
  for (int sequence = 3; sequence <= 5; ++sequence) send_event("x", sequence);
  run_until([&] { return acknowledged.contains("x5"); });
  CHECK(acknowledged == Acks{"x3", "x4", "x5"});
  CHECK(taken == WireTexts{"x1", "x2", "x3", "x4", "x5"});
}

TEST_CASE_METHOD(BareRelay, "an event that a subscriber failed to persist is not acknowledged") {
  can_keep = false;
  send_event("x", 1);
  run_until([&] { return thrown > 0 || !acknowledged.empty(); });
  REQUIRE(thrown == 1);
  can_keep = true;
  run_until([&] { return identities.size() == 2; });
  send_event("x", 2);
  run_until([&] { return acknowledged.contains("x2"); });
  CHECK(acknowledged == Acks{"x2"});
}

TEST_CASE_METHOD(BareRelay, "a subscriber that is stopped in its callback receives no further event") {
  callbacks.event = [this](const ReceivedEvent&) { subscriber->stop(); };
  subscriber = make_subscriber("zmq+ack+" + endpoint, options, callbacks);
  run_until([&] { return identities.size() == 2; });
  send_event("x", 1);
  send_event("x", 2);
  run_until([&] { return acknowledged.contains("x1"); });
  CHECK(subscriber->stats().received == 1);
}

TEST_CASE_METHOD(BareRelay, "a zmq+ack subscriber refuses a name over 64 bytes and a topic filter") {
  options.name.assign(65, 'a');
  CHECK_THROWS_AS(make_subscriber("zmq+ack+" + endpoint, options, callbacks), ConfigError);
  options.name.pop_back();
  CHECK_NOTHROW(make_subscriber("zmq+ack+" + endpoint, options, callbacks));
  options.topics = {"order"};
  CHECK_THROWS_AS(make_subscriber("zmq+ack+" + endpoint, options, callbacks), ConfigError);
}

}  // namespace
}  // namespace waybill::test
