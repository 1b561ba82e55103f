#pragma once
// The properties and capabilities that a store reports about itself, so that no code has to infer them from its URL.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "waybill/limits.hpp"

namespace waybill {

/// The fields that a table's mapping makes the same for all its events. "" means that none of them has that field.
struct FixedFields {
  std::optional<std::string> publish_channel{};
  std::optional<std::string> topic{};
  std::optional<std::string> routing_key{};
};

/// The rows in which another `max_retry_count` than kDefaultAttempts means "not set", as it did when they were written.
struct FormerDefaultAttempts {
  std::vector<std::int32_t> limits{};
  std::int64_t last_id{INT64_MAX};

  /// Returns what the row's limit means today.
  [[nodiscard]] std::int32_t limit_of(std::int64_t id, std::int32_t limit) const noexcept {
    return id <= last_id && std::find(limits.begin(), limits.end(), limit) != limits.end() ? kDefaultAttempts : limit;
  }
};

/// The answer of IEventRepository::store_traits(). The defaults are safe for any store.
struct StoreTraits {
  /// The file that holds the store; empty for a server and in memory. Relays show that they are alive by a lock on its
  /// directory, where they would otherwise write a heartbeat.
  std::string file{};
  /// The store is on flash that wears, so a relay must write nothing while it is idle.
  bool spares_flash{false};
  /// wait_for_work() misses no commit, so idle workers need not poll. See RunnerOptions::trust_wakeups.
  bool wakes_for_all_work{false};
  /// The events are in a table that Waybill did not create, which may lack some of its columns.
  bool has_existing_table{false};
  /// What append() accepts.
  Limits limits{};
  /// The events end with the process, so a source may purge those that are finished without being asked to.
  bool is_in_memory{false};
  /// A relay refuses a route whose address needs a field that no event has.
  FixedFields fixed_fields{};
  /// Tells the stores in one `file` apart. It is empty for Waybill's own table.
  std::string name_in_file{};
  /// The table's mapping supplies `max_retry_count`, so no retry policy replaces it.
  bool has_own_attempt_limit{false};
  FormerDefaultAttempts former_default_attempts{};
  /// The table may keep times without a zone, and nobody has named one, so an event's times may be off by hours.
  bool may_have_local_times{false};
};

}  // namespace waybill
