#pragma once
// Keeps a route from claiming events whose type the service has no handler for.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "waybill/endpoint_breakers.hpp"

namespace waybill {

/// Restricts a route's claims to the event types that a service has handlers for, and reports other types whose events
/// are left waiting. Thread-safe.
///
/// It runs no query of its own, and learns of other types only when a claim skips their events. A type is reported once
/// claims have skipped it for a second, because in a rolling deployment another relay takes its events sooner than
/// that. The report ends when claims no longer meet the type.
class TypeFilter : public std::enable_shared_from_this<TypeFilter> {
 public:
  using UnhandledTypeCallback = std::function<void(const PausedEndpoint&)>;

  TypeFilter(std::set<std::string> types, UnhandledTypeCallback on_waiting)
      : on_unhandled_type_(std::move(on_waiting)) {
    handled_types_.merge(types);
  }

  /// Returns the limits for a claim that begins now. `others` may be nullptr.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> limits_for_claim(const EndpointLimits* others, Timestamp now);
  /// Returns when a claim should check whether the skipped types are still there, even if the store has not changed.
  [[nodiscard]] std::optional<Timestamp> next_check(Timestamp now) const;
  /// Adds the types that wait, as paused endpoints.
  void describe(DestinationState& state) const;

 private:
  /// A type whose events claims have skipped, with the first and the last time that they did.
  struct SkippedType {
    Timestamp first_skipped_at;
    Timestamp last_skipped_at;
    /// The number of its events that were skipped by the last series of closely following claims.
    std::int64_t skipped_in_last_scan{0};
    std::size_t claims_since_last_skip{0};  ///< The number of claims since it was last skipped.
    bool is_reported_waiting{false};        ///< It has been reported as waiting.
  };
  using SkippedTypes = std::map<std::string, SkippedType, std::less<>>;

  void record_skip(std::string_view type, Timestamp now);
  [[nodiscard]] static PausedEndpoint as_paused_endpoint(const SkippedTypes::value_type& one);

  std::set<std::string, std::less<>> handled_types_;  ///< It never changes, so it needs no lock.
  const UnhandledTypeCallback on_unhandled_type_;
  mutable std::mutex mutex_;
  SkippedTypes skipped_types_;
};

}  // namespace waybill
