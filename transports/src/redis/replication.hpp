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

#include "waybill/detail/text.hpp"

namespace waybill::brokers::redis {

/// Sentinel demotes an old primary well within this time. One that is still a primary then has only lost a replica.
inline constexpr std::chrono::seconds kLongestFailover{30};

/// Returns the value of a line `NAME:VALUE` in an answer to INFO, or an empty text.
[[nodiscard]] inline std::string_view info_field(std::string_view info, std::string_view name) {
  while (!info.empty())
    if (std::string_view line = detail::trim(detail::cut_word(info, '\n')); detail::cut_word(line, ':') == name)
      return line;
  return {};
}

/// What a primary says about its replication. Without the right to INFO, only `replicas` is known.
struct Primary {
  std::int64_t replicas{0};  ///< Those that are online and not `silent`. WAIT counts no other.
  std::optional<bool> had_replicas{};
  std::string history{};   ///< Its replication id, which is new after each promotion.
  std::string parent{};    ///< The history that it was promoted from.
  std::uint64_t syncs{0};  ///< It grows whenever a replica connects, also one that has left again.
  std::int64_t silent{0};  ///< Replicas that are silent for kLongestFailover. Redis drops them only at `repl-timeout`.

  bool operator==(const Primary&) const = default;
};

/// Reads a replica's line of INFO. A replica reports each second, even while it loads its data.
[[nodiscard]] inline std::chrono::seconds silence_of_replica(std::string_view line) {
  for (std::string_view field : detail::split_at(',', detail::trim(line)))
    if (detail::cut_word(field, '=') == "lag")
      return std::chrono::seconds{detail::parse_number<std::int64_t>(field).value_or(0)};
  return {};
}

/// Reads the sections `stats` and `replication` of INFO. Returns nullopt if the second is not there.
[[nodiscard]] inline std::optional<Primary> read_primary(std::string_view info) {
  if (info_field(info, "connected_slaves").empty()) return std::nullopt;
  const auto count = [&](std::string_view name) {
    return detail::parse_number<std::uint64_t>(info_field(info, name)).value_or(0);
  };
  Primary primary{.history = std::string{info_field(info, "master_replid")},
                  .parent = std::string{info_field(info, "master_replid2")},
                  .syncs = count("sync_full") + count("sync_partial_ok")};
  for (const std::string_view line : detail::split_at('\n', info))
    if (line.starts_with("slave") && line.find("state=online") != std::string_view::npos)
      ++(silence_of_replica(line) < kLongestFailover ? primary.replicas : primary.silent);
  // The backlog outlasts the last replica by an hour. A promoted node has one from its time as a replica.
  const bool is_only_promoted = primary.syncs == 0 && count("second_repl_offset") > 0;
  primary.had_replicas = count("repl_backlog_active") == 1 && !is_only_promoted;
  return primary;
}

/// How another primary among the URL's hosts is related to the one in use. The later value weighs more.
enum class OtherPrimary {
  none,       ///< It is the same server, or the old primary that this one has replaced.
  unrelated,  ///< Either may be the right one, as when an old primary has been restarted.
  successor,  ///< It was promoted from the one in use.
};

[[nodiscard]] inline OtherPrimary classify_other_primary(const Primary& own, const Primary& other) {
  if (own.history.empty() || other.history.empty()) return OtherPrimary::unrelated;
  if (other.parent == own.history) return OtherPrimary::successor;
  return other.history == own.history || other.history == own.parent ? OtherPrimary::none : OtherPrimary::unrelated;
}

struct Observation {
  Primary primary{};
  OtherPrimary rival{OtherPrimary::none};
  std::optional<bool> has_sentinel{};  ///< It is asked only of a primary without replicas, and may be refused.

  bool operator==(const Observation&) const = default;
};

/// What a process remembers of one host, from connection to connection.
struct HostHistory {
  std::int64_t replicas{0};  ///< The number of its replicas when it was last trusted.
  /// The observation that last suggested a failover. The wait starts again whenever it changes.
  std::optional<Observation> suspicious{};
  std::chrono::steady_clock::time_point suspicious_since{};
};

/// Returns what suggests that the primary is being replaced, or an empty text.
[[nodiscard]] inline std::string evidence_of_failover(const Observation& seen, std::int64_t replicas_before) {
  const Primary& primary = seen.primary;
  if (seen.rival != OtherPrimary::none) return "another of the URL's hosts is a primary too";
  if (primary.replicas < replicas_before)
    return "it has only " + std::to_string(primary.replicas) + " of its " + std::to_string(replicas_before) +
           " replicas";
  // A backup with `redis-cli --rdb` leaves a backlog too, so that alone must not hold up a server without Sentinel.
  const bool is_denied = primary.had_replicas == false || seen.has_sentinel == false;
  const bool is_affirmed = primary.had_replicas == true || seen.has_sentinel == true;
  return primary.replicas == 0 && is_affirmed && !is_denied ? "it has no replica left" : "";
}

/// Returns why nothing may be sent to this primary now. If the text is empty, all its replicas confirm an entry.
[[nodiscard]] inline std::string reason_to_wait(Observation seen, HostHistory& known,
                                                std::chrono::steady_clock::time_point now) {
  if (seen.rival == OtherPrimary::successor)
    return "it is the old primary: another of the URL's hosts has been promoted";
  // Events have waited for a silent replica already, and it is no news when Redis drops it.
  const std::int64_t silent = std::exchange(seen.primary.silent, 0);
  const bool has_waited =
      silent > 0 && seen.rival == OtherPrimary::none && seen.primary.replicas + silent >= known.replicas;
  const std::string evidence = evidence_of_failover(seen, known.replicas);
  if (!evidence.empty() && std::exchange(known.suspicious, seen) != seen) known.suspicious_since = now;
  if (has_waited) known.suspicious_since = now - kLongestFailover;
  if (!evidence.empty() && now - known.suspicious_since < kLongestFailover)
    return evidence + ", so a failover may be under way; events wait until that ends, or for " +
           std::to_string(kLongestFailover.count()) + "s";
  if (evidence.empty()) known.suspicious.reset();
  known.replicas = seen.primary.replicas;
  return {};
}

/// Returns whether an answer to WAIT proves that the entries before it are safe.
[[nodiscard]] constexpr bool enough_replicas(std::int64_t confirmed, std::int64_t needed) noexcept {
  return confirmed >= needed;
}

}  // namespace waybill::brokers::redis
