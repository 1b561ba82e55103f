#pragma once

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

/// Keeps a route's claims to some event types, and finds out which other types wait. Thread-safe.
///
/// It knows only what claims ask about. A type waits once each claim has passed over it for a second, since in a
/// rolling deployment another relay takes its events sooner. It waits no longer when claims have ceased to meet it.
class TypeFilter : public std::enable_shared_from_this<TypeFilter> {
 public:
  using OnWaiting = std::function<void(const PausedEndpoint&)>;

  TypeFilter(std::set<std::string> types, OnWaiting on_waiting) : on_waiting_(std::move(on_waiting)) {
    types_.merge(types);
  }

  /// Returns the limits for a claim that begins now. `others` may be nullptr.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> for_claim(const EndpointLimits* others, Timestamp now);
  /// Returns when a claim should look whether those types are still there, even if the store has no news.
  [[nodiscard]] std::optional<Timestamp> next_look(Timestamp now) const;
  /// Adds the types that wait, as paused endpoints.
  void describe(DestinationState& state) const;

 private:
  struct Passed {
    Timestamp first;
    Timestamp last;
    std::int64_t in_last_walk{
        0};  ///< So many of its events were passed over by claims that followed each other closely.
    std::size_t claims_since{0};
    bool waits{false};
  };
  using PassedTypes = std::map<std::string, Passed, std::less<>>;

  void pass_over(std::string_view type, Timestamp now);
  [[nodiscard]] static PausedEndpoint shown(const PassedTypes::value_type& one);

  std::set<std::string, std::less<>> types_;  ///< It never changes, so it needs no lock.
  const OnWaiting on_waiting_;
  mutable std::mutex mutex_;
  PassedTypes passed_;
};

}  // namespace waybill
