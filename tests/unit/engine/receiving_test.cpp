// A store that receives the events of others knows a repetition in any form, and pays little for it.

#include "engine/engine_fixture.hpp"
#include "engine/observed_store.hpp"
#include "support/forwarding_services.hpp"
#include "waybill/origin.hpp"

namespace waybill::test {
namespace {

class Receiving : public Engine {
 protected:
  using Headers = std::optional<std::string>;

  static NewEvent sent_by(std::string_view origin, Headers headers = {}) {
    NewEvent event = make_event("1");
    event.create_time = kNow;
    event.event_headers = std::move(headers);
    mark_received(event, origin);
    return event;
  }
  AppendResult receive(const NewEvent& event) { return receiver->append({&event, 1}).at(0); }
  std::unique_ptr<IEventRepository> connect() {
    return std::make_unique<ObservedStore>(make_memory_repository(database), seen);
  }

  Observation seen;
  std::unique_ptr<IEventRepository> receiver = receive_by_sender(connect());
};

TEST_CASE_METHOD(Receiving,
                 "a received event that is repeated with other headers is a duplicate, and costs one transaction") {
  const auto [first, again] = GENERATE(table<NewEvent, NewEvent>(
      {{sent_by(""), sent_by("north", R"({"tenant":"eu"})")},
       {sent_by("north"), sent_by("")},
       {sent_by("north"), sent_by("north", R"({"datacontenttype":"text/json"})")},
       {sent_by("north", R"({"n":1,"traceparent":"a"})"), sent_by("north", R"({"n":"1","traceparent":"b"})")},
       {sent_by("north", R"({"n":1,"tracestate":"a"})"), sent_by("north", R"({"n":"1","tracestate":"b"})")}}));
  CAPTURE(again.remark, again.event_headers);
  REQUIRE(receive(first).status == AppendStatus::inserted);
  const AppendResult result = receive(again);
  CHECK(result.status == AppendStatus::duplicate);
  CHECK_FALSE(renumbered_as(result));
  CHECK(seen.calls["append"] == 2);
}

TEST_CASE_METHOD(Receiving,
                 "a changed repetition of an event is a conflict, even if only one of the two has an origin") {
  NewEvent changed = sent_by("north");
  changed.event_payload = "1";
  NewEvent first = sent_by("");
  first.event_source = changed.event_source = "shop";
  if (GENERATE(false, true)) std::swap(first, changed);
  (void)receive(first);
  const AppendResult result = receive(changed);
  CHECK(result.status == AppendStatus::conflict);
  CHECK_FALSE(renumbered_as(result));
}

TEST_CASE_METHOD(Receiving, "a renumbered event keeps its new number after the event that it collided with is purged") {
  (void)receive(sent_by("north"));
  const std::optional<std::string> spare = renumbered_as(receive(sent_by("south")));
  REQUIRE(spare);
  EventFilter holder;
  holder.event_no = "1";
  REQUIRE(store->cancel(holder, "not wanted", 1) == 1);
  REQUIRE(store->purge(kNow + 1s, 10) == 1);
  CHECK(renumbered_as(receive(sent_by("south"))) == spare);
}

TEST_CASE_METHOD(Receiving, "a repetition is known although the table has rounded the event's time") {
  const Timestamp second = std::chrono::floor<std::chrono::seconds>(kNow);
  const auto status_at = [&](Timestamp time) {
    NewEvent event = sent_by("north");
    event.create_time = time;
    return receive(event).status;
  };
  REQUIRE(status_at(second) == AppendStatus::inserted);
  CHECK(status_at(second - 499'999us) == AppendStatus::duplicate);
  CHECK(status_at(second + 999'999us) == AppendStatus::duplicate);
  CHECK(status_at(second + 1s) == AppendStatus::inserted);
}

TEST_CASE_METHOD(Receiving, "a local event is stored unchanged when it shares a batch with a received event") {
  if (GENERATE(false, true)) receiver = receive_by_number(connect());
  NewEvent own = make_event("own");
  own.remark = "by hand";
  if (GENERATE(false, true)) append(own);
  (void)receiver->append(std::vector{own, sent_by("north")});
  CHECK(get("own").remark == "by hand");
  CHECK(seen.calls["append"] == 1);
}

TEST_CASE_METHOD(Receiving, "a batch of local events takes one transaction even if it has a duplicate number") {
  (void)receiver->append(std::vector{make_event("own"), make_event("own")});
  CHECK(seen.calls["append"] == 1);
}

TEST_CASE_METHOD(Receiving,
                 "an invalid event is appended again only if the table refused the headers of a received event") {
  receiver = receive_by_number(connect());
  NewEvent event = sent_by("north");
  SECTION("another field is wrong") { event.event_type.clear(); }
  SECTION("the event is the store's own") {
    event.remark.reset();
    event.event_headers = "[]";
  }
  CHECK_THROWS_AS(receive(event), InvalidEvent);
  CHECK(seen.calls["append"] == 1);
}

/// Looks numbers up together, and never finds one: a replica that lags behind does so.
class FindsNothing final : public ForwardingServices {
 public:
  FindsNothing(std::unique_ptr<IEventRepository> inner, Observation& seen)
      : ForwardingServices(std::move(inner)), seen_(seen) {}
  std::vector<Event> find_all(std::span<const std::string>) override {
    seen_.reach("find_all");
    return {};
  }

 private:
  Observation& seen_;
};

TEST_CASE_METHOD(Receiving, "received event numbers are looked up with one query, and the lookup never loops") {
  receiver = receive_by_sender(std::make_unique<FindsNothing>(connect(), seen));
  (void)receive(sent_by("north"));
  CHECK(seen.calls["find_all"] == 1);
  CHECK(seen.calls["find"] == 0);
  CHECK(receive(sent_by("north")).status == AppendStatus::duplicate);
}

}  // namespace
}  // namespace waybill::test
