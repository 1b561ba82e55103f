#pragma once
// The search functions that the implementations of waybill/admin.hpp share.

#include "core/internal/text.hpp"
#include "core/internal/wording.hpp"
#include "features/subscriptions/subscription_deliveries.hpp"
#include "waybill/admin.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill {

/// What a search term needs to add its condition: the text that the user gave, and the search to be narrowed.
struct SearchTerm::Input {
  const std::string& text;
  IEventRepository& store;
  Search& search;
  SearchSyntax syntax;
};

namespace admin {

// Code under `if constexpr` keeps a build without subscriptions from linking them.

/// Returns the subscriptions that may have failed deliveries, unless the search is about one or about routes only.
[[nodiscard]] std::vector<std::string> failing_subscriptions(IEventRepository& store, const Search& search);
/// Works like IEventRepository::query(), also for a subscription. It ignores the search's tests.
[[nodiscard]] std::vector<Event> query_by_search_filter(SubscriptionDeliveries& access, const Search& search,
                                                        const Page& page);
/// Works like waybill::scan_search().
void scan_search(SubscriptionDeliveries& access, const Search& search, Page page, const SummaryVisitor& visit);
/// Adds the ids of a page to `ids`, and returns what find_events() returns as `next`.
std::optional<std::int64_t> find_matching_ids(SubscriptionDeliveries& access, const Search& search, const Page& page,
                                              std::vector<std::int64_t>& ids);
/// Narrows the search to the failure group with that id.
void add_failure_group_condition(const SearchTerm::Input& input);

}  // namespace admin
}  // namespace waybill
