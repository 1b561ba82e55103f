// Searches, sorts and pages the list of subscriptions, with those in trouble first.

#include "features/subscriptions/listing.hpp"

#include <algorithm>
#include <array>

#include "core/internal/text.hpp"
#include "features/subscriptions/fields.hpp"

namespace waybill::cli {
namespace {

/// The lower the rank, the sooner the subscription needs attention.
std::ptrdiff_t urgency_rank(const SubscriptionStats& one) {
  const bool is_paused = one.subscription.paused.has_value();
  const std::array troubles{!is_paused && (one.down_since || one.outage || one.endpoints_paused > 0),
                            !is_paused && (one.failing_since || one.is_stalled), one.dead > 0, is_paused,
                            one.retrying > 0};
  return std::find(troubles.begin(), troubles.end(), true) - troubles.begin();
}

// Only what is shown is searched, since matches would tell a secret letter by letter.
bool matches_search(const Subscription& one, const std::string& folded) {
  const auto has_it = [&](const std::string& text) { return detail::folded(text).find(folded) != std::string::npos; };
  const SubscriptionFilter& wants = one.wants;
  for (const auto* globs : {&wants.channels, &wants.topics, &wants.event_types, &wants.aggregate_types})
    if (std::any_of(globs->begin(), globs->end(), has_it)) return true;
  const auto is_in_member = [&](const MemberMatch& member) { return has_it(member.to_string()); };
  return has_it(one.name) || std::any_of(wants.members.begin(), wants.members.end(), is_in_member) ||
         has_it(redacted_destination(one));
}

}  // namespace

std::size_t filter_sort_and_paginate(std::vector<SubscriptionStats>& all, const SubscriptionQuery& listing) {
  const std::string folded = detail::folded(listing.search);
  std::vector<std::pair<std::ptrdiff_t, std::size_t>> found;
  for (std::size_t at = 0; at < all.size(); ++at)
    if (folded.empty() || matches_search(all[at].subscription, folded)) found.emplace_back(urgency_rank(all[at]), at);
  std::sort(found.begin(), found.end());
  std::vector<SubscriptionStats> page;
  for (std::size_t at = listing.offset; at < found.size() && (listing.limit == 0 || page.size() < listing.limit); ++at)
    page.push_back(std::move(all[found[at].second]));
  all = std::move(page);
  return found.size();
}

}  // namespace waybill::cli
