#pragma once
// Asks the Redis servers of a URL for their roles and replicas, in order to find the primary and to notice a
// failover. replication.hpp judges the answers. All functions throw TransportError.

#include "brokers/redis/redis_connection.hpp"
#include "brokers/redis/replication.hpp"

namespace waybill::brokers::redis {

/// Returns the number in the option `replicas`, or nullopt for `all`. Throws ConfigError for any other text.
[[nodiscard]] std::optional<std::int64_t> configured_replica_count(const Settings& settings);

/// Throws unless the server takes writes. One that lacks HELLO, as a proxy may, is judged by its answers to XADD.
void require_primary(Connection& connection, const Host& host);

/// Returns the text of an answer to INFO, which is empty if the user may not ask.
[[nodiscard]] std::string_view info_reply_text(const redisReply& reply);
/// Returns nullopt if the server does not tell.
[[nodiscard]] std::optional<PrimaryInfo> query_replication_info(Connection& connection);
/// Counts the replicas of a server that refuses INFO. Returns nullopt if it refuses WAIT too.
[[nodiscard]] std::optional<PrimaryInfo> count_replicas_with_wait(Connection& connection);

/// Returns whether another of the URL's hosts is a primary too. It asks them within Settings::connect_timeout.
[[nodiscard]] bool has_other_primary(const Settings& settings, const Host& host);

/// Returns how many replicas must confirm an entry under `replicas=all`, and throws while a failover may be under way.
/// `primary` is what `host` has just said. It asks the URL's other hosts, within Settings::connect_timeout.
[[nodiscard]] std::int64_t required_replicas_for_all(const Settings& settings, const Host& host,
                                                     const std::optional<PrimaryInfo>& primary);

}  // namespace waybill::brokers::redis
