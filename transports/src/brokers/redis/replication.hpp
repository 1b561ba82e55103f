#pragma once
// Decides which replicas must have an entry before its event counts as delivered. There is no I/O and no clock here.
//
// In a planned failover, Sentinel promotes one replica and demotes the old primary some ten seconds later. Until then
// the old primary takes writes, its other replicas confirm them for a while, and all of them are discarded. So
// `replicas=all` waits for every replica, and mistrusts a primary that looks as if it had just been replaced.

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "core/internal/text.hpp"

namespace waybill::brokers::redis {

/// Sentinel demotes an old primary well within this time. One that is still a primary then has only lost a replica.
inline constexpr std::chrono::seconds kMaxFailoverDuration{30};

/// Returns the value of a line `NAME:VALUE` in an answer to INFO, or an empty text.
[[nodiscard]] inline std::string_view info_field(std::string_view info, std::string_view name) {
  while (!info.empty())
    if (std::string_view line = detail::trim(detail::cut_word(info, '\n')); detail::cut_word(line, ':') == name)
      return line;
  return {};
}

/// What a primary says about its replication. Without the right to INFO, only `online_replicas` is known.
struct PrimaryInfo {
  std::int64_t online_replicas{0};  ///< Those that are online and not `silent_replicas`. WAIT counts no other.
  /// Whether a replica was connected lately, as its replication backlog shows.
  std::optional<bool> had_replicas{};
  std::string replication_id{};           ///< Its replication id, which is new after each promotion.
  std::string previous_replication_id{};  ///< The history that it was promoted from.
  std::uint64_t replica_sync_count{0};    ///< It grows whenever a replica connects, also one that has left again.
  /// Replicas that have been silent for kMaxFailoverDuration. Redis drops them only at `repl-timeout`.
  std::int64_t silent_replicas{0};

  bool operator==(const PrimaryInfo&) const = default;
};

/// Reads a replica's line of INFO. A replica reports each second, even while it loads its data.
[[nodiscard]] inline std::chrono::seconds replica_lag(std::string_view line) {
  for (std::string_view field : detail::split_at(',', detail::trim(line)))
    if (detail::cut_word(field, '=') == "lag")
      return std::chrono::seconds{detail::parse_number<std::int64_t>(field).value_or(0)};
  return {};
}

/// Reads the sections `stats` and `replication` of INFO. Returns nullopt if the second is not there.
[[nodiscard]] inline std::optional<PrimaryInfo> parse_primary_info(std::string_view info) {
  if (info_field(info, "connected_slaves").empty()) return std::nullopt;
  const auto count = [&](std::string_view name) {
    return detail::parse_number<std::uint64_t>(info_field(info, name)).value_or(0);
  };
  PrimaryInfo primary{.replication_id = std::string{info_field(info, "master_replid")},
                      .previous_replication_id = std::string{info_field(info, "master_replid2")},
                      .replica_sync_count = count("sync_full") + count("sync_partial_ok")};
  for (const std::string_view line : detail::split_at('\n', info))
    if (line.starts_with("slave") && line.find("state=online") != std::string_view::npos)
      ++(replica_lag(line) < kMaxFailoverDuration ? primary.online_replicas : primary.silent_replicas);
  // The backlog outlasts the last replica by an hour. A promoted node has one from its time as a replica.
  const bool is_only_promoted = primary.replica_sync_count == 0 && count("second_repl_offset") > 0;
  primary.had_replicas = count("repl_backlog_active") == 1 && !is_only_promoted;
  return primary;
}

/// How another primary among the URL's hosts is related to the one in use. The later value weighs more.
enum class OtherPrimaryRelation {
  none,       ///< It is the same server, or the old primary that this one has replaced.
  unrelated,  ///< Either may be the right one, as when an old primary has been restarted.
  successor,  ///< It was promoted from the one in use.
};

[[nodiscard]] inline OtherPrimaryRelation classify_other_primary(const PrimaryInfo& own, const PrimaryInfo& other) {
  if (own.replication_id.empty() || other.replication_id.empty()) return OtherPrimaryRelation::unrelated;
  if (other.previous_replication_id == own.replication_id) return OtherPrimaryRelation::successor;
  return other.replication_id == own.replication_id || other.replication_id == own.previous_replication_id
             ? OtherPrimaryRelation::none
             : OtherPrimaryRelation::unrelated;
}

struct FailoverObservation {
  PrimaryInfo primary{};
  OtherPrimaryRelation other_primary{OtherPrimaryRelation::none};
  std::optional<bool> has_sentinel{};  ///< It is asked only of a primary without replicas, and may be refused.

  bool operator==(const FailoverObservation&) const = default;
};

/// What a process remembers of one host, from connection to connection.
struct HostFailoverState {
  std::int64_t trusted_replica_count{0};  ///< The number of its replicas when it was last trusted.
  /// The observation that last suggested a failover. The wait starts again whenever it changes.
  std::optional<FailoverObservation> suspicious_observation{};
  std::chrono::steady_clock::time_point suspicious_since{};
};

/// Returns what suggests that the primary is being replaced, or an empty text.
[[nodiscard]] inline std::string evidence_of_failover(const FailoverObservation& seen, std::int64_t replicas_before) {
  const PrimaryInfo& primary = seen.primary;
  if (seen.other_primary != OtherPrimaryRelation::none) return "another of the URL's hosts is a primary too";
  if (primary.online_replicas < replicas_before)
    return "it has only " + std::to_string(primary.online_replicas) + " of its " + std::to_string(replicas_before) +
           " replicas";
  // A primary without replicas is suspect if it had some lately or a Sentinel watches it, and neither is
  // known to be false. A backup with `redis-cli --rdb` leaves a backlog too, so that alone must not hold up a
  // server without Sentinel.
  const bool is_denied = primary.had_replicas == false || seen.has_sentinel == false;
  const bool is_affirmed = primary.had_replicas == true || seen.has_sentinel == true;
  return primary.online_replicas == 0 && is_affirmed && !is_denied ? "it has no replica left" : "";
}

/// Returns why nothing may be sent to this primary now, or an empty text if it is trusted, and updates `known`. A
/// primary whose successor was seen is never trusted. On weaker evidence of a failover, it is trusted again once the
/// observation has stayed the same for kMaxFailoverDuration.
[[nodiscard]] inline std::string failover_wait_reason(FailoverObservation seen, HostFailoverState& known,
                                                      std::chrono::steady_clock::time_point now) {
  if (seen.other_primary == OtherPrimaryRelation::successor)
    return "it is the old primary: another of the URL's hosts has been promoted";
  // If silent replicas explain all that are missing, their silence has lasted kMaxFailoverDuration already, and no
  // further wait is needed. Their count is left out of the observation, so that the wait does not start again when
  // Redis drops them.
  const std::int64_t silent_replicas = std::exchange(seen.primary.silent_replicas, 0);
  const bool has_waited = silent_replicas > 0 && seen.other_primary == OtherPrimaryRelation::none &&
                          seen.primary.online_replicas + silent_replicas >= known.trusted_replica_count;
  const std::string evidence = evidence_of_failover(seen, known.trusted_replica_count);
  if (!evidence.empty() && std::exchange(known.suspicious_observation, seen) != seen) known.suspicious_since = now;
  if (has_waited) known.suspicious_since = now - kMaxFailoverDuration;
  if (!evidence.empty() && now - known.suspicious_since < kMaxFailoverDuration)
    return evidence + ", so a failover may be under way; events wait until that ends, or for " +
           std::to_string(kMaxFailoverDuration.count()) + "s";
  if (evidence.empty()) known.suspicious_observation.reset();
  known.trusted_replica_count = seen.primary.online_replicas;
  return {};
}

/// Returns whether an answer to WAIT proves that the entries before it are safe.
[[nodiscard]] constexpr bool enough_replicas(std::int64_t confirmed, std::int64_t needed) noexcept {
  return confirmed >= needed;
}

}  // namespace waybill::brokers::redis
