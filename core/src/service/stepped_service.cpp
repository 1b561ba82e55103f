// Implements SteppedService, a relay service without threads that an application's tests advance step by step.

#include "waybill/detail/stepped_service.hpp"

#include <algorithm>

#include "core/internal/notes.hpp"
#include "core/internal/store_requests.hpp"
#include "service/store_plan.hpp"

namespace waybill::detail {
namespace {

/// Forwards to a transport that a test owns. A real service does not claim event types that it has no handler for, but
/// a test may change its handlers at any time. So with `awaits_handlers`, the rejection of such an event is turned into
/// a wait for a handler.
class BorrowedTransport final : public ITransport {
 public:
  BorrowedTransport(ITransport& inner, bool awaits_handlers) : inner_(inner), awaits_handlers_(awaits_handlers) {}
  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    std::vector<Outcome> outcomes = inner_.deliver(events, budget);
    for (Outcome& outcome : outcomes)
      if (awaits_handlers_ && outcome.is_unreadable && outcome.kind == Outcome::Kind::rejected) {
        outcome = Outcome::unavailable(outcome.reason);
        outcome.endpoint.event_type = true;
      }
    return outcomes;
  }

 private:
  ITransport& inner_;
  bool awaits_handlers_;
};

}  // namespace

// A service without threads, for tests, which call step() themselves. It uses the same plans as a RelayService, so that
// both interpret the store's rules alike.
class SteppedService::Impl {
 public:
  Impl(ServiceOptions options, ITransport& destination)
      : options_(std::move(options)), connectors_{[this, &destination](const std::string&, const OpenContext&) {
          return std::make_unique<BorrowedTransport>(destination,
                                                     plan_with_rules_->plan().leaves_unhandled_types_to_others());
        }} {
    apply_changed_rules();
  }

  StepResult step() {
    apply_changed_rules();
    remove_old_events();
    return relay_->step();
  }

  void finish() {
    if (relay_) relay_->finish();
  }

 private:
  void apply_changed_rules() {
    std::optional<std::string> note = store_->note(notes::kRules);
    if (relay_ && note == stored_rules_text_) return;
    finish();
    relay_.reset();
    const StorePlan& plan = plan_with_rules_.emplace(plan_, *store_).plan();
    std::vector<Route> routes = plan.open_routes(0);
    routes.front().name = plan.served.routes.front().label;
    const auto no_jitter = [] { return 0.0; };
    RelayOptions relay = plan.runner_options().relay;
    relay.stopwatch = {};  // Only the store's clock counts, or a test's result would depend on the machine's speed.
    relay_.emplace(*store_, std::move(routes), std::move(relay), no_jitter, *plan.served.telemetry);
    stored_rules_text_ = std::move(note);
  }

  // A pass reads all events. As in a service, one may stay a little longer than its retention.
  void remove_old_events() {
    const auto [archive_after, purge_after] = plan_with_rules_->plan().options.maintenance.retention;
    const std::optional<Duration> shortest = archive_after ? archive_after : purge_after;
    const Timestamp now = store_->now();
    if (!shortest || std::chrono::abs(now - last_retention_pass_at_) < std::min(*shortest / 10, JanitorOptions{}.every))
      return;
    last_retention_pass_at_ = now;
    if (purge_after) (void)store_->purge(now - *purge_after, SIZE_MAX);
    if (archive_after) (void)store_->archive(now - *archive_after, SIZE_MAX);
  }

  const ServiceOptions options_;
  const Connectors connectors_;
  const StorePlan plan_{plan_stores(options_, connectors_).front()};
  const std::unique_ptr<IEventRepository> store_{plan_.served.store.connect()};
  std::optional<std::string> stored_rules_text_;
  std::optional<PlanWithStoreRules> plan_with_rules_;
  std::optional<Relay> relay_;
  Timestamp last_retention_pass_at_{};
};

SteppedService::SteppedService(ServiceOptions options, ITransport& destination)
    : impl_(std::make_unique<Impl>(std::move(options), destination)) {}
SteppedService::~SteppedService() = default;

StepResult SteppedService::step() { return impl_->step(); }
void SteppedService::finish() { impl_->finish(); }

AppendResult append_as_outbox(IEventRepository& store, const NewEvent& event) {
  return without_conflicts({&event, 1}, store.append({&event, 1})).front();
}

}  // namespace waybill::detail
