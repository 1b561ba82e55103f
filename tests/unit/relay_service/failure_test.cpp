// Failures by their causes, in groups, and with their cures.

#include "relay_service/watched_store.hpp"
#include "support/text.hpp"
#include "waybill/admin.hpp"
#include "waybill/health.hpp"

namespace waybill::test {

TEST_CASE("grouping failures by cause masks ids, addresses and dates in their text") {
  const std::pair<const char*, const char*> causes[] = {
      {"HTTP 422: order 4711 is unknown", "HTTP 422: order * is unknown"},
      {"no customer cus_9s6X at 10.0.0.7", "no customer * at *"},
      {"mail to ann@example.com bounced", "mail to * bounced"},
      {"lock deadbeef is held", "lock * is held"},
      {"session xKqWpZrT has ended", "session * has ended"},
      {"closed since Fri, 25 Dec 2026 10:52:59", "closed since *"},
      {"no row with id=alpha", "no row with id=*"},
      {R"({"requestId": "alpha"})", R"({"requestId": "*"})"},
  };
  for (const auto& [reason, cause] : causes) CHECK(cause_of({.fail_reason = reason}) == cause);
}

TEST_CASE("grouping failures by cause does not mask meaningful words") {
  for (const char* reason : {"bad feed", "exit status 3", "SQLException in NullPointerError", "invalid id:missing",
                             R"(field "id" missing)", "'userId' must be set", "id= expected"})
    CHECK(cause_of({.fail_reason = reason}) == reason);
}

TEST_CASE("the advice for an HTTP error depends on its status, and not on the response's text") {
  const std::pair<const char*, const char*> cures[] = {
      {"Connection refused", "nothing listens there"},
      {"HTTP 429: password refused", "set a rate"},
      {"HTTP 418: certificate", "check that the destination runs"},
  };
  for (const auto& [error, cure] : cures) {
    CAPTURE(error);
    CHECK(contains(cure_for(error), cure));
  }
}

TEST_CASE_METHOD(WatchedStore, "a failure group lists at most three event types, and flags that there are more") {
  int events = 0;
  const auto types_after = [&](const std::vector<std::string>& types) {
    for (const std::string& type : types) {
      NewEvent event = make_event("e" + std::to_string(++events));
      event.event_type = type;
      attempt(event, Command::reject, "refused");
    }
    return group_failures(*store, {}, {.reason = true}).groups.at(0).types;
  };
  CHECK_FALSE(types_after({"A", "B", "C", "A"}).more);
  const GroupValues types = types_after({"D", "A", "E"});
  CHECK(types.more);
  CHECK(types.some == std::set<std::string, std::less<>>{"A", "B", "C"});
}

TEST_CASE_METHOD(WatchedStore, "only the failures that a search finds are grouped, and a group's id finds them again") {
  attempt(make_event("e1"), Command::reject, "order 1 is unknown");
  attempt(make_event("e2"), Command::reject, "no stock");
  attempt(make_event("e3"), Command::reject, "order 3 is unknown");
  const FailureGroups found =
      group_failures(*store, make_search(*store, {{"reason_like", "unknown"}}), GroupBy::parse("reason,type"));
  REQUIRE(found.groups.size() == 1);
  CHECK(found.groups[0].count == 2);
  CHECK(found.others == 0);
  const Search group = make_search(*store, {{"group", found.groups[0].id}});
  CHECK(numbers_of(find_events(*store, group).events) == Numbers{"e1", "e3"});
}

TEST_CASE("failures can't be grouped by an unknown field") {
  CHECK(refusal_of([] { (void)GroupBy::parse("type,reasons"); }) == "can't group by 'reasons'; did you mean 'reason'?");
}

}  // namespace waybill::test
