// Claims of some partitions, the leases on them, and where ordered claims begin after a restart.

#include <algorithm>
#include <bit>
#include <set>

#include "contract/contract_fixture.hpp"
#include "core/internal/partition_lease.hpp"
#include "support/property.hpp"

namespace waybill::test {
namespace {

constexpr Partitions kEvenPartitions{0x5555'5555'5555'5555};

/// Claims and succeeds until nothing comes.
std::vector<Event> take_all(IEventRepository& store, const ClaimRequest& request) {
  std::vector<Event> all;
  for (ClaimResult claimed = store.claim(request); claimed.more || !claimed.events.empty();) {
    std::vector<Settlement> outcomes;
    for (const Event& event : claimed.events)
      outcomes.push_back(settlement_of(all.emplace_back(event), Command::succeed));
    claimed = store.exchange(outcomes, request).claimed;
  }
  return all;
}

TEST_CASE_METHOD(Contract,
                 "a claim takes only events of its partitions, even if other partitions have a backlog far in front",
                 "[large]") {
  ClaimRequest request = GENERATE(claim_request(50), ordered_request(50));
  CHECK(Partitions::hash_of("123456789") == 0xCBF43926);  // the check value of CRC-32
  const std::string foreign = kEvenPartitions.has("a") ? "b" : "a";
  REQUIRE_FALSE(kEvenPartitions.has(foreign));
  std::vector<NewEvent> events = make_events("lagging", 1500);
  for (NewEvent& event : events) event.aggregate_id = foreign;
  for (int at = 0; at < 400; ++at) {
    events.push_back(make_event("e" + std::to_string(at), "größe-" + std::to_string(at % 100)));
    if (at >= 390) events.back().next_retry_time = now();
  }
  (void)store->append(events);
  const auto own = static_cast<std::size_t>(std::count_if(
      events.begin(), events.end(), [](const NewEvent& one) { return kEvenPartitions.has(one.aggregate_id); }));
  request.partitions = kEvenPartitions;
  const std::vector<Event> taken = take_all(*store, request);
  CHECK(own > 100);
  CHECK(taken.size() == own);
  CHECK(
      std::all_of(taken.begin(), taken.end(), [](const Event& one) { return kEvenPartitions.has(one.aggregate_id); }));
  request.partitions.bits = ~kEvenPartitions.bits;
  CHECK(take_all(*store, request).size() == events.size() - own);
}

TEST_CASE_METHOD(Contract, "relays share the partitions evenly, and take over those of one that is gone") {
  std::array<PartitionLease, 3> leases{{{"g", "a", 20s}, {"g", "b", 20s}, {"g", "c", 20s}}};
  const auto shares_after_renewals = [&](std::size_t living) {
    std::vector<int> shares(living);
    for (int round = 0; round < 2; ++round)
      for (std::size_t at = 0; at < living; ++at) {
        (void)leases[at].renew(*store);
        shares[at] = std::popcount(leases[at].held().bits);
      }
    return shares;
  };
  CHECK(shares_after_renewals(1) == std::vector{64});
  CHECK_FALSE(leases[1].renew(*store));
  CHECK_FALSE(leases[2].renew(*store));
  CHECK(shares_after_renewals(3) == std::vector{22, 21, 21});
  CHECK(PartitionLease("other routes", "d", 20s).renew(*store));
  clock().advance(19s);
  CHECK(shares_after_renewals(2) == std::vector{22, 21});
  clock().advance(1s);
  CHECK(shares_after_renewals(2) == std::vector{32, 32});
  leases[1].resign(*store);
  CHECK(shares_after_renewals(1) == std::vector{64});
}

TEST_CASE_METHOD(Contract, "a partition lease still expires on time after the clock is set back") {
  PartitionLease gone("g", "a", 20s);
  REQUIRE(gone.renew(*store));
  clock().advance(-1h);
  PartitionLease next("g", "b", 20s);
  CHECK_FALSE(next.renew(*store));
  clock().advance(20s);
  CHECK(next.renew(*store));
  CHECK(next.held().all());
}

TEST_CASE("no partition has two holders, whenever relays renew, stall and leave", "[once]") {
  check_property("disjoint", [](const std::vector<std::tuple<std::uint8_t, std::uint8_t, bool>>& moves) {
    const auto database = reference_kind().make({});
    const auto store = database->open();
    std::array<PartitionLease, 4> leases{{{"g", "a", 20s}, {"g", "b", 20s}, {"g", "c", 20s}, {"g", "d", 20s}}};
    std::array<Timestamp, 4> good_until{};
    for (const auto& [who, tenths, leaves] : moves) {
      database->clock().advance(tenths * 100ms / 4);
      const std::size_t at = who % leases.size();
      if (leaves && who < 32)
        leases[at].resign(*store);
      else
        (void)leases[at].renew(*store);
      good_until[at] = store->now() + 10s;
      std::uint64_t held = 0;
      for (std::size_t one = 0; one < leases.size(); ++one) {
        if (good_until[one] < store->now()) continue;
        RC_ASSERT((held & leases[one].held().bits) == 0U);
        held |= leases[one].held().bits;
      }
    }
  });
}

TEST_CASE_METHOD(Contract,
                 "after a restart, the first ordered claim skips a long blocked aggregate, and no event is missed",
                 "[large]") {
  append(make_event("head", "blocked"));
  REQUIRE(reject(claim_one("head")) == SettleStatus::applied);
  std::vector<NewEvent> followers = make_events("follower", 3500);
  for (NewEvent& event : followers) event.aggregate_id = "blocked";
  (void)store->append(followers);
  REQUIRE(take_all(*store, ordered_request()).empty());
  append({"free"});
  reopen();
  CHECK(numbers_of(store->claim(ordered_request()).events) == Numbers{"free"});
  EventFilter head;
  head.event_no = "head";
  REQUIRE(store->cancel(head, "given up", 1) == 1);
  reopen();
  const std::vector<Event> taken = take_all(*store, ordered_request(500));
  CHECK(taken.size() == followers.size());
  CHECK(std::is_sorted(taken.begin(), taken.end(), [](const Event& a, const Event& b) { return a.id < b.id; }));
}

}  // namespace
}  // namespace waybill::test
