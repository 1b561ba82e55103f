// Which absent events a reconciliation calls missing, and which it may send again.

#include "../../core/src/reconcile/attribution.hpp"

#include "support/catch.hpp"

namespace waybill::test::attribution {
namespace {

using reconciling::attribute;
using reconciling::Attribution;

TEST_CASE("reconcile sends a missing event again if it is known to be meant for the compared receiver") {
  CHECK(attribute({.reach = Reach::here, .has_route_and_subscription = true, .route_has_arrived = true}) ==
        Attribution::to_be_resent);
  CHECK(attribute({.reach = Reach::here, .is_selected = true}) == Attribution::to_be_resent);
  CHECK(attribute({.reach = Reach::here}) == Attribution::missing);
  CHECK(attribute({.kind_has_arrived = true}) == Attribution::to_be_resent);
  CHECK(attribute({.route_has_arrived = true, .is_selected = true}) == Attribution::to_be_resent);
  CHECK(attribute({.is_named_by_number = true}) == Attribution::to_be_resent);
}

TEST_CASE("reconcile never sends an event again to a destination other than the compared receiver") {
  const bool is_selected = GENERATE(false, true);
  CHECK(attribute({.reach = Reach::elsewhere, .is_selected = is_selected, .is_named_by_number = is_selected}) ==
        Attribution::elsewhere);
  CHECK(attribute({.reach = Reach::elsewhere, .kind_has_arrived = true, .is_selected = is_selected}) ==
        (is_selected ? Attribution::missing : Attribution::uncertain));
}

TEST_CASE("reconcile reports an event as uncertain if the receiver may not get that kind of event") {
  CHECK(attribute({.route_has_arrived = true, .is_of_only_route = true}) == Attribution::uncertain);
  CHECK(attribute({.is_selected = true}) == Attribution::uncertain);
  CHECK(attribute({.is_selected = true, .is_of_only_route = true}) == Attribution::missing);
}

TEST_CASE("reconcile reports an event as uncertain if either a route or a subscription may have lost it") {
  const Reach reach = GENERATE(Reach::unknown, Reach::elsewhere);
  const bool kind_has_arrived = GENERATE(false, true);
  CHECK(attribute({.reach = reach,
                   .has_route_and_subscription = true,
                   .kind_has_arrived = kind_has_arrived,
                   .is_selected = true}) == Attribution::uncertain);
}

}  // namespace
}  // namespace waybill::test::attribution
