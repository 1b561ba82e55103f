// Checks a Redis server's eviction, persistence and replicas for ways to lose a confirmed entry, for `setup` and
// `doctor`.

#include "brokers/durability.hpp"
#include "brokers/redis/redis_primary.hpp"

namespace waybill::brokers {
namespace redis {
namespace {

struct PrimaryConnection {
  PrimaryConnection(const Settings& settings, const Host& host) : connection(settings, host) {
    require_primary(connection, host);
  }
  Connection connection;
};

void examine_persistence(Connection& connection, std::string_view info, DurabilityReport& report) {
  if (const std::string policy{info_field(info, "maxmemory_policy")}; policy.starts_with("allkeys"))
    report.warn("maxmemory-policy is " + policy + ", so it deletes whole streams when it reaches maxmemory",
                "set maxmemory-policy noeviction");
  if (info_field(info, "aof_enabled") == "0")
    return report.warn("appendonly is no, so a crash loses all entries since the last snapshot", "set appendonly yes");
  const std::string sync{value_of(*connection.call({"CONFIG", "GET", "appendfsync"}), "appendfsync")};
  if (sync == "no")
    report.warn("appendfsync is no, so a power cut loses what the system has not yet written",
                "set appendfsync always, or everysec");
  else if (sync == "everysec")
    report.note("appendfsync is everysec, so a power cut loses about a second of entries");
  else if (sync != "always")
    report.note("it does not tell its appendfsync, which says what a power cut loses");
}

void examine_replicas(const Settings& settings, Connection& connection, std::int64_t replicas,
                      DurabilityReport& report) {
  if (replicas == 0) return;
  const std::string has = "it has " + std::to_string(replicas) + (replicas == 1 ? " replica" : " replicas");
  const std::optional<std::int64_t> fixed = configured_replica_count(settings);
  if (fixed && !enough_replicas(*fixed, replicas))
    report.warn(has + " and events wait for " + std::to_string(*fixed) + ", so a failover can lose them",
                "write replicas=all into the URL");
  else if (connection.call({"WAIT", "0", "1"})->type != REDIS_REPLY_INTEGER)
    report.warn(has + ", but refuses WAIT, so no event can be confirmed", "give the user +wait");
  else if (!fixed && replicas > 1 && std::ssize(settings.hosts) <= replicas)
    report.warn(has + ", and a relay that starts during a failover can't tell that one has been promoted",
                "name all nodes in the URL, or write replicas=" + std::to_string(replicas));
}

}  // namespace
}  // namespace redis

void check_redis_durability(const Settings& settings, DurabilityReport& report) {
  const auto primary = connect_to_any_host<redis::PrimaryConnection, redis::PrimaryConnection>(settings);
  const std::string info{redis::info_reply_text(*primary->connection.call({"INFO"}))};
  if (info.empty())
    return report.warn("it refuses INFO, so its eviction policy, its persistence and its replicas are not known",
                       "give the user +info");
  redis::examine_persistence(primary->connection, info, report);
  redis::examine_replicas(settings, primary->connection,
                          redis::parse_primary_info(info).value_or(redis::PrimaryInfo{}).online_replicas, report);
}

}  // namespace waybill::brokers
