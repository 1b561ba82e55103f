// Explains why one event has not arrived.

#include <algorithm>
#include <map>

#include "admin/holdups.hpp"
#include "subscriptions/deliveries.hpp"
#include "subscriptions/inspection.hpp"
#include "waybill/detail/with_subscriptions.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/write_once.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::admin {
namespace {

bool is_endpoint_of(const PausedEndpoint& endpoint, const Event& event) {
  for (unsigned bits = 1; bits < 8; ++bits) {
    const EndpointFields fields{(bits & 1U) != 0, (bits & 2U) != 0, (bits & 4U) != 0};
    if (Endpoint::of(fields, event).name(fields) == endpoint.name) return true;
  }
  return false;
}

/// Collects the explanations for one destination. The event has the state of its delivery there.
class EventExplainer {
 public:
  EventExplainer(Situation& situation, const Event& event, std::optional<DestinationHealth> destination)
      : situation_(situation), event_(event), destination_(std::move(destination)) {}

  void add(std::optional<Explanation> one) {
    if (!one) return;
    if (one->name.empty() && destination_) one->name = destination_->name;
    one->destination = destination_;
    all_.push_back(*std::move(one));
  }
  void add(Problem::Kind kind, std::string detail, std::optional<Timestamp> until = {}) {
    add(Explanation{.kind = kind, .detail = std::move(detail), .until = until, .event_no = event_.event_no});
  }

  /// Adds what the event's own state tells. Returns whether that is all, because it is dead.
  bool add_state() {
    const Timestamp now = situation_.now();
    const std::string then = format_time(event_.next_retry_time.value_or(now));
    if (is_dead(event_))
      add(Problem::Kind::dead, event_.retry_count >= event_.max_retry_count
                                   ? failures_text(event_) + ", the budget is used up"
                                   : "the destination refused it for good (" + failures_text(event_) + ")");
    else if (event_.publish_status == Status::in_progress)
      add(situation_.explain_lease(event_));
    else if (const auto length = length_if_ahead(event_, now))
      add(Problem::Kind::not_due, "its wait began in the future, so the clock was set back; it is due " +
                                      format_age(std::chrono::ceil<std::chrono::seconds>(*length)) +
                                      " after a relay has seen that");
    else if (!is_due(event_, now))
      add(Problem::Kind::not_due,
          event_.retry_count > 0 ? failures_text(event_) + ", next attempt at " + then : "not due before " + then,
          event_.next_retry_time);
    if (!all_.empty() && event_.publish_status == Status::failed) all_.back().reason = event_.fail_reason.value_or("");
    return is_dead(event_);
  }

  void add_outage() {
    if (!destination_) return;
    DestinationHealth own = *destination_;
    std::erase_if(own.state.endpoints, [&](const PausedEndpoint& one) { return !is_endpoint_of(one, event_); });
    own.state.endpoints_paused = own.state.endpoints.size();
    if (const std::string& failing = own.state.failing_endpoint;
        !failing.empty() && !is_endpoint_of({failing, {}, {}, {}}, event_))
      own.state.failing_since.reset();
    add(outage_of(own, situation_.now()));
  }

  void add_no_relay() {
    add(Problem::Kind::no_relay, (all_.empty() ? "due now, but " : "") +
                                     ("no relay or consumer is seen that would take " + (is_route() ? place() : "it")));
  }

  /// If nothing else holds the event, it waits for its turn.
  void finish(std::vector<Explanation>& explanations) {
    const auto holds = [](const Explanation& one) { return one.kind != Problem::Kind::partition; };
    if (std::none_of(all_.begin(), all_.end(), holds)) {
      add(Problem::Kind::queued, (event_.retry_count > 0 ? failures_text(event_) + ", " : "") + "due now" +
                                     (is_route() ? ", the next relay with a route for " + place() + " takes it" : ""));
      std::rotate(all_.begin(), all_.end() - 1, all_.end());
      if (destination_) add(rate_of(*destination_, true));
    }
    explanations.insert(explanations.end(), all_.begin(), all_.end());
  }

  [[nodiscard]] std::string place() const { return event_.publish_channel + ":" + event_.topic.value_or(""); }

 private:
  [[nodiscard]] bool is_route() const { return !destination_ || !destination_->is_subscription; }

  Situation& situation_;
  const Event& event_;
  std::optional<DestinationHealth> destination_;
  std::vector<Explanation> all_;
};

void explain_for_route(Situation& situation, const Event& event, std::vector<Explanation>& explanations) {
  const RouteState* route = situation.route_of(event);
  std::optional<DestinationHealth> destination;
  if (route != nullptr) destination = destination_of(*route, 0, situation.now());
  EventExplainer explainer(situation, event, std::move(destination));
  const bool is_held = event.publish_status == Status::in_progress && event.lock_until > situation.now();
  if (explainer.add_state() || is_held) return explainer.finish(explanations);
  if (route != nullptr) {
    if (const std::optional<Event> predecessor = situation.predecessor_of(event, *route))
      explainer.add(situation.explain_order(*predecessor));
    explainer.add_outage();
    if (is_due(event, situation.now())) explainer.add(situation.explain_partition(event, *route));
  } else if (!situation.routes().empty()) {
    explainer.add(Problem::Kind::no_route, "no route takes " + explainer.place());
  }
  const bool is_served = route != nullptr ? situation.is_served(route) : !situation.routes().empty();
  if (!is_served && !situation.do_unlisted_relays_deliver()) explainer.add_no_relay();
  explainer.finish(explanations);
}

void explain_for_subscription(Situation& situation, Event event, const Delivery& delivery,
                              subscribed::Condition condition, bool is_served, std::vector<Explanation>& explanations) {
  subscribed::show_delivery(event, delivery, condition.stats.subscription);
  if (is_final(event.publish_status)) return;
  event.update_time = event.last_publish_time.value_or(Timestamp{});  // The event's own says nothing of this wait.
  EventExplainer explainer(situation, event, waybill::destination_of(condition.stats));
  if (explainer.add_state()) return explainer.finish(explanations);
  if (condition.blocker)
    explainer.add(situation.explain_order(*condition.blocker));
  else if (delivery.state == Delivery::State::behind)
    explainer.add(Explanation{.kind = Problem::Kind::behind, .detail = "an earlier event of its aggregate goes first"});
  explainer.add_outage();
  if (const subscribed::BatchLease& lease = condition.lease;
      lease.is_exclusive || std::find(lease.batch.begin(), lease.batch.end(), event.id) != lease.batch.end())
    explainer.add(situation.stale_lease_of(condition));
  condition.stats.oldest = event.create_time;
  if (!is_served && !situation.does_unlisted_relay_serve(condition.stats)) explainer.add_no_relay();
  explainer.finish(explanations);
}

}  // namespace
}  // namespace waybill::admin

namespace waybill {

std::vector<Explanation> explain_event(IEventRepository& store, const Event& event,
                                       const std::vector<Finding>* findings) {
  std::vector<Explanation> explanations;
  if (event.deleted || event.archived) return explanations;
  admin::Situation situation(store, {});
  if (!is_final(event.publish_status) && !recorded_delivery(store, event)) {
    admin::explain_for_route(situation, event, explanations);
    if (!is_dead(event))
      for (const Finding& finding : findings != nullptr ? *findings : writer_findings(store))
        if (finding.level == Finding::Level::error) explanations.push_back(admin::table_problem(finding));
  }
  if constexpr (kWithSubscriptions) {
    if (!has_readable_subscriptions(store)) return explanations;
    std::map<std::string, Delivery> deliveries;
    for (const Delivery& delivery : Subscriptions{store}.deliveries_of(event))
      deliveries.emplace(delivery.subscription, delivery);
    if (deliveries.empty()) return explanations;
    Event bare = event;  // It is copied for each delivery.
    bare.event_payload = {};
    const bool is_served = situation.is_served(nullptr) || situation.do_unlisted_relays_deliver();
    for (const subscribed::Condition& condition : subscribed::read_conditions(store, &event))
      if (const auto its = deliveries.find(condition.stats.subscription.name); its != deliveries.end())
        admin::explain_for_subscription(situation, bare, its->second, condition, is_served, explanations);
  }
  return explanations;
}

}  // namespace waybill
