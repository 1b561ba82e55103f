// The history of a subscription's attempts: what it holds, its bounds, and what takes it away.

#include <numeric>

#include "contract/subscription_fixture.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::test {
namespace {

class WithAttempts : public Subscribed {
 protected:
  /// Each attempt as `SUBSCRIPTION RESULT ANSWER`.
  Numbers attempts_at(const std::string& number) {
    Numbers lines;
    for (const DeliveryAttempt& one : subscriptions().history_of(get(number)))
      lines.push_back(one.subscription + " " + std::string(to_string(one.result)) + " " + one.answer);
    return lines;
  }
  void answer_all(const std::string& name, Outcome::Kind kind, const std::string& text) {
    subscribers[name].answer = [=](const Event&) { return Outcome{kind, text, {}}; };
  }
  /// Each delivery gets a long answer of its own, which takes the most room.
  void answer_at_length(const std::string& name) {
    subscribers[name].answer = [](const Event& event) {
      return Outcome{Outcome::Kind::delivered, event.event_no + std::string(300, '.'), {}};
    };
  }
  std::int64_t only_id() {
    ISubscriptionTables& tables = *store->subscription_tables();
    std::int64_t id = 0;
    tables.read([&] { id = tables.rows().at(0).id; });
    return id;
  }
  std::vector<ISubscriptionTables::HistoryPage> pages_of(std::int64_t id) {
    ISubscriptionTables& tables = *store->subscription_tables();
    ISubscriptionTables::Ids numbers(2000);
    std::iota(numbers.begin(), numbers.end(), 0);
    std::vector<ISubscriptionTables::HistoryPage> pages;
    tables.read([&] { pages = tables.history_pages(id, numbers); });
    return pages;
  }
};

TEST_CASE_METHOD(WithAttempts,
                 "a subscription's history lists each kind of attempt in order, even if the clock is set back",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  append({"e1"});
  REQUIRE(crash_with_a_batch() == 1);
  wait(1min);
  const Timestamp first = now();
  answer_all("one", Outcome::Kind::unavailable, "refused");
  drain();
  wait(1min);
  answer_all("one", Outcome::Kind::retry, "HTTP 500: 出错");
  drain();
  wait(1min);
  answer_all("one", Outcome::Kind::rejected, "HTTP 400");
  drain();
  clock().advance(-1h);
  answer_all("one", Outcome::Kind::delivered, "HTTP 201: a|b\nc\xff");
  REQUIRE(subscriptions().requeue("one", {}) == 1);
  drain();
  relay.reset();
  reopen();
  CHECK(attempts_at("e1") == Numbers{"one lease_expired ", "one unavailable refused", "one failed HTTP 500: 出错",
                                     "one rejected HTTP 400", "one delivered HTTP 201: a|b c\xEF\xBF\xBD"});
  const std::vector<DeliveryAttempt> history = subscriptions().history_of(get("e1"));
  CHECK(history.at(1).time == first);
  CHECK(history.at(1).http_status() == std::nullopt);
  CHECK(history.at(4).http_status() == 201);
}

TEST_CASE_METHOD(WithAttempts,
                 "the history records each event's own answer in a batch, and nothing for an event that was not sent",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  subscribe(subscription_named("two"));
  std::string long_answer = "x";
  for (int count = 0; count < 100; ++count) long_answer += "错";
  refuse("one", "a2", Outcome::retry(long_answer));
  append_to("a", {"a1", "a2", "a3"});
  drain();
  CHECK(attempts_at("a1") == Numbers{"one delivered ", "two delivered "});
  CHECK(attempts_at("a2") == Numbers{"one failed " + long_answer.substr(0, 199), "two delivered "});
  CHECK(attempts_at("a3") == Numbers{"two delivered "});
}

TEST_CASE_METHOD(WithAttempts, "a subscription's attempt history is bounded, and successes never evict a failure",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  const std::int64_t id = only_id();
  answer_all("one", Outcome::Kind::rejected, "HTTP 400");
  append_to("alone", {"dead"});
  drain();
  answer_at_length("one");
  append_many("e", 1, 1000);
  drain();
  const auto pages = pages_of(id);
  CHECK(pages.size() == 256);
  CHECK(std::all_of(pages.begin(), pages.end(), [](const auto& page) { return page.text.size() <= 900; }));
  CHECK(attempts_at("e1").empty());
  CHECK(attempts_at("e260").size() == 1);
  CHECK(attempts_at("e1000").size() == 1);
  CHECK(attempts_at("dead") == Numbers{"one rejected HTTP 400"});
  subscribe(subscription_named("other"));
  REQUIRE(subscriptions().remove("one"));
  CHECK(pages_of(id).empty());
}

TEST_CASE_METHOD(WithAttempts, "a purge removes only the attempts that are older than its cut-off time", "[built-in]") {
  subscribe(subscription_named("one"));
  answer_at_length("one");
  append_many("old", 1, 10);
  drain();
  wait(1h);
  append_many("new", 1, 10);
  drain();
  CHECK(store->purge(now() - 1min, 100) == 0);
  CHECK(attempts_at("old1").empty());
  CHECK(attempts_at("old10").empty());
  CHECK(attempts_at("new1").size() == 1);
  CHECK(attempts_at("new10").size() == 1);
  (void)store->purge(now() + 1min, 100);
  CHECK(attempts_at("new10").empty());
  CHECK(pages_of(only_id()).empty());
}

TEST_CASE_METHOD(WithAttempts, "an event does not inherit the attempts of an earlier one with its id", "[built-in]") {
  subscribe(subscription_named("one"));
  append({"e1"});
  drain();
  Event other = get("e1");
  REQUIRE(subscriptions().history_of(other).size() == 1);
  other.event_no = "e2";
  CHECK(subscriptions().history_of(other).empty());
}

}  // namespace
}  // namespace waybill::test
