// When a Redis primary is trusted, and how many replicas are enough, without a server and in simulated time.

#include "../../../transports/src/brokers/redis/replication.hpp"
#include "support/catch.hpp"

namespace waybill::test::redis_replication {
namespace {

using namespace brokers::redis;
using std::chrono::seconds;

FailoverObservation primary_with(std::int64_t replicas,
                                 OtherPrimaryRelation other_primary = OtherPrimaryRelation::none) {
  return {{replicas, true, "first", "0", 2}, other_primary, replicas == 0 ? std::optional{true} : std::nullopt};
}

struct Watched {
  [[nodiscard]] bool trusts(const FailoverObservation& seen, seconds time) {
    return failover_wait_reason(seen, known, std::chrono::steady_clock::time_point{std::chrono::hours{1} + time})
        .empty();
  }
  HostFailoverState known{};
};

TEST_CASE("enough_replicas() is true only if at least the required number of Redis replicas is reached") {
  CHECK_FALSE(enough_replicas(0, 1));
  CHECK_FALSE(enough_replicas(1, 2));
  CHECK(enough_replicas(0, 0));
  CHECK(enough_replicas(2, 2));
  CHECK(enough_replicas(3, 2));
}

TEST_CASE("INFO tells which Redis replicas are online, and whether there were any") {
  CHECK(parse_primary_info("sync_full:2\r\nsync_partial_ok:1\r\nconnected_slaves:2\r\nslave0:port=1,state=online\r\n"
                           "slave1:port=2,state=wait_bgsave\r\nmaster_replid:b\r\nmaster_replid2:a\r\n"
                           "second_repl_offset:7\r\nrepl_backlog_active:1\r\n") == PrimaryInfo{1, true, "b", "a", 3});
  const auto had_replicas = [](const std::string& more) {
    return *parse_primary_info("connected_slaves:0\r\n" + more).value().had_replicas;
  };
  CHECK_FALSE(had_replicas("sync_full:1\r\nrepl_backlog_active:0\r\n"));
  CHECK_FALSE(had_replicas("sync_full:0\r\nsecond_repl_offset:7\r\nrepl_backlog_active:1\r\n"));
  CHECK(had_replicas("sync_full:0\r\nsecond_repl_offset:-1\r\nrepl_backlog_active:1\r\n"));
  CHECK_FALSE(parse_primary_info("sync_full:1\r\n"));
}

TEST_CASE("a Redis primary that has lost a replica is distrusted for as long as a failover could take") {
  Watched host;
  const std::int64_t left = GENERATE(0, 1);
  CHECK(host.trusts(primary_with(2), seconds{0}));
  CHECK_FALSE(host.trusts(primary_with(left), seconds{100}));
  CHECK_FALSE(host.trusts(primary_with(left), seconds{129}));
  CHECK(host.trusts(primary_with(left), seconds{130}));
  CHECK(host.trusts(primary_with(left), seconds{131}));
  CHECK(host.trusts(primary_with(2), seconds{132}));
  CHECK_FALSE(host.trusts(primary_with(left), seconds{200}));
}

TEST_CASE("a silent Redis replica is waited for once, and not again when Redis drops it") {
  const auto info = [](int lag) {
    return parse_primary_info("connected_slaves:1\r\nslave0:state=online,offset=9,lag=" + std::to_string(lag) + "\r\n");
  };
  CHECK(info(29) == PrimaryInfo{.online_replicas = 1, .had_replicas = false});
  CHECK(info(30) == PrimaryInfo{.had_replicas = false, .silent_replicas = 1});
  const auto with_a_silent_one = [](FailoverObservation seen) {
    seen.primary.silent_replicas = 1;
    return seen;
  };
  Watched host;
  const std::int64_t left = GENERATE(0, 1);
  CHECK(host.trusts(primary_with(left + 1), seconds{0}));
  CHECK(host.trusts(with_a_silent_one(primary_with(left)), seconds{100}));
  CHECK(host.trusts(primary_with(left), seconds{110}));
  // It excuses no other sign of a failover.
  CHECK_FALSE(host.trusts(with_a_silent_one(primary_with(left, OtherPrimaryRelation::unrelated)), seconds{120}));
  CHECK(host.trusts(primary_with(left + 2), seconds{130}));
  CHECK_FALSE(host.trusts(with_a_silent_one(primary_with(left)), seconds{140}));
}

TEST_CASE("time spent waiting out one Redis failover does not count towards the next") {
  Watched host;
  FailoverObservation seen = primary_with(0);
  CHECK_FALSE(host.trusts(seen, seconds{0}));
  seen.primary.replication_id = "third";
  CHECK_FALSE(host.trusts(seen, seconds{100}));
}

TEST_CASE("a Redis without replicas is trusted at once, unless Sentinel may have promoted its replica") {
  const auto trusts = [](std::optional<bool> had_replicas, std::optional<bool> has_sentinel) {
    return Watched{}.trusts({{0, had_replicas}, OtherPrimaryRelation::none, has_sentinel}, seconds{0});
  };
  CHECK(trusts(false, true));
  CHECK(trusts(true, false));
  CHECK(trusts({}, {}));
  CHECK_FALSE(trusts(true, true));
  CHECK_FALSE(trusts(true, {}));
  CHECK_FALSE(trusts({}, true));
}

TEST_CASE("of two Redis primaries, only the one that was promoted from the other is trusted") {
  const PrimaryInfo old{.replication_id = "first", .previous_replication_id = "0"};
  const PrimaryInfo promoted{.replication_id = "second", .previous_replication_id = "first"};
  CHECK(classify_other_primary(old, promoted) == OtherPrimaryRelation::successor);
  CHECK(classify_other_primary(promoted, old) == OtherPrimaryRelation::none);
  CHECK(classify_other_primary(old, old) == OtherPrimaryRelation::none);
  CHECK(classify_other_primary(old, {.replication_id = "other", .previous_replication_id = "0"}) ==
        OtherPrimaryRelation::unrelated);
  CHECK(classify_other_primary({}, {}) == OtherPrimaryRelation::unrelated);
  Watched host;
  CHECK_FALSE(host.trusts(primary_with(1, OtherPrimaryRelation::successor), seconds{0}));
  CHECK_FALSE(host.trusts(primary_with(1, OtherPrimaryRelation::successor), seconds{1000}));
  CHECK_FALSE(host.trusts(primary_with(1, OtherPrimaryRelation::unrelated), seconds{1000}));
}

}  // namespace
}  // namespace waybill::test::redis_replication
