// Asks the Redis servers of a URL about their roles and replicas, so that replication.hpp can tell whether a failover
// is under way.

#include "brokers/redis/redis_primary.hpp"

#include <algorithm>
#include <map>
#include <mutex>
#include <thread>

#include "core/internal/error_marks.hpp"

namespace waybill::brokers::redis {
namespace {

constexpr std::int64_t kMaxReplicaCount = 1000;

/// What is known of each host. It is global so that it outlives connections, which a failover ends, and transports,
/// which a change of the routing rules replaces.
struct FailoverStatesByHost {
  std::mutex mutex;
  std::map<std::string, HostFailoverState> by_host;
};

FailoverStatesByHost& failover_states() {
  static auto& all = *new FailoverStatesByHost;
  return all;
}

/// Returns whether a Sentinel watches the host, or nullopt if the host does not tell. Each Sentinel subscribes to the
/// channel `__sentinel__:hello` on the servers that it watches.
std::optional<bool> is_watched_by_sentinel(const Settings& settings, const Host& host) try {
  const auto connection = std::make_unique<Connection>(settings, host);
  const auto ask = [&]() -> std::optional<bool> {
    const Reply reply = connection->call({"PUBSUB", "NUMSUB", "__sentinel__:hello"});
    return reply->elements == 2 ? std::optional{reply->element[1]->integer > 0} : std::nullopt;
  };
  if (const std::optional<bool> first = ask(); first != false) return first;
  // At the end of a failover, Sentinel closes its connections and opens new ones at its next tick.
  std::this_thread::sleep_for(std::min<Duration>(std::chrono::milliseconds{500}, settings.connect_timeout / 2));
  return ask();
} catch (const TransportError&) {
  return std::nullopt;
}

struct OtherHostsSummary {
  OtherPrimaryRelation other_primary{OtherPrimaryRelation::none};
  std::int64_t replica_count{0};
};

OtherHostsSummary ask_other_hosts(Settings settings, const Host& own, const PrimaryInfo& primary) {
  settings.connect_timeout /= std::ssize(settings.hosts);
  OtherHostsSummary others;
  for (const Host& host : settings.hosts) try {
      if (host.text() == own.text()) continue;
      const auto connection = std::make_unique<Connection>(settings, host);
      const Reply hello = connection->call({"HELLO", "2"});
      if (value_of(*hello, "role") == "replica") ++others.replica_count;
      // The shards of a cluster are all primaries, and its planned failover loses nothing.
      if (value_of(*hello, "role") == "master" && value_of(*hello, "mode") != "cluster")
        others.other_primary =
            std::max(others.other_primary,
                     classify_other_primary(primary, query_replication_info(*connection).value_or(PrimaryInfo{})));
    } catch (const TransportError&) {
      continue;  // A host that is down must not stop the others.
    }
  return others;
}

}  // namespace

std::optional<std::int64_t> configured_replica_count(const Settings& settings) {
  const std::string& text = settings.options.text("replicas");
  if (text == "all") return std::nullopt;
  const std::int64_t count = detail::parse_number<std::int64_t>(text).value_or(-1);
  if (count < 0 || count > kMaxReplicaCount)
    throw ConfigError("redis: replicas takes all, or a number from 0 to " + std::to_string(kMaxReplicaCount));
  return count;
}

// HELLO needs no permission.
void require_primary(Connection& connection, const Host& host) {
  const Reply hello = connection.call({"HELLO", "2"});
  const std::string error = error_of(*hello);
  if (error.starts_with("NOAUTH")) throw TransportError("NOAUTH the server needs a password; set password_file");
  if (error.starts_with("DENIED") || error.starts_with("ERR max number")) throw TransportError(error);
  if (value_of(*hello, "mode") == "sentinel")
    throw TransportError(std::string{"it is a Sentinel, "} + error_marks::kNotThePrimary);
  if (value_of(*hello, "role") != "replica") return;
  // Forget this host. An expired suspicion of a failover would otherwise let it be trusted at once in a later one.
  const std::lock_guard lock(failover_states().mutex);
  failover_states().by_host.erase(host.text());
  throw TransportError(std::string{"it is a replica, "} + error_marks::kNotThePrimary);
}

std::string_view info_reply_text(const redisReply& reply) {
  return reply.type == REDIS_REPLY_STRING ? std::string_view{reply.str, reply.len} : std::string_view{};
}

// Before version 7, INFO takes only one section.
std::optional<PrimaryInfo> query_replication_info(Connection& connection) {
  std::string info{info_reply_text(*connection.call({"INFO", "stats"}))};
  return parse_primary_info(info.append(info_reply_text(*connection.call({"INFO", "replication"}))));
}

// Counts the replicas of a server that refuses INFO. A WAIT for more replicas than there are times out, and returns how
// many have answered.
std::optional<PrimaryInfo> count_replicas_with_wait(Connection& connection) {
  const Reply reply = connection.call({"WAIT", std::to_string(kMaxReplicaCount), "200"});
  return reply->type == REDIS_REPLY_INTEGER ? std::optional{PrimaryInfo{reply->integer}} : std::nullopt;
}

bool has_other_primary(const Settings& settings, const Host& host) {
  return ask_other_hosts(settings, host, {}).other_primary != OtherPrimaryRelation::none;
}

// Returns how many replicas must confirm an entry under `replicas=all`, and throws while a failover may be under way.
// `primary` is what `host` has just said, if it tells. The other hosts are asked after that, so a replica that it has
// lost to a promotion shows as a primary.
std::int64_t required_replicas_for_all(const Settings& settings, const Host& host,
                                       const std::optional<PrimaryInfo>& primary) {
  const OtherHostsSummary others = ask_other_hosts(settings, host, primary.value_or(PrimaryInfo{}));
  FailoverObservation seen{primary.value_or(PrimaryInfo{others.replica_count}), others.other_primary};
  if (seen.primary.online_replicas == 0 && seen.primary.had_replicas != false)
    seen.has_sentinel = is_watched_by_sentinel(settings, host);
  const std::lock_guard lock(failover_states().mutex);
  const std::string reason =
      failover_wait_reason(seen, failover_states().by_host[host.text()], std::chrono::steady_clock::now());
  if (!reason.empty()) throw TransportError(reason);
  return seen.primary.online_replicas;
}

}  // namespace waybill::brokers::redis
