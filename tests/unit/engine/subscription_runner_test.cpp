// Subscriptions with threads.

#include "waybill/subscription_runner.hpp"

#include <pthread.h>

#include <thread>

#include "engine/runner_fixture.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {
namespace {

class RunningSubscriptions : public Running {
 protected:
  RunningSubscriptions() {
    settings.subscriptions.open = [this](const Subscription& one, Timestamp) -> std::unique_ptr<ITransport> {
      if (one.name == "refused") throw ConfigError("not allowed");
      return std::make_unique<SinkTransport>(one.name == "hanging" ? hanging : sink);
    };
  }
  void subscribe(const std::string& name) { REQUIRE(Subscriptions(*store).add({.name = name, .to = "test:"})); }

  Sink hanging;
  SubscriptionRunnerOptions settings;
  std::unique_ptr<IEventRepository> store = make_memory_repository(database);
};

TEST_CASE_METHOD(RunningSubscriptions,
                 "a hanging subscription does not block others, and a newly added one is served") {
  settings.shutdown_deadline = 50ms;
  hanging.close();
  subscribe("hanging");
  SubscriptionRunner runner(make_memory_repository(database), settings, telemetry);
  RunSummary summary;
  std::thread running([&] { summary = runner.run(); });
  append(1);
  CHECK(eventually([&] { return hanging.somebody_waits(); }));
  subscribe("well");
  append(500);
  CHECK(eventually([&] { return runner.total().delivered == 500; }));
  runner.stop();
  running.join();
  CHECK(summary.stuck);
  CHECK(Subscriptions(*store).stats().at(0).waiting == 501);
  hanging.open();
}

TEST_CASE_METHOD(RunningSubscriptions,
                 "a drain delivers everything with few threads, and reports a destination that can't be opened") {
  settings.most_threads = 2;
  for (const char* name : {"a", "b", "c", "d", "refused"}) subscribe(name);
  append(1500);
  SubscriptionRunner runner(make_memory_repository(database), settings, telemetry);
  runner.drain();
  const RunSummary summary = runner.run();
  CHECK(summary.total.delivered == 4 * 1500);
  CHECK(summary.breaker_open);
  const SubscriptionStats refused = Subscriptions(*store).stats().at(4);
  CHECK(std::tuple(refused.waiting, refused.last_error) == std::tuple(1500U, "not allowed"));
}

/// Makes the start of any thread fail, by asking for a stack that no process can have.
class NoMoreThreads {
 public:
  NoMoreThreads() {
    REQUIRE(::pthread_getattr_default_np(&usual_) == 0);
    pthread_attr_t huge;
    ::pthread_attr_init(&huge);
    REQUIRE(::pthread_attr_setstacksize(&huge, (SIZE_MAX / 4 + 1) * 3) == 0);
    REQUIRE(::pthread_setattr_default_np(&huge) == 0);
    ::pthread_attr_destroy(&huge);
  }
  ~NoMoreThreads() {
    ::pthread_setattr_default_np(&usual_);
    ::pthread_attr_destroy(&usual_);
  }
  NoMoreThreads(const NoMoreThreads&) = delete;
  NoMoreThreads& operator=(const NoMoreThreads&) = delete;

 private:
  pthread_attr_t usual_{};
};

TEST_CASE_METHOD(RunningSubscriptions, "a runner that gets no thread says so, and delivers when it has one") {
  subscribe("a");
  append(1);
  std::optional<NoMoreThreads> shortage(std::in_place);
  SubscriptionRunner runner(make_memory_repository(database), settings, telemetry,
                            [&](LogLevel level, std::string_view) {
                              if (level == LogLevel::error) shortage.reset();
                            });
  runner.drain();
  CHECK(runner.run().total.delivered == 1);
  CHECK_FALSE(shortage);
}

TEST_CASE("a condition on a member is matched by its text, in objects at any depth") {
  const auto holds = [](const char* condition) {
    EventContent event;
    event.event_payload = R"( {"a": {"b": "x\u00e9", "n": 1.50, "list": [1, "two"], "no": null}, "a.b": "dotted"})";
    event.event_headers = R"({"tenant": "eu-1"})";
    return MemberMatch::parse(condition).matches(event);
  };
  for (const char* condition : {"payload.a.b=xé", "payload.a.n=1.50", "payload.a.list=two", "payload.a.no=null",
                                "payload.a=*", "headers.tenant=eu-*"})
    CHECK(holds(condition));
  for (const char* condition :
       {"payload.a.b=dotted", "payload.a.b.c=*", "payload.a.list=3", "payload.z=*", "headers.a=*"})
    CHECK_FALSE(holds(condition));
  for (const char* condition : {"", "payload=1", "payload.a", "payload..a=1", "body.a=1", "payload.a.=1"})
    CHECK_THROWS_AS(MemberMatch::parse(condition), ConfigError);
}

}  // namespace
}  // namespace waybill::test
