// check_store() asks nothing that the built-in stores don't do, and finds the ordinary mistakes of a store's author.

#include <algorithm>
#include <map>
#include <set>

#include "contract/contract_fixture.hpp"
#include "support/manual_store.hpp"
#include "support/rounds.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/store_contract.hpp"

namespace waybill::test {
namespace {

TEST_CASE("every store passes check_store()", "[public]") {
  const StoreKind& kind = outbox_kinds().at(GENERATE(range(std::size_t{0}, outbox_kinds().size())));
  INFO("store: " << kind.name);
  const auto make = [&](const std::shared_ptr<const IClock>& clock) {
    const std::shared_ptr<TestDatabase> database = kind.make({});
    database->at_each_reading([&manual = database->clock(), clock] { manual.set(clock->now()); });
    return Store([database] { return database->open(); });
  };
  const int histories = std::max(3, test_rounds(kind.share_percent));
  CHECK(testing::check_store(make, {.histories = static_cast<std::size_t>(histories)}) == testing::Violations{});
}

/// A mistake changes what a sound store is asked, or what it answers.
struct Mistake {
  std::function<void(NewEvent&)> in_event{};
  std::function<void(AppendResult&)> in_append_result{};
  std::function<void(ClaimRequest&)> in_claim{};
  std::function<void(Event&)> in_claimed_event{};
  std::function<void(Settlement&, std::size_t place)> in_settlement{};
  std::function<void(ExpiredLease&)> in_lease{};
  std::function<void(EventFilter&, std::size_t& limit)> in_change{};
  std::function<void(Page&)> in_page{};
  bool keeps_notes_in_connection{false};
  bool removes_nothing{false};
  bool waits_behind_scheduled{false};
};

class MistakenStore final : public ForwardingRepository {
 public:
  MistakenStore(std::unique_ptr<IEventRepository> inner, const Mistake& mistake)
      : ForwardingRepository(std::move(inner)), mistake_(mistake) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    std::vector<NewEvent> changed(events.begin(), events.end());
    return spoiled(inner_->append(spoiled(std::move(changed), mistake_.in_event)), mistake_.in_append_result);
  }
  ClaimResult claim(const ClaimRequest& request) override {
    ClaimRequest changed = spoiled(std::vector{request}, mistake_.in_claim).front();
    if (mistake_.waits_behind_scheduled && request.ordering == Ordering::aggregate) leave_out_scheduled(changed);
    ClaimResult result = inner_->claim(changed);
    result.events = spoiled(std::move(result.events), mistake_.in_claimed_event);
    return result;
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    std::vector<Settlement> changed(settlements.begin(), settlements.end());
    for (std::size_t at = 0; at < changed.size() && mistake_.in_settlement; ++at)
      mistake_.in_settlement(changed[at], at);
    return inner_->settle(changed);
  }
  std::vector<ExpiredLease> expired(std::size_t limit) override {
    return spoiled(inner_->expired(limit), mistake_.in_lease);
  }
  std::vector<Event> query(const EventFilter& filter, const Page& page) override {
    return inner_->query(filter, spoiled(std::vector{page}, mistake_.in_page).front());
  }
  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override {
    EventFilter changed = filter;
    if (mistake_.in_change) mistake_.in_change(changed, limit);
    return inner_->change(changed, change, limit);
  }
  std::size_t remove(const PurgeRequest& request) override {
    return mistake_.removes_nothing ? 0 : inner_->remove(request);
  }
  std::optional<std::string> note(std::string_view name) override { return notes().note(name); }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    return notes().replace_note(name, expected, value);
  }

 private:
  template <class Value>
  static std::vector<Value> spoiled(std::vector<Value> values, const std::function<void(Value&)>& spoil) {
    if (spoil) std::for_each(values.begin(), values.end(), spoil);
    return values;
  }
  /// Leaves out the aggregates that begin with an event which is scheduled for later.
  void leave_out_scheduled(ClaimRequest& request) {
    std::set<std::string> seen;
    for (const Event& event : inner_->query({}, {1000, false, std::nullopt}))
      if (seen.insert(event.aggregate_id).second && !holds_aggregate(event, inner_->now()))
        request.partitions.bits &= ~(std::uint64_t{1} << Partitions::hash_of(event.aggregate_id) % Partitions::kCount);
  }
  IEventRepository& notes() { return mistake_.keeps_notes_in_connection ? *own_notes_ : *inner_; }

  const Mistake& mistake_;
  std::unique_ptr<IEventRepository> own_notes_{vector_store(std::make_shared<ManualClock>()).connect()};
};

std::string report_on(const Mistake& mistake) {
  const testing::Violations violations = testing::check_store([&](const std::shared_ptr<const IClock>& clock) {
    return Store(
        [&, sound = vector_store(clock)] { return std::make_unique<MistakenStore>(sound.connect(), mistake); });
  });
  return violations.empty() ? "" : violations.front();
}

void ignore_limits(ClaimRequest& request) {
  for (RouteRule& route : request.routes) route = {route.pattern};
}

const std::map<std::string, Mistake> kMistakes{
    {"drops the routing key", {.in_event = [](NewEvent& event) { event.routing_key.reset(); }}},
    {"ignores the case of numbers", {.in_event = [](NewEvent& event) { event.event_no[0] &= ~' '; }}},
    {"ignores given ids", {.in_event = [](NewEvent& event) { event.id.reset(); }}},
    {"ignores due times", {.in_event = [](NewEvent& event) { event.next_retry_time.reset(); }}},
    {"takes a conflict for a duplicate",
     {.in_append_result =
          [](AppendResult& result) {
            if (result.status == AppendStatus::conflict) result.status = AppendStatus::duplicate;
          }}},
    {"ignores order", {.in_claim = [](ClaimRequest& request) { request.ordering = Ordering::none; }}},
    {"passes dead events", {.in_claim = [](ClaimRequest& request) { request.dead_head = DeadHead::skip; }}},
    {"waits behind scheduled events", {.waits_behind_scheduled = true}},
    {"ignores routes", {.in_claim = [](ClaimRequest& request) { request.routes.clear(); }}},
    {"ignores the limits of routes", {.in_claim = ignore_limits}},
    {"claims no payload", {.in_claimed_event = [](Event& event) { event.event_payload = "{}"; }}},
    {"ignores cancel_if_dead", {.in_settlement = [](Settlement& one, auto) { one.cancel_if_dead = false; }}},
    {"ignores the charge", {.in_settlement = [](Settlement& one, auto) { one.charge.reset(); }}},
    {"forgets the time of a release",
     {.in_settlement =
          [](Settlement& one, auto) {
            if (one.command == Command::release) one.next_retry_time.reset();
          }}},
    {"settles only the first", {.in_settlement = [](Settlement& one, auto place) { one.token.id *= place == 0; }}},
    {"omits the attempts of a lease", {.in_lease = [](ExpiredLease& lease) { lease.max_retry_count = 0; }}},
    {"ignores lists of ids", {.in_change = [](EventFilter& filter, auto&) { filter.ids.reset(); }}},
    {"ignores the limit of a change", {.in_change = [](auto&, std::size_t& limit) { limit = SIZE_MAX; }}},
    {"ignores the direction of a page", {.in_page = [](Page& page) { page.newest_first = false; }}},
    {"ignores the start of a page", {.in_page = [](Page& page) { page.after_id.reset(); }}},
    {"keeps notes in the connection", {.keeps_notes_in_connection = true}},
    {"removes nothing", {.removes_nothing = true}},
};

TEST_CASE("check_store() shows each ordinary mistake in a few commands", "[public][once]") {
  for (const auto& [name, mistake] : kMistakes) {
    const std::string report = report_on(mistake);
    INFO(name << ": " << report);
    CHECK_THAT(report, Catch::Matchers::Contains("  1. "));
    CHECK_THAT(report, !Catch::Matchers::Contains("  7. "));
  }
}

TEST_CASE("check_store() names the commands, and the field that differs", "[public][once]") {
  const std::string report = report_on(kMistakes.at("forgets the time of a release"));
  CHECK_THAT(report, Catch::Matchers::Matches(
                         R"(Your store differs[^]*1\. Connection . appends:[^]*)"
                         R"(2\. Connection . claims[^]*3\. Connection . settles:\s+release [^]*)"
                         R"(next_retry_time of \w+ is empty in your store, but \S+ in the in-memory store\.)"));
}

}  // namespace
}  // namespace waybill::test
