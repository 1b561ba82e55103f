// A subscriber of zmq+ack against a bare socket: what it takes, and what it acknowledges.

#include <nlohmann/json.hpp>
#include <set>

#include "transports/zmq_ack_bed.hpp"
#include "transports/zmq_bare_socket.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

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

TEST_CASE_METHOD(BareRelay, "a subscriber says hello once a second, however often it is polled") {
  const auto begun = std::chrono::steady_clock::now();
  for (int count = 0; count < 100; ++count) subscriber->poll(1ms);
  const auto seconds = (std::chrono::steady_clock::now() - begun) / 1s;
  int hellos = 0;
  while (!next().empty()) ++hellos;
  CHECK(hellos <= seconds + 2);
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
