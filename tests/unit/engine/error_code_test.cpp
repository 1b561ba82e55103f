// Which errors of a store are waited out, and which end the work.

#include <atomic>
#include <thread>

#include "engine/runner_fixture.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/janitor.hpp"
#include "waybill/subscription_runner.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {
namespace {

/// When `armed` is set, the next reading of the clock fails.
class FailingOnce final : public ForwardingRepository {
 public:
  FailingOnce(std::unique_ptr<IEventRepository> inner, ErrorCode code, std::atomic<bool>& armed)
      : ForwardingRepository(std::move(inner)), code_(code), armed_(armed) {}

  Timestamp now() override {
    if (armed_.exchange(false)) throw StorageError(code_, "trouble");
    return inner_->now();
  }

 private:
  ErrorCode code_;
  std::atomic<bool>& armed_;
};

/// Runs once for each error code.
class EachErrorCode : public Running {
 protected:
  EachErrorCode() {
    open = [this] { return std::make_unique<FailingOnce>(make_memory_repository(database), code, armed); };
  }

  const ErrorCode code = GENERATE(ErrorCode::busy, ErrorCode::unavailable, ErrorCode::outcome_unknown, ErrorCode::full,
                                  ErrorCode::corrupt, ErrorCode::schema, ErrorCode::denied, ErrorCode::invalid);
  const bool passes = code <= ErrorCode::full;
  std::atomic<bool> armed{false};
};

TEST_CASE_METHOD(EachErrorCode, "a drain of routes survives transient store errors, and ends on permanent ones") {
  INFO(to_string(code));
  append(1);
  options.drain = true;
  // The watch on outages reads the clock first, and keeps its errors to itself.
  options.steer = [this, is_first = true](IEventRepository&) mutable {
    if (std::exchange(is_first, false)) armed = true;
    return false;
  };
  RelayRunner runner = make_runner();
  CHECK(runner.run().store_error == (passes ? "" : "trouble"));
  CHECK(sink.size() == (passes ? 1 : 0));
}

TEST_CASE_METHOD(EachErrorCode,
                 "a drain of subscriptions survives transient store errors, and ends on permanent ones") {
  INFO(to_string(code));
  REQUIRE(Subscriptions(*make_memory_repository(database)).add({.name = "a", .to = "test:"}));
  append(1);
  SubscriptionRunnerOptions settings;
  settings.subscriptions.open = [this](const Subscription&, Timestamp) {
    return std::make_unique<SinkTransport>(sink);
  };
  SubscriptionRunner runner(open(), settings, telemetry);
  runner.drain();
  armed = true;
  CHECK(runner.run().store_error == (passes ? "" : "trouble"));
  CHECK(sink.size() == (passes ? 1 : 0));
}

/// Fails each call of now() while `fails` says so.
class FailingWhile final : public ForwardingRepository {
 public:
  FailingWhile(std::unique_ptr<IEventRepository> inner, ErrorCode code, std::function<bool()> fails)
      : ForwardingRepository(std::move(inner)), code_(code), fails_(std::move(fails)) {}

  Timestamp now() override {
    if (fails_()) throw StorageError(code_, "trouble");
    return inner_->now();
  }

 private:
  ErrorCode code_;
  std::function<bool()> fails_;
};

/// Stops a runner of subscriptions during a delivery, which ends while the store fails so many times.
class StopInTrouble : public EachErrorCode {
 protected:
  StopInTrouble() {
    REQUIRE(Subscriptions(*make_memory_repository(database)).add({.name = "a", .to = "test:"}));
    append(1);
    settings.subscriptions.open = [this](const Subscription&, Timestamp) {
      return std::make_unique<SinkTransport>(sink);
    };
    sink.close();
  }
  std::unique_ptr<IEventRepository> store_that_fails(int times) {
    return std::make_unique<FailingWhile>(make_memory_repository(database), code,
                                          [this, times] { return armed && ++failures <= times; });
  }

  SubscriptionRunnerOptions settings;
  std::atomic<int> failures{0};
};

TEST_CASE_METHOD(StopInTrouble, "stopping a subscription runner waits out a store error only if it is transient") {
  INFO(to_string(code));
  settings.shutdown_deadline = 1h;
  SubscriptionRunner runner(store_that_fails(3), settings, telemetry);
  std::thread running([&] { (void)runner.run(); });
  CHECK(eventually([&] { return sink.somebody_waits(); }));
  runner.stop();
  armed = true;
  sink.open();
  running.join();
  CHECK(runner.total().delivered == (passes ? 1 : 0));
}

TEST_CASE_METHOD(StopInTrouble,
                 "a subscription runner with a hanging delivery can be destroyed while its store is unavailable") {
  INFO(to_string(code));
  settings.shutdown_deadline = 10ms;
  {
    SubscriptionRunner runner(store_that_fails(1000000), settings, telemetry);
    RunSummary summary;
    std::thread running([&] { summary = runner.run(); });
    CHECK(eventually([&] { return sink.somebody_waits(); }));
    runner.stop();
    running.join();
    CHECK(summary.stuck);
    armed = true;
    sink.open();
  }
  CHECK(Subscriptions(*make_memory_repository(database)).stats().at(0).waiting == 1);
}

/// Has no room for a note.
class WithoutRoom final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  bool replace_note(std::string_view /*name*/, std::string_view /*expected*/, std::string_view /*value*/) override {
    throw StorageError(ErrorCode::full, "no room");
  }
};

TEST_CASE_METHOD(Running, "maintenance purges a store that is too full to record which process does the maintenance") {
  append(100);
  WithoutRoom store(make_memory_repository(database));
  REQUIRE(store.cancel({}, "no", 100) == 100);
  const JanitorReport report = Janitor(store, {{{}, -1h}, "a"}, [](Duration) { return true; }).pass();
  CHECK(report.errors.empty());
  CHECK(report.purged == 100);
}

}  // namespace
}  // namespace waybill::test
