// An application deletes a row that is being delivered, and gives its id to another event.

#include "backends/sqlite_fixture.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/relay.hpp"

namespace waybill::test {
namespace {

/// Answers as a server does while the application's transaction holds the row: the outcome has to wait.
class LockingRow final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    if (settlements.front().token.id != locked_id) return ForwardingRepository::exchange(settlements, request);
    locked_id = 0;
    return {{SettleStatus::locked}, claim(request)};
  }

  std::int64_t locked_id{0};
};

/// Replaces E2 while it delivers it, and refuses the event that has taken its place.
class Replacing final : public ITransport {
 public:
  Replacing(const StoreFile& file, std::function<void()> meanwhile) : file_(file), meanwhile_(std::move(meanwhile)) {}
  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    if (events.front().event_no == "heir") return {Outcome::retry("not now")};
    if (events.front().event_no != "E2") return {Outcome::delivered()};
    file_.other_program().exec(
        "REPLACE INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload) VALUES (2, 'heir', 'A', '1', 'T', 'plain', 'MQ', '{}')");
    meanwhile_();
    return {Outcome::delivered()};
  }

 private:
  const StoreFile& file_;
  std::function<void()> meanwhile_;
};

TEST_CASE("a deleted event's success is not recorded on a new event that reuses its id") {
  const StoreFile file;
  LockingRow store(file.create());
  append_many(store, "E", 2);
  RelayOptions options;
  options.claim = claim_request(1);
  SECTION("claimed beside the delivery") {
    options.stopwatch = [] { return Duration{0}; };
    options.on_work = options.on_outcomes = [] {};
    options.overlap = true;
  }
  SECTION("claimed while the outcome waits for a lock") { store.locked_id = 2; }
  std::vector<Route> routes(1);
  std::optional<Relay> relay;
  routes.front().transport = std::make_unique<Replacing>(file, [&] {
    if (options.overlap) CHECK(relay->step().claimed == 1);
  });
  NoTelemetry telemetry;
  const auto no_jitter = [] { return 0.0; };
  relay.emplace(store, std::move(routes), options, no_jitter, telemetry);
  for (int step = 0; step < 5; ++step, file.clock->advance(10ms)) {
    (void)relay->step();
    (void)relay->deliver(Duration{0});
  }
  (void)relay->finish();
  CHECK(status_of(store, "heir") == Status::failed);
  CHECK(relay->in_flight().size() == 0);
}

}  // namespace
}  // namespace waybill::test
