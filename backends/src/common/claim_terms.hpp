#pragma once
// What a claim asks for, beside how much.

#include <algorithm>
#include <cstdint>
#include <utility>

#include "waybill/endpoint.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

/// A claim's cursors hold as long as its terms stay the same.
class ClaimTerms {
 public:
  /// True when they are not those of the claim before; they are remembered.
  [[nodiscard]] bool changed(const ClaimRequest& request) {
    // Limits of endpoints change with each probe: a cursor that started over each time would never get past a backlog.
    const auto alike = [](const RouteRule& a, const RouteRule& b) {
      return a.pattern == b.pattern && a.take == b.take && !a.endpoints == !b.endpoints;
    };
    if (std::equal(routes_.begin(), routes_.end(), request.routes.begin(), request.routes.end(), alike) &&
        request.ordering == ordering_ && request.dead_head == dead_head_ && request.partitions == partitions_)
      return false;
    routes_ = request.routes;
    ordering_ = request.ordering;
    dead_head_ = request.dead_head;
    partitions_ = request.partitions;
    return true;
  }
  /// True when the rows that were passed over must be looked at again now: since the last call an endpoint has
  /// recovered, or a full scan was asked for.
  [[nodiscard]] bool widened(const ClaimRequest& request) noexcept {
    std::uint64_t recoveries = 0;
    for (const RouteRule& rule : request.routes)
      if (rule.endpoints) recoveries += rule.endpoints->recoveries;
    const bool scans_all = std::exchange(full_scan_, request.full_scan) != request.full_scan;
    return std::exchange(recoveries_, recoveries) != recoveries || scans_all;
  }
  /// True when more endpoints may be tried than at the last call. The event for a probe may have been passed over.
  [[nodiscard]] bool allows_new_probe(const ClaimRequest& request) noexcept {
    std::size_t open = 0;
    for (const RouteRule& rule : request.routes) {
      if (!rule.endpoints) continue;
      for (const auto& [endpoint, most] : rule.endpoints->most) open += most != 0 ? 1 : 0;
    }
    return std::exchange(open_endpoints_, open) < open;
  }
  [[nodiscard]] Ordering ordering() const noexcept { return ordering_; }

 private:
  RouteFilter routes_;
  std::uint64_t recoveries_{0};
  std::uint64_t full_scan_{0};
  std::size_t open_endpoints_{0};
  Ordering ordering_{Ordering::none};
  DeadHead dead_head_{DeadHead::block};
  Partitions partitions_;
};

}  // namespace waybill::backends
