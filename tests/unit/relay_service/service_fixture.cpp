#include "relay_service/service_fixture.hpp"

#include "core/internal/periodic_task.hpp"
#include "core/internal/route_history.hpp"
#include "waybill/in_order.hpp"

namespace waybill::test {
namespace {

class PlayedTransport final : public ITransport {
 public:
  explicit PlayedTransport(ServiceFixture& test) : test_(test) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    return deliver_in_order(events, [this](const Event& event) {
      Outcome outcome = test_.answer ? test_.answer(event) : Outcome::delivered();
      if (outcome.kind == Outcome::Kind::delivered) test_.delivered.add(event.event_no);
      return outcome;
    });
  }
  [[nodiscard]] std::string finished() const override { return test_.delivered.count() > 0 ? test_.gone_for_good : ""; }

 private:
  ServiceFixture& test_;
};

class IdleSource final : public IEventSource {
 public:
  IdleSource(bool drain, std::function<SourceStatus()> status) : drain_(drain), status_(std::move(status)) {}

  void run() override {
    if (!drain_) (void)stop_.sleep(kForever);
  }
  void stop() noexcept override { stop_.stop(); }
  [[nodiscard]] SourceStatus status() const override { return status_ ? status_() : SourceStatus{.name = "idle:"}; }

 private:
  bool drain_;
  std::function<SourceStatus()> status_;
  StopFlag stop_;
};

}  // namespace

void SharedLines::add(std::string_view line) {
  const std::lock_guard lock(mutex_);
  lines_.emplace_back(line);
}

int SharedLines::count(std::string_view part) const {
  const std::lock_guard lock(mutex_);
  int found = 0;
  for (const std::string& line : lines_) found += contains(line, part) ? 1 : 0;
  return found;
}

Source idle_source(std::function<SourceStatus()> status) {
  return [own = std::move(status)](const SourceContext& context) {
    return std::make_unique<IdleSource>(context.drain, own);
  };
}

ServiceFixture::ServiceFixture() {
  options.stores.push_back({watched, {{.url = "test:"}}});
  options.maintenance.every = 0s;
  options.shutdown_deadline = kForever;
  options.log = [this](LogLevel, std::string_view line) { log.add(line); };
  connectors.open_route = [this](const std::string&, const OpenContext&) {
    return std::make_unique<PlayedTransport>(*this);
  };
}

void ServiceFixture::serve_subscriptions() {
  connectors.open_subscription = [this](const Subscription&, Timestamp, const OpenContext&) {
    return std::make_unique<PlayedTransport>(*this);
  };
}

void ServiceFixture::start_and_settle(RelayService& service) {
  service.start();
  REQUIRE(eventually([&] { return !read_history(*plain, clock->now(), kByHour, 1).at(0).empty(); }));
}

void ServiceFixture::stop_and_wait(RelayService& service) {
  service.stop();
  service.wait();
}

bool ServiceFixture::has_delivered(int events) const {
  return eventually([&] { return delivered.count() >= events; });
}

}  // namespace waybill::test
