// Turns the conditions of a search, as given in flags or HTTP parameters, into a Search. Exact conditions go into the
// store's filter. Patterns become tests that run on each event's summary, so they work alike in all stores.

#include "features/admin/search.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/ascii.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/sorting.hpp"
#include "core/internal/subscription_commands.hpp"
#include "core/internal/text.hpp"
#include "engine/relay/age_limit.hpp"
#include "engine/store/queries.hpp"
#include "features/subscriptions/inspection.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/health.hpp"
#include "waybill/json.hpp"
#include "waybill/url.hpp"

namespace waybill::admin {
namespace {

using Input = SearchTerm::Input;

// These bounds end a page, so that each request is short.
constexpr std::size_t kMaxEventsSearched = 1'000'000;
constexpr std::size_t kMaxPayloadBytesSearched = std::size_t{64} << 20U;
constexpr std::size_t kMaxPatternBytes = 4000;  // No failure reason has more bytes.

/// Matches a text against any of several globs, ignoring the case of ASCII letters.
class GlobMatcher {
 public:
  /// Commas separate the patterns of a name, and one without a wildcard is a prefix. With `anywhere`, the whole text is
  /// one pattern that may match any part.
  GlobMatcher(std::string_view text, bool anywhere) {
    constexpr std::string_view kEllipsis = "…";  // `list` ends a truncated text with it.
    if (text.size() > kMaxPatternBytes) throw ConfigError("the pattern is longer than any text of an event");
    for (const std::string_view part : anywhere ? std::vector{text} : detail::split_at(',', text)) {
      std::string& glob = globs_.emplace_back(detail::folded(part));
      // Otherwise `a,$UNSET` would cancel every event.
      if (glob.empty()) throw ConfigError("a pattern is empty; * stands for any text");
      if (glob.ends_with(kEllipsis)) glob.replace(glob.size() - kEllipsis.size(), kEllipsis.size(), 1, '*');
      if (anywhere) glob.insert(0, 1, '*');
      if (anywhere || glob.find_first_of("*?") == std::string::npos) glob += '*';
    }
  }

  bool operator()(std::string_view text) {
    lower_case_buffer_.assign(text);
    for (char& c : lower_case_buffer_) c = to_lower(c);
    return std::any_of(globs_.begin(), globs_.end(),
                       [&](const std::string& glob) { return glob_match(glob, lower_case_buffer_); });
  }

  bool operator()(std::string_view first, char between, std::string_view second) {
    return (*this)(joined_text_buffer_.assign(first).append(1, between).append(second));
  }

 private:
  std::vector<std::string> globs_;
  std::string lower_case_buffer_;  // Both buffers are kept from event to event, to save allocations.
  std::string joined_text_buffer_;
};

template <auto kField>
void add_exact_condition(const Input& in) {
  in.search.filter.*kField = in.text;
}

template <auto kField>
void add_time_bound(const Input& in) {
  std::optional<Timestamp>& bound = in.search.filter.*kField;
  const Timestamp now = in.store.now();
  bound = in.syntax.read_time != nullptr ? in.syntax.read_time(in.text, now) : parse_time(in.text);
  if (const auto ago = parse_duration(in.text); ago && !bound) bound = now - std::min(*ago, now.time_since_epoch());
  if (!bound) throw ConfigError("'" + in.text + "' is not a time; write it like 2026-11-30T17:38:00Z or 2h");
}

void add_pattern_test(const Input& in, bool anywhere, bool (*fits)(GlobMatcher&, const EventSummary&)) {
  in.search.tests.emplace_back(
      [like = GlobMatcher(in.text, anywhere), fits](const EventSummary& event) mutable { return fits(like, event); });
}

template <auto kField, bool kAnywhere = false>
void add_field_pattern(const Input& in) {
  add_pattern_test(in, kAnywhere, [](GlobMatcher& like, const EventSummary& event) { return like(event.*kField); });
}

template <auto kLeft, char kBetween, auto kRight>
void add_field_pair_pattern(const Input& in) {
  add_pattern_test(in, false, [](GlobMatcher& like, const EventSummary& event) {
    return like(event.*kLeft, kBetween, event.*kRight);
  });
}

void add_any_field_pattern(const Input& in) {
  add_pattern_test(in, true, [](GlobMatcher& like, const EventSummary& event) {
    return like(event.event_no) || like(event.event_type) || like(event.aggregate_type, '/', event.aggregate_id) ||
           like(event.publish_channel, ':', event.topic) || like(event.trace_id) || like(event.fail_reason);
  });
}

/// Reads TYPE or TYPE/ID. Both parts may hold slashes, so it tries to split at each slash in turn, and last not at all,
/// until the store has an event of such an aggregate. If it has none, the text is split at the first slash.
void add_aggregate_condition(const Input& in) {
  constexpr int kMostTries = 8;  // Each may read the whole table.
  if (in.search.filter.aggregate_type || in.search.filter.aggregate_id)
    throw ConfigError("give the aggregate, or its type and id, but not both");
  const auto split = [&](std::size_t slash, EventFilter filter) {
    filter.aggregate_type = in.text.substr(0, slash);
    if (slash != std::string::npos) filter.aggregate_id = in.text.substr(slash + 1);
    return filter;
  };
  const std::size_t first = in.text.find('/');
  std::size_t slash = first;
  for (int tries = 1; first != std::string::npos && in.store.query(split(slash, {}), {1, true, {}, false}).empty();) {
    const bool was_last = tries++ == kMostTries || slash == std::string::npos;
    slash = was_last ? first : in.text.find('/', slash + 1);
    if (was_last) break;
  }
  in.search.filter = split(slash, in.search.filter);
}

void add_min_retries_condition(const Input& in) {
  in.search.filter.min_retry_count = detail::parse_number<std::int32_t>(in.text);
  if (in.search.filter.min_retry_count < 0) throw ConfigError("'" + in.text + "' is not a whole number from 0");
}

void add_route_condition(const Input& in) {
  const auto routes = saved_routes(in.store).value_or(std::vector<RouteState>{});
  // With no routes known, `cancel --route none` would take every event.
  if (routes.empty()) throw ConfigError("no relay has run on this store, so its routes are not known");
  const auto is_named = [&](const RouteState& route) { return route.goes_by(in.text); };
  const auto named = std::find_if(routes.begin(), routes.end(), is_named);
  if (std::count_if(routes.begin(), routes.end(), is_named) > 1)
    throw ConfigError("several routes go to '" + redact_url(in.text) + "'; name one by its pattern");
  if (named == routes.end() && in.text != "none") {
    std::vector<std::string> known{"none"};
    for (const RouteState& route : routes) known.push_back(route.pattern.to_string());
    throw ConfigError("there is no route '" + redact_url(in.text) + "'; " + name_advice(in.text, known));
  }
  // For `none`, `place` is the number of routes, which is what first_match() returns for an event without a route.
  in.search.routes_only = true;
  in.search.tests.emplace_back(
      [routes, place = static_cast<std::size_t>(named - routes.begin())](const EventSummary& event) {
        return first_match(routes, event.publish_channel, std::string{event.topic}) == place;
      });
}

void set_deliveries_included(const Input& in) {
  const std::string_view word = detail::find_choice(in.text, "include|exclude");
  if (word.empty()) throw ConfigError("must be include or exclude, not '" + in.text + "'");
  (word == "include" ? in.search.with_deliveries : in.search.routes_only) = true;
}

/// Producers differ in what they escape: Python writes ü as \u00fc, PHP writes / as \/, and a JSON column undoes both.
/// So the pattern may match the payload as it is stored, or with its escapes decoded.
void add_payload_pattern(const Input& in) {
  in.search.payload_test = [like = GlobMatcher(in.text, true)](std::string_view payload) mutable {
    if (like(payload)) return true;
    if (payload.find('\\') == std::string_view::npos || json_fault(payload)) return false;
    // Valid JSON has backslashes only in its strings, so the whole text can be decoded like one string.
    return like(json_unquote('"' + std::string{payload} + '"'));
  };
}

// Each term has its HTTP parameter, its flag, the name of its value, its help text, and the function that adds it to a
// search. Terms are applied in this order, and some rely on those before them.
constexpr auto kSearchTerms = std::to_array<SearchTerm>({
    {"status", "--status", "STATUS:{pending,in_progress,succeeded,failed,cancelled,dead,due,expired,waiting}",
     "pending, in_progress, succeeded, failed, cancelled (several: failed,pending), or one of: dead, due, expired (the "
     "lease has run out), waiting (the backlog), retrying (failed, not dead)",
     [](const Input& in) { in.search.set_statuses(in.text); }},
    {"event_no", "--event-no", "NUMBER", "the event with this number", add_exact_condition<&EventFilter::event_no>},
    {"topic", "--topic", "TOPIC", "this topic", add_exact_condition<&EventFilter::topic>},
    {"event_type", "--type", "TYPE", "this event type", add_exact_condition<&EventFilter::event_type>},
    {"publish_channel", "--channel", "CHANNEL", "this channel", add_exact_condition<&EventFilter::publish_channel>},
    {"aggregate_type", "--aggregate-type", "TYPE", "this aggregate type",
     add_exact_condition<&EventFilter::aggregate_type>},
    {"aggregate_id", "--aggregate-id", "ID", "this aggregate id", add_exact_condition<&EventFilter::aggregate_id>},
    {"aggregate", "--aggregate", "TYPE[/ID]", "this aggregate type, or this one aggregate", add_aggregate_condition},
    {"trace_id", "--trace", "ID", "this trace id", add_exact_condition<&EventFilter::trace_id>},
    {"subscription", "--subscription", "NAME",
     "this subscription's deliveries instead of the events; a delivery has its own status, failures and reason",
     [](const Input& in) { in.search.set_subscription(in.store, in.text); }},
    {"deliveries", "--deliveries", "include|exclude",
     "whether `retry`, `cancel` with numbers, and any command with --status dead select subscriptions' deliveries as "
     "well as events; by default they do, except `cancel` of what is dead or has failed on its route",
     set_deliveries_included},
    {"search", "--search", "TEXT",
     "text anywhere in the event number, type, aggregate, channel, topic, trace id or failure reason",
     add_any_field_pattern},
    {"event_no_like", "--event-no-like", "PATTERNS", "event numbers that match these patterns",
     add_field_pattern<&EventSummary::event_no>},
    {"topic_like", "--topic-like", "PATTERNS",
     "topics that match these patterns: prefixes or globs in any letter case, such as 'order.,*.paid'",
     add_field_pattern<&EventSummary::topic>},
    {"event_type_like", "--type-like", "PATTERNS", "event types that match these patterns",
     add_field_pattern<&EventSummary::event_type>},
    {"publish_channel_like", "--channel-like", "PATTERNS", "channels that match these patterns",
     add_field_pattern<&EventSummary::publish_channel>},
    {"destination_like", "--destination-like", "PATTERNS",
     "channel and topic, written as CHANNEL:TOPIC, match these patterns",
     add_field_pair_pattern<&EventSummary::publish_channel, ':', &EventSummary::topic>},
    {"aggregate_like", "--aggregate-like", "PATTERNS", "the aggregate's TYPE/ID matches these patterns",
     add_field_pair_pattern<&EventSummary::aggregate_type, '/', &EventSummary::aggregate_id>},
    {"trace_id_like", "--trace-like", "PATTERNS", "trace ids that match these patterns",
     add_field_pattern<&EventSummary::trace_id>},
    {"reason_like", "--reason-like", "TEXT", "text anywhere in the failure reason; may hold the wildcards * and ?",
     add_field_pattern<&EventSummary::fail_reason, true>},
    {"route", "--route", "ROUTE",
     "events whose first matching route has this pattern, name or URL; none: events that match no route",
     add_route_condition},
    {"group", "--group", "ID", "events of the group with this id, from the first column of `list --group-by`",
     add_failure_group_condition},
    {"created_from", "--since", "TIME",
     "created at or after: 2026-11-30, '2026-11-30 17:38' (UTC), RFC 3339, or 2h for two hours ago",
     add_time_bound<&EventFilter::created_from>},
    {"created_until", "--until", "TIME", "created before this time, written as for --since",
     add_time_bound<&EventFilter::created_until>},
    {"min_retry_count", "--min-retries", "N", "failed at least N times", add_min_retries_condition},
    {"in_payload", "--in-payload", "TEXT",
     "text anywhere in the payload, also if JSON has escaped it; reads the payloads of all events that fit the rest",
     add_payload_pattern},
});

/// Reads the payloads of events by their ids, in statements of bounded size. Thread-confined.
class PayloadReader {
 public:
  PayloadReader(IEventRepository& store, bool newest_first) : store_(store), newest_first_(newest_first) {}

  /// Returns the first few of the events that still exist, and removes from `ids` those that it has dealt with.
  std::vector<Event> read_some(std::span<const std::int64_t>& ids) {
    EventFilter filter;
    auto part = ids.first(std::min(rows_, ids.size()));
    filter.ids.emplace(part.begin(), part.end());
    const Page page{part.size(), newest_first_, {}, true, kBytesAtOnce};
    std::vector<Event> events = store_.query(filter, page);
    auto end = part.end();
    if (is_full(page, events)) end = std::find(part.begin(), end - 1, events.back().id) + 1;
    ids = ids.subspan(static_cast<std::size_t>(end - part.begin()));
    // A database server sends all rows that were asked for, whatever their size. So the sizes so far say how many.
    std::size_t largest = 1;
    for (const Event& event : events) largest = std::max(largest, event.event_payload.size());
    rows_ = std::min({2 * rows_, kBytesAtOnce / largest + 1, kMostRows});
    return events;
  }

 private:
  static constexpr std::size_t kBytesAtOnce = std::size_t{4} << 20U;
  static constexpr std::size_t kMostRows = 128;

  IEventRepository& store_;
  bool newest_first_;
  std::size_t rows_{8};
};

void scan_summaries(SubscriptionDeliveries& access, const Search& search, Page page, const SummaryVisitor& visit) {
  if (search.subscription.empty()) return access.store().scan(search.filter, page, visit);
  scan_by_pages(page, visit, [&](const Page& part) { return query_by_search_filter(access, search, part); });
}

/// Works like find_matching_ids(), but ignores payloads, and looks at no more than `most` events.
std::optional<std::int64_t> find_ids_by_summary(SubscriptionDeliveries& access, const Search& search, const Page& page,
                                                std::size_t most, std::vector<std::int64_t>& ids) {
  std::optional<std::int64_t> next;
  std::size_t looked = 0;
  scan_summaries(access, search, {most, page.newest_first, page.after_id, false}, [&](const EventSummary& event) {
    if (search.passes(event)) ids.push_back(event.id);
    if (++looked == most || ids.size() == page.limit) next = event.id;
    return !next;
  });
  return next;
}

/// Works like find_matching_ids() for a search with a payload test. It takes turns between a stretch of summaries and
/// the payloads of those that pass, so that no statement is long. The stretches grow, since many pages are full soon.
std::optional<std::int64_t> find_ids_by_payload(SubscriptionDeliveries& access, const Search& search, const Page& page,
                                                std::vector<std::int64_t>& ids) {
  constexpr std::size_t kLongestStretch = 32'768;
  PayloadReader payloads(access.store(), page.newest_first);
  Page stretch{128, page.newest_first, page.after_id, false};
  std::size_t bytes = 0;
  for (std::size_t left = kMaxEventsSearched; left > 0;) {
    std::vector<std::int64_t> candidates;
    stretch.after_id = find_ids_by_summary(access, search, stretch, stretch.limit, candidates);
    for (std::span<const std::int64_t> rest(candidates); !rest.empty();)
      for (const Event& event : payloads.read_some(rest)) {
        if (search.payload_test(event.event_payload)) ids.push_back(event.id);
        bytes += event.event_payload.size();
        if (ids.size() == page.limit || bytes >= kMaxPayloadBytesSearched) return event.id;
      }
    if (!stretch.after_id) break;
    left -= stretch.limit;
    stretch.limit = std::min({4 * stretch.limit, kLongestStretch, left});
  }
  return stretch.after_id;
}

/// Returns one page of a search. If the search has tests, it first scans the summaries for the ids that pass, and then
/// reads only those events.
FoundEvents find_without_merging_deliveries(SubscriptionDeliveries& access, const Search& search, const Page& page) {
  Search chosen{search.filter, {}, search.subscription};
  FoundEvents found;
  if (search.has_tests()) found.next = find_matching_ids(access, search, page, chosen.filter.ids.emplace());
  found.events = query_by_search_filter(access, chosen, page);
  if (is_full(page, found.events)) found.next = found.events.back().id;
  return found;
}

/// Merges a subscription's dead deliveries into a page of events. The merged page ends where the earlier of the two
/// ends, so that the next page skips nothing.
void merge_deliveries(SubscriptionDeliveries& access, const Search& search, const Page& page, FoundEvents& found) {
  FoundEvents more = find_without_merging_deliveries(access, search, page);
  const auto precedes = [&, tables = access.store().subscription_tables()](std::int64_t a, std::int64_t b) {
    return page.newest_first ? tables->is_before(b, a) : tables->is_before(a, b);
  };
  std::vector<Event>& events = found.events;
  for (Event& event : more.events) {
    found.dead_for[event.id].push_back(search.subscription);
    events.push_back(std::move(event));
  }
  sort_items(events, [&](const Event& a, const Event& b) { return precedes(a.id, b.id); });
  const auto is_same = [](const Event& a, const Event& b) { return a.id == b.id; };
  events.erase(std::unique(events.begin(), events.end(), is_same), events.end());
  if (more.next && (!found.next || precedes(*more.next, *found.next))) found.next = more.next;
  if (events.size() > page.limit && (!found.next || precedes(events[page.limit - 1].id, *found.next)))
    found.next = events[page.limit - 1].id;
  if (!found.next) return;
  std::erase_if(events, [&](const Event& event) { return precedes(*found.next, event.id); });
  std::erase_if(found.dead_for, [&](const auto& one) { return precedes(*found.next, one.first); });
}

}  // namespace

std::vector<std::string> failing_subscriptions(IEventRepository& store, const Search& search) {
  if (search.subscription.empty() && !search.routes_only && has_readable_subscriptions(store))
    return subscribed::names_with_held_deliveries(store);
  return {};
}

std::vector<Event> query_by_search_filter(SubscriptionDeliveries& access, const Search& search, const Page& page) {
  if (!search.subscription.empty()) return access.query(search.subscription, search.filter, page);
  return access.store().query(search.filter, page);
}

void scan_search(SubscriptionDeliveries& access, const Search& search, Page page, const SummaryVisitor& visit) {
  if (!search.payload_test) return scan_summaries(access, search, page, visit);
  constexpr std::size_t kIdsAtOnce = 500;
  Search chosen{search.filter, {}, search.subscription};
  bool goes_on = true;
  for (std::size_t left = page.limit; goes_on && left > 0; left -= chosen.filter.ids->size()) {
    page.limit = std::min(left, kIdsAtOnce);
    const std::optional<std::int64_t> next = find_ids_by_payload(access, search, page, chosen.filter.ids.emplace());
    scan_summaries(access, chosen, page, [&](const EventSummary& event) { return goes_on = visit(event); });
    if (!next) return;
    page.after_id = next;
  }
}

std::optional<std::int64_t> find_matching_ids(SubscriptionDeliveries& access, const Search& search, const Page& page,
                                              std::vector<std::int64_t>& ids) {
  if (search.payload_test) return find_ids_by_payload(access, search, page, ids);
  const std::size_t most = search.tests.empty() ? std::min(page.limit, kMaxEventsSearched) : kMaxEventsSearched;
  return find_ids_by_summary(access, search, page, most, ids);
}

}  // namespace waybill::admin

namespace waybill {

std::span<const SearchTerm> search_terms() { return admin::kSearchTerms; }

Search make_search(IEventRepository& store, const Parameters& conditions, SearchSyntax syntax) {
  std::vector<std::string> known;
  for (const SearchTerm& term : search_terms()) known.emplace_back(term.parameter);
  check_parameters(conditions, known);
  Search search;
  for (const SearchTerm& term : search_terms()) {
    std::string text;
    for (const auto& [name, value] : conditions)
      if (name == term.parameter) text.append(text.empty() ? "" : ",").append(value);
    try {
      if (!text.empty()) term.add({text, store, search, syntax});
    } catch (const ConfigError& error) {
      throw ConfigError((syntax.flags ? term.flag : "parameter " + std::string{term.parameter}) + ": " + error.what());
    }
  }
  return search;
}

void Search::set_statuses(std::string_view text) {
  std::set<std::string> names;
  for (const std::string_view part : detail::split_at(',', text)) {
    std::string name = detail::folded(part);
    // People paste the spellings of `list` and the dashboard.
    if (name == "in progress" || name == "in-progress") name = "in_progress";
    if (name == "delivered") name = "succeeded";
    names.insert(name == "canceled" ? "cancelled" : name == "failed (dead)" ? "dead" : name);
  }
  std::vector<std::string> known{"dead", "due", "expired", "waiting", "retrying"};
  for (const Status status : kAllStatuses) known.emplace_back(to_string(status));
  for (const std::string& name : names) {
    if (std::find(known.begin(), known.end(), name) == known.end())
      throw ConfigError("there is no status '" + name + "'; " + name_advice(name, known));
    if (const auto status = parse_status(name))
      filter.statuses.push_back(*status);
    else if (names.size() > 1)
      throw ConfigError("status " + name + " stands alone: it can't be combined with another one");
  }
  filter.due = names.contains("due");
  filter.lease_expired = names.contains("expired");
  if (names.contains("dead") || names.contains("waiting") || names.contains("retrying"))
    filter.dead = names.contains("dead");
  if (names.contains("retrying")) filter.statuses = {Status::failed};
  if (names.contains("waiting")) filter.statuses = {Status::pending, Status::in_progress, Status::failed};
}

bool Search::passes(const EventSummary& event) const {
  return std::all_of(tests.begin(), tests.end(), [&](const auto& test) { return test(event); });
}

void Search::keep_only(StatusSet statuses) {
  if (filter.statuses.empty()) filter.statuses.assign(kAllStatuses.begin(), kAllStatuses.end());
  std::erase_if(filter.statuses, [&](Status status) { return !statuses.contains(status); });
  if (filter.statuses.empty()) filter.ids.emplace();  // An empty list of statuses would allow all.
}

void Search::set_subscription(IEventRepository& store, const std::string& name) {
  if (!subscription.empty() && subscription != name)
    throw ConfigError("the search is about the subscription " + subscription + ", so it can't be about another one");
  subscription = require_subscription(store, name).name;
  // For a subscription, the status `expired` does not refer to leases. It selects the deliveries that have exceeded
  // max_age, which appear as cancelled with a fixed reason.
  if (!std::exchange(filter.lease_expired, false)) return;
  keep_only({Status::cancelled});
  tests.emplace_back([](const EventSummary& event) { return event.fail_reason == kOlderThanMaxAge; });
}

void scan_search(IEventRepository& store, const Search& search, Page page, const SummaryVisitor& visit) {
  admin::SubscriptionDeliveries access(store);
  admin::scan_search(access, search, page, visit);
}

FoundEvents find_events(IEventRepository& store, const Search& search, const Page& page) {
  admin::SubscriptionDeliveries access(store);
  FoundEvents found = admin::find_without_merging_deliveries(access, search, page);
  if (search.with_deliveries && search.subscription.empty())
    found.handovers = admin::handovers_of(access, found.events);
  if (!search.with_deliveries || search.filter.dead != true || page.limit == 0) return found;
  for (Search of_one = search; const std::string& name : admin::failing_subscriptions(store, search)) {
    of_one.subscription = name;
    admin::merge_deliveries(access, of_one, page, found);
  }
  return found;
}

}  // namespace waybill
