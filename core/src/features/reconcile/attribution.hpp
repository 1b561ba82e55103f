#pragma once
// Decides whether an event that is absent on the other side (the inbox or topic that the store is compared with) was
// meant to arrive there. The store does not record where an event went, so this is inferred from the destinations and
// from the events that did arrive. Events with the same channel, topic and type are of one "kind".

#include "waybill/reconcile.hpp"

namespace waybill::reconciling {

/// What is known about one absent event.
struct AbsentEventEvidence {
  /// What the URL of the event's route, or of the requested subscription, says about where the event went.
  Reach reach{Reach::unknown};
  /// A subscription wants the event too, and the request does not say whether route or subscription is meant.
  bool has_route_and_subscription{false};
  bool same_kind_has_arrived{false};      ///< The other side has another event of its kind.
  bool same_route_has_arrived{false};     ///< The other side has another event of its route.
  bool is_selected_by_request{false};     ///< The caller has said which events the other side gets, and this is one.
  bool is_on_only_compared_route{false};  ///< No compared event has another route.
  bool is_named_by_number{false};         ///< The caller has asked for just this event.
};

enum class Attribution {
  sent_elsewhere,  ///< It was sent to another place.
  uncertain,
  missing,       ///< It belongs here, but sending it again might reach only those who have it already.
  to_be_resent,  ///< It belongs here, and its destination leads here.
};

[[nodiscard]] constexpr Attribution attribute_absent_event(const AbsentEventEvidence& known) noexcept {
  using enum Attribution;
  // The route may have been changed a moment ago, so its URL alone does not justify filling an empty topic.
  if (known.reach == Reach::here)
    return known.same_route_has_arrived || known.is_selected_by_request || known.is_named_by_number ? to_be_resent
                                                                                                    : missing;
  if (known.reach == Reach::elsewhere) {
    // Its kind gets here all the same if the routes have changed, or through a mirror or a subscription.
    if (!known.same_kind_has_arrived) return known.has_route_and_subscription ? uncertain : sent_elsewhere;
    return known.is_selected_by_request && !known.has_route_and_subscription ? missing : uncertain;
  }
  if (known.has_route_and_subscription) return uncertain;
  if (known.same_kind_has_arrived || known.is_named_by_number) return to_be_resent;
  if (!known.is_selected_by_request) return uncertain;
  if (known.same_route_has_arrived) return to_be_resent;
  return known.is_on_only_compared_route ? missing : uncertain;
}

}  // namespace waybill::reconciling
