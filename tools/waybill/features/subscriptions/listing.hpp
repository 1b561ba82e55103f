#pragma once
// Chooses a page of subscriptions for the command and the API.

#include <optional>
#include <string>
#include <vector>

#include "waybill/subscription.hpp"

namespace waybill::cli {

struct SubscriptionQuery {
  /// A subscription must have this text in its name, its shown URL or its filter, in upper or lower case.
  std::string search{};
  std::size_t offset{0};
  std::size_t limit{0};  ///< 0 means all.
};

/// Leaves the page in `all`: those that are down first, then those that fail, have dead deliveries, are paused or
/// retry, and within each kind in the order that they had. Returns how many match the search.
std::size_t filter_sort_and_paginate(std::vector<SubscriptionStats>& all, const SubscriptionQuery& listing);

}  // namespace waybill::cli
