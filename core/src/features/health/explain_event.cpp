// Implements explain_event(), which says why one event has not arrived. For its route and for each subscription, it
// checks the event's own state, an earlier event of its aggregate that blocks it, an outage of the destination, leases,
// and whether any relay serves that destination.

#include <algorithm>
#include <map>

#include "core/internal/wording.hpp"
#include "features/health/holdups.hpp"
#include "features/subscriptions/deliveries.hpp"
#include "features/subscriptions/inspection.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::admin {
namespace {

// Returns whether the event goes to this endpoint. The fields that make up the endpoint's name are not known here, so
// every combination is tried.
bool is_endpoint_of(const PausedEndpoint& endpoint, const Event& event) {
  for (unsigned bits = 1; bits < 8; ++bits) {
    const EndpointFields fields{(bits & 1U) != 0, (bits & 2U) != 0, (bits & 4U) != 0};
    if (Endpoint::of(fields, event).name(fields) == endpoint.name) return true;
  }
  return false;
}

/// Collects the reasons why one event has not reached one destination. For a subscription, the event must carry the
/// state of its delivery there.
class EventExplainer {
 public:
  EventExplainer(StoreInspector& inspector, const Event& event, std::optional<DestinationHealth> destination)
      : inspector_(inspector), event_(event), destination_(std::move(destination)) {}

  void add(std::optional<Problem> one) {
    if (!one) return;
    if (one->name.empty() && destination_) one->name = destination_->name;
    one->destination = destination_;
    explanations_.push_back(*std::move(one));
  }
  void add(Problem::Kind kind, std::string detail, std::optional<Timestamp> until = {}) {
    add(Problem{.kind = kind, .detail = std::move(detail), .until = until, .event_no = event_.event_no});
  }

  /// Adds what the event's own state explains. Returns true if the event is dead, so that no further explanation is
  /// needed.
  bool explain_own_state() {
    const Timestamp now = inspector_.now();
    const std::string then = format_time(event_.next_retry_time.value_or(now));
    if (is_dead(event_))
      add(Problem::Kind::dead, event_.retry_count >= event_.max_retry_count
                                   ? failures_text(event_) + ", the budget is used up"
                                   : "the destination refused it for good (" + failures_text(event_) + ")");
    else if (event_.publish_status == Status::in_progress)
      add(inspector_.explain_lease(event_));
    else if (const auto length = length_if_ahead(event_, now))
      add(Problem::Kind::not_due, "its wait began in the future, so the clock was set back; it is due " +
                                      format_age(std::chrono::ceil<std::chrono::seconds>(*length)) +
                                      " after a relay has seen that");
    else if (!is_due(event_, now))
      add(Problem::Kind::not_due,
          event_.retry_count > 0 ? failures_text(event_) + ", next attempt at " + then : "not due before " + then,
          event_.next_retry_time);
    if (!explanations_.empty() && event_.publish_status == Status::failed)
      explanations_.back().reason = event_.fail_reason.value_or("");
    return is_dead(event_);
  }

  /// Adds the destination's outage or pause. Trouble at endpoints to which this event does not go is left out.
  void explain_outage() {
    if (!destination_) return;
    DestinationHealth own = *destination_;
    std::erase_if(own.state.endpoints, [&](const PausedEndpoint& one) { return !is_endpoint_of(one, event_); });
    own.state.endpoints_paused = own.state.endpoints.size();
    if (const std::string& failing = own.state.failing_endpoint;
        !failing.empty() && !is_endpoint_of({failing, {}, {}, {}}, event_))
      own.state.failing_since.reset();
    add(outage_problem_of(own, inspector_.now()));
  }

  void explain_missing_relay() {
    add(Problem::Kind::no_relay,
        (explanations_.empty() ? "due now, but " : "") + ("no relay or consumer is seen that would take " +
                                                          (is_destination_a_route() ? channel_and_topic() : "it")));
  }

  /// Appends all explanations. If nothing holds the event up, it first adds that the event just waits for its turn.
  void finish(std::vector<Problem>& explanations) {
    const auto holds = [](const Problem& one) { return one.kind != Problem::Kind::partition; };
    if (std::none_of(explanations_.begin(), explanations_.end(), holds)) {
      add(Problem::Kind::queued,
          (event_.retry_count > 0 ? failures_text(event_) + ", " : "") + "due now" +
              (is_destination_a_route() ? ", the next relay with a route for " + channel_and_topic() + " takes it"
                                        : ""));
      std::rotate(explanations_.begin(), explanations_.end() - 1, explanations_.end());
      if (destination_) add(explain_rate_limit(*destination_, true));
      if (destination_) add(explain_rest(*destination_));
    }
    explanations.insert(explanations.end(), explanations_.begin(), explanations_.end());
  }

  [[nodiscard]] std::string channel_and_topic() const {
    return event_.publish_channel + ":" + event_.topic.value_or("");
  }

 private:
  [[nodiscard]] bool is_destination_a_route() const { return !destination_ || !destination_->is_subscription; }

  StoreInspector& inspector_;
  const Event& event_;
  std::optional<DestinationHealth> destination_;
  std::vector<Problem> explanations_;
};

void explain_for_route(StoreInspector& inspector, const Event& event, std::vector<Problem>& explanations) {
  const RouteState* route = inspector.route_of(event);
  std::optional<DestinationHealth> destination;
  if (route != nullptr) destination = destination_health_of(*route, 0);
  EventExplainer explainer(inspector, event, std::move(destination));
  if (explainer.explain_own_state()) return explainer.finish(explanations);
  if (event.publish_status == Status::in_progress && event.lock_until > inspector.now()) {
    explainer.explain_outage();  // It may be the probe of a destination that is down.
    return explainer.finish(explanations);
  }
  if (route != nullptr) {
    if (const std::optional<Event> predecessor = inspector.predecessor_of(event, *route))
      explainer.add(inspector.explain_ordering_wait(*predecessor));
    explainer.explain_outage();
    if (is_due(event, inspector.now())) explainer.add(inspector.explain_partition(event, *route));
  } else if (!inspector.routes().empty()) {
    explainer.add(Problem::Kind::no_route, "no route takes " + explainer.channel_and_topic());
  }
  // An event that none of the known routes takes has been explained above, and lacks a route rather than a relay.
  const bool has_relay = route != nullptr ? inspector.has_relay(route) : !inspector.routes().empty();
  if (!has_relay && !inspector.do_unlisted_relays_deliver()) explainer.explain_missing_relay();
  explainer.finish(explanations);
}

/// Explains one unfinished delivery. The copy of the event gets the delivery's status, attempts and due time, so that
/// EventExplainer can treat it like an event on a route.
void explain_for_subscription(StoreInspector& inspector, Event event, const Delivery& delivery,
                              subscribed::SubscriptionHealth condition, bool has_relay,
                              std::vector<Problem>& explanations) {
  subscribed::overlay_delivery_state(event, delivery, condition.stats.subscription);
  if (is_final(event.publish_status)) return;
  // The row's own update_time says nothing about this delivery's wait.
  event.update_time = event.last_publish_time.value_or(Timestamp{});
  EventExplainer explainer(inspector, event, waybill::destination_of(condition.stats));
  if (explainer.explain_own_state()) return explainer.finish(explanations);
  if (condition.blocker)
    explainer.add(inspector.explain_ordering_wait(*condition.blocker));
  else if (delivery.state == Delivery::State::behind)
    explainer.add(Problem{.kind = Problem::Kind::behind, .detail = "an earlier event of its aggregate goes first"});
  explainer.explain_outage();
  if (const subscribed::BatchLease& lease = condition.lease;
      std::find(lease.event_ids.begin(), lease.event_ids.end(), event.id) != lease.event_ids.end())
    explainer.add(inspector.stale_lease_problem_of(condition));
  condition.stats.oldest = event.create_time;
  if (!has_relay && !inspector.does_unlisted_relay_serve(condition.stats)) explainer.explain_missing_relay();
  explainer.finish(explanations);
}

}  // namespace
}  // namespace waybill::admin

namespace waybill {

std::vector<Problem> explain_event(IEventRepository& store, const Event& event, const std::vector<Finding>* findings) {
  std::vector<Problem> explanations;
  if (event.deleted || event.archived) return explanations;
  admin::StoreInspector inspector(store, {});
  if (!is_final(event.publish_status)) {
    admin::explain_for_route(inspector, event, explanations);
    if (!is_dead(event))
      for (const Finding& finding : findings != nullptr ? *findings : writer_findings(store))
        if (finding.level == Finding::Level::error) explanations.push_back(admin::table_problem(finding));
  }
  if (!has_readable_subscriptions(store)) return explanations;
  std::map<std::string, Delivery> deliveries;
  for (const Delivery& delivery : Subscriptions{store}.deliveries_of(event))
    deliveries.emplace(delivery.subscription, delivery);
  if (deliveries.empty()) return explanations;
  Event bare = event;  // It is copied for each delivery.
  bare.event_payload = {};
  // With nullptr, has_relay() asks for a relay that serves subscriptions.
  const bool has_relay = inspector.has_relay(nullptr) || inspector.do_unlisted_relays_deliver();
  for (const subscribed::SubscriptionHealth& condition : subscribed::inspect_subscriptions(store, &event))
    if (const auto its = deliveries.find(condition.stats.subscription.name); its != deliveries.end())
      admin::explain_for_subscription(inspector, bare, its->second, condition, has_relay, explanations);
  return explanations;
}

}  // namespace waybill
