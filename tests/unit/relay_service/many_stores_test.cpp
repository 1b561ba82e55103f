// One service for several stores, which take turns at their destinations.

#include <list>
#include <thread>

#include "relay_service/service_fixture.hpp"
#include "waybill/sender.hpp"

namespace waybill::test {
namespace {

/// The stores `a` and `b` have the same route, whose transport they share.
class TwoStores : public ServiceFixture {
 protected:
  TwoStores() {
    options.stores = {{.store = watched, .name = "a"}, {.store = b.watched, .name = "b"}};
    route_both_to("stdout:");
  }
  void route_both_to(const std::string& url) {
    for (ServedStore& one : options.stores) one.routes = {{.url = url}};
  }
  std::string refusal() {
    return refusal_of([&] { const RelayService service(options, connectors); });
  }

  WatchedStore b;
};

/// What the senders of all stores see together. Events whose number begins with `slow` end only when they are let go.
struct TwoSlotReceiver {
  SharedLines begun;
  std::atomic<int> under_way{0};
  std::atomic<bool> was_crowded{false};
  std::atomic<int> to_let_go{0};
};

class TwoSlotTransport final : public ITransport, private ISender {
 public:
  explicit TwoSlotTransport(TwoSlotReceiver& receiver) : receiver_(receiver) {}
  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, 0s);
  }
  ISender* window_sender() override { return this; }

 private:
  [[nodiscard]] std::size_t slots() const override { return 2; }
  void advance(IWindow& window, Duration /*wait*/) override {
    while (BegunEvent* next = open_.size() < slots() ? window.begin_next() : nullptr) {
      open_.push_back(next);
      if (++receiver_.under_way > 2) receiver_.was_crowded = true;
      receiver_.begun.add(next->event->event_no);
    }
    if (!open_.empty()) std::this_thread::sleep_for(1ms);
    open_.remove_if([&](BegunEvent* one) {
      if (one->event->event_no.starts_with("slow")) {
        if (receiver_.to_let_go <= 0) return false;
        --receiver_.to_let_go;
      }
      --receiver_.under_way;
      window.end(*one, Outcome::delivered());
      return true;
    });
  }

  TwoSlotReceiver& receiver_;
  std::list<BegunEvent*> open_;
};

}  // namespace

TEST_CASE_METHOD(TwoStores, "a multi-store service refuses empty or duplicate names and a shared zmq+pub route") {
  for (const char* name : {"", "a"}) {
    options.stores[1].name = name;
    CHECK(refusal() == "each of several stores needs a name of its own");
  }
  options.stores[1].name = "b";
  route_both_to("zmq+pub://receiver.invalid:1");
  CHECK(contains(refusal(), "is that of several stores"));
}

TEST_CASE_METHOD(TwoStores, "a drain ends with the reason when a destination shared by stores closes permanently") {
  gone_for_good = "the pipe is closed";
  append_numbered({"a1"});
  CHECK(drain().summary.finished == "the pipe is closed");
}

TEST_CASE_METHOD(TwoStores,
                 "a stop releases events that wait for a slot shared between stores, and uses up no attempt") {
  options.lease = kForever;
  SharedLines offers;
  options.debug = [&](std::string_view line) { offers.add(line); };
  Hold delivery;
  answer = [&](const Event&) {
    delivery.wait();
    return Outcome::delivered();
  };
  append_numbered({"a1"});
  RelayService service(options, connectors);
  service.start();
  CHECK(delivery.is_reached());
  b.append_numbered({"b1"});
  CHECK(eventually([&] { return offers.count("store b: *=stdout: is given 1 event") > 0; }));
  service.stop();
  CHECK(eventually([&] { return b.status_of("b1") != Status::in_progress; }));
  CHECK(b.status_of("b1") == Status::pending);
  CHECK(offers.count("waits for its turn among the stores") > 0);
  delivery.release();
}

TEST_CASE_METHOD(TwoStores, "stores share a route's concurrency limit, and one hanging event blocks no other store") {
  TwoSlotReceiver receiver;
  SharedLines lines;
  options.lease = kForever;
  options.debug = [&](std::string_view line) { lines.add(line); };
  route_both_to("test:");
  connectors.open_route = [&](const std::string&, const OpenContext&) {
    return std::make_unique<TwoSlotTransport>(receiver);
  };
  append_numbered({"slow1"});
  RelayService service(options, connectors);
  service.start();
  CHECK(eventually([&] { return receiver.begun.count("slow1") == 1; }));
  b.append_numbered({"b1", "b2", "b3"});
  CHECK(eventually([&] { return b.status_of("b3") == Status::succeeded; }));
  CHECK(lines.count("store b: *=test: b1 (") > 0);
  CHECK(lines.count("attempt 1): delivered") > 0);

  append_numbered({"slow2"});
  CHECK(eventually([&] { return receiver.begun.count("slow2") == 1; }));
  b.append_numbered({"b4"});
  CHECK(eventually([&] { return b.status_of("b4") != Status::pending; }));
  CHECK(receiver.begun.count("b4") == 0);
  receiver.to_let_go = 1;
  CHECK(eventually([&] { return b.status_of("b4") == Status::succeeded; }));
  CHECK_FALSE(receiver.was_crowded);
  receiver.to_let_go = 1;
}

TEST_CASE_METHOD(TwoStores, "a drain also finishes a store that waited while another store probed their destination") {
  append_numbered({"a1"});
  b.append_numbered({"b1"});
  Hold probe;
  std::atomic<int> attempts{0};
  answer = [&](const Event&) {
    if (++attempts == 1) return Outcome::unavailable("refused");
    probe.wait();
    return Outcome::delivered();
  };
  const auto end_the_pause = [&] {
    for (ManualClock* one : {clock.get(), b.clock.get()}) one->advance(2s);
  };
  calls.once("settle", end_the_pause);
  RelayService service(options, connectors);
  b.calls.once("connect", [&] { (void)probe.is_reached(); });
  b.calls.once("backlog", [&] {  // The store `b` has found the gate shut, and counts what it leaves.
    probe.release();
    (void)eventually([&] { return service.status(1).routes.at(0).up; });
  });
  CHECK(service.drain().left == 0U);
}

TEST_CASE_METHOD(TwoStores, "a store's clock skew gets a warning only if the store shares a route with another") {
  drain();
  CHECK(log.count("its clock differs") == 2);
  options.stores[1].routes = {{.url = "test:"}};
  drain();
  CHECK(log.count("its clock differs") == 2);
}

TEST_CASE_METHOD(TwoStores, "a store that is away keeps neither a drain nor a stop from ending") {
  append_numbered({"a1"});
  b.calls.fail("connect", ErrorCode::unavailable);
  SECTION("a drain") {
    CHECK(drain().summary.store_error == "store b: the store has failed");
    CHECK(b.calls.count("connect") == 1);
  }
  SECTION("a stop") {
    RelayService service(options, connectors);
    service.start();
    CHECK(eventually([&] { return log.count("store b: the store has failed; it is tried again") == 1; }));
    CHECK(has_delivered(1));
  }
  CHECK(status_of("a1") == Status::succeeded);
}

TEST_CASE_METHOD(TwoStores, "a store whose settings are wrong ends the service, and is not tried again") {
  b.calls.on("connect", [] { throw ConfigError("no such option"); });
  CHECK(refusal_of([&] { (void)RelayService(options, connectors).run(); }) == "store b: no such option");
  CHECK(log.count("tried again") == 0);
}

TEST_CASE_METHOD(TwoStores, "a stop does not wait for ever for a store that hangs") {
  options.shutdown_deadline = 0s;
  Hold answer_of_b;
  std::atomic<bool> has_answered{false};
  RelayService service(options, connectors);
  b.calls.once("backlog", [&] {
    (void)eventually([&] { return service.status(1).problem.empty(); });
    service.stop();
    answer_of_b.wait();
    has_answered = true;
  });
  (void)service.run();
  CHECK(VirtualTime::elapsed() < 6s);  // The service gives its stores five seconds to close.
  CHECK_FALSE(has_answered);
  CHECK(service.hangs());
  answer_of_b.release();
}

}  // namespace waybill::test
