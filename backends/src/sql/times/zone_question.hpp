#pragma once
// Asks the user for the time zone of times that name none. On a server that is not in UTC no guess is right: NOW() and
// most drivers write local time, while UTC_TIMESTAMP() and Django write UTC.

#include <string>

#include "sql/statements.hpp"

namespace waybill::backends {

/// Asks a server for the current offset of `zone` (empty: its own). Returns nullopt if it does not know that zone.
[[nodiscard]] std::optional<Duration> server_offset(Statements& statements, const std::string& zone = {});

/// The zone in which the server's NOW() is.
struct ServerZone {
  std::string name;  ///< The store's option `time_zone` takes it.
  Duration offset{};
  bool is_utc{false};              ///< It is UTC all year.
  bool has_seasons{false};         ///< It has daylight saving time.
  bool is_seasonal_offset{false};  ///< The name is today's offset of a zone with daylight saving time.
};
[[nodiscard]] ServerZone zone_of_server(Statements& statements);

/// Says that the user has to name a zone, with the command for each answer.
class ZoneNeeded : public ConfigError {
 public:
  /// `command` takes the URL. The command-line tool puts the user's own URL in the place of the default's.
  ZoneNeeded(const ServerZone& server, const std::string& table, const std::string& command = "waybill init --store");
};

// In the next two, `scope` is that of note_name_for(). Notes that can't be read count as missing.

/// Returns whether the store's rules name the table's zone, or a relay has run on it. Its times then have a meaning.
[[nodiscard]] bool is_zone_settled(Statements& statements, const std::string& scope);
/// Returns whether the table got its first rules without an `init` for it, which would have asked for the zone. Such
/// rules have no date, since they come from a script.
[[nodiscard]] bool is_set_up_without_init(Statements& statements, const std::string& scope);

}  // namespace waybill::backends
