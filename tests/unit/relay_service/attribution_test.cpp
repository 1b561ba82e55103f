// Which absent events a reconciliation calls missing, and which it may send again.

#include "../../../core/src/features/reconcile/attribution.hpp"

#include "support/catch.hpp"

namespace waybill::test::attribution {
namespace {

using reconciling::attribute_absent_event;
using reconciling::Attribution;

TEST_CASE("reconcile sends a missing event again if it is known to be meant for the compared receiver") {
  CHECK(attribute_absent_event(
            {.reach = Reach::here, .has_route_and_subscription = true, .same_route_has_arrived = true}) ==
        Attribution::to_be_resent);
  CHECK(attribute_absent_event({.reach = Reach::here, .is_selected_by_request = true}) == Attribution::to_be_resent);
  CHECK(attribute_absent_event({.reach = Reach::here}) == Attribution::missing);
  CHECK(attribute_absent_event({.same_kind_has_arrived = true}) == Attribution::to_be_resent);
  CHECK(attribute_absent_event({.same_route_has_arrived = true, .is_selected_by_request = true}) ==
        Attribution::to_be_resent);
  CHECK(attribute_absent_event({.is_named_by_number = true}) == Attribution::to_be_resent);
}

TEST_CASE("reconcile never sends an event again to a destination other than the compared receiver") {
  const bool is_selected_by_request = GENERATE(false, true);
  CHECK(attribute_absent_event({.reach = Reach::elsewhere,
                                .is_selected_by_request = is_selected_by_request,
                                .is_named_by_number = is_selected_by_request}) == Attribution::sent_elsewhere);
  CHECK(attribute_absent_event({.reach = Reach::elsewhere,
                                .same_kind_has_arrived = true,
                                .is_selected_by_request = is_selected_by_request}) ==
        (is_selected_by_request ? Attribution::missing : Attribution::uncertain));
}

TEST_CASE("reconcile reports an event as uncertain if the receiver may not get that kind of event") {
  CHECK(attribute_absent_event({.same_route_has_arrived = true, .is_on_only_compared_route = true}) ==
        Attribution::uncertain);
  CHECK(attribute_absent_event({.is_selected_by_request = true}) == Attribution::uncertain);
  CHECK(attribute_absent_event({.is_selected_by_request = true, .is_on_only_compared_route = true}) ==
        Attribution::missing);
}

TEST_CASE("reconcile reports an event as uncertain if either a route or a subscription may have lost it") {
  const Reach reach = GENERATE(Reach::unknown, Reach::elsewhere);
  const bool same_kind_has_arrived = GENERATE(false, true);
  CHECK(attribute_absent_event({.reach = reach,
                                .has_route_and_subscription = true,
                                .same_kind_has_arrived = same_kind_has_arrived,
                                .is_selected_by_request = true}) == Attribution::uncertain);
}

}  // namespace
}  // namespace waybill::test::attribution
