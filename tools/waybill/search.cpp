#include "search.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "config/filter.hpp"
#include "failure_groups.hpp"
#include "output/text.hpp"
#include "subscriptions/built_in.hpp"
#include "waybill/byte_budget.hpp"
#include "waybill/detail/route_state.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::cli {
namespace {

constexpr std::size_t kMostSearched = 1'000'000;
constexpr std::size_t kLongestPattern = 4000;  // bytes of the longest reason

/// Globs, any of which may match, in any letter case (ASCII).
class Likeness {
 public:
  /// Of a name: commas separate patterns, and one without a wildcard is a prefix.
  static Likeness of_name(std::string_view text) {
    Likeness like;
    for (const std::string_view part : comma_parts(checked(text))) {
      const std::string glob = glob_of(part);
      like.globs_.push_back(glob.find_first_of("*?") == std::string::npos ? glob + '*' : glob);
    }
    return like;
  }

  static Likeness anywhere(std::string_view text) {
    Likeness like;
    like.globs_.push_back('*' + glob_of(checked(text)) + '*');
    return like;
  }

  bool operator()(std::string_view text) {
    lower_.assign(text);
    for (char& c : lower_) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    return std::any_of(globs_.begin(), globs_.end(), [&](const std::string& glob) { return glob_match(glob, lower_); });
  }

  bool operator()(std::string_view first, char between, std::string_view second) {
    return (*this)(joined_.assign(first).append(1, between).append(second));
  }

 private:
  static std::string_view checked(std::string_view text) {
    if (text.size() > kLongestPattern) throw ConfigError("the pattern is longer than any text of an event");
    return text;
  }

  static std::string glob_of(std::string_view text) {
    constexpr std::string_view kCutMark = "…";  // as `list` ends a long text
    std::string glob = folded(text);
    // Or `a,$UNSET` would cancel every event.
    if (glob.empty()) throw ConfigError("a pattern is empty; * stands for any text");
    if (glob.ends_with(kCutMark)) glob.replace(glob.size() - kCutMark.size(), kCutMark.size(), 1, '*');
    return glob;
  }

  std::vector<std::string> globs_;
  std::string lower_;  // kept from event to event, to save allocations
  std::string joined_;
};

template <auto kField, auto kRead = Likeness::of_name>
void search_field(const std::string& text, IEventQueries& /*store*/, Search& search) {
  search.tests.emplace_back([like = kRead(text)](const Glance& event) mutable { return like(event.*kField); });
}

template <auto kLeft, char kBetween, auto kRight>
void search_pair(const std::string& text, IEventQueries& /*store*/, Search& search) {
  search.tests.emplace_back([like = Likeness::of_name(text)](const Glance& event) mutable {
    return like(event.*kLeft, kBetween, event.*kRight);
  });
}

void search_anywhere(const std::string& text, IEventQueries& /*store*/, Search& search) {
  search.tests.emplace_back([like = Likeness::anywhere(text)](const Glance& event) mutable {
    return like(event.event_no) || like(event.event_type) || like(event.aggregate_type, '/', event.aggregate_id) ||
           like(event.publish_channel, ':', event.topic) || like(event.trace_id) || like(event.fail_reason);
  });
}

void search_route(const std::string& text, IEventQueries& store, Search& search) {
  const auto routes = saved_routes(store).value_or(std::vector<RouteState>{});
  // With no routes known, `cancel --route none` would take every event.
  if (routes.empty()) throw ConfigError("no relay has run on this store, so its routes are not known");
  const auto named = std::find_if(routes.begin(), routes.end(), [&](const RouteState& route) {
    return route.name == text || route.pattern.to_string() == text;
  });
  if (named == routes.end() && text != "none") {
    std::vector<std::string> known{"none"};
    for (const RouteState& route : routes) known.push_back(route.pattern.to_string());
    throw ConfigError("there is no route '" + redact_url(text) + "'; " + name_advice(text, known));
  }
  search.tests.emplace_back([routes, place = static_cast<std::size_t>(named - routes.begin())](const Glance& event) {
    return first_match(routes, event.publish_channel, std::string{event.topic}) == place;
  });
}

constexpr auto kSearchTerms = std::to_array<SearchTerm>({
    {"search", "--search", "TEXT", "anywhere in number, type, aggregate, destination, trace id or reason",
     search_anywhere},
    {"event_no_like", "--event-no-like", "PATTERNS", "numbers like these", search_field<&Glance::event_no>},
    {"topic_like", "--topic-like", "PATTERNS",
     "topics like these: prefixes or globs in any letter case, as in 'order.,*.paid'", search_field<&Glance::topic>},
    {"event_type_like", "--type-like", "PATTERNS", "event types like these", search_field<&Glance::event_type>},
    {"publish_channel_like", "--channel-like", "PATTERNS", "channels like these",
     search_field<&Glance::publish_channel>},
    {"destination_like", "--destination-like", "PATTERNS", "CHANNEL:TOPIC like these",
     search_pair<&Glance::publish_channel, ':', &Glance::topic>},
    {"aggregate_like", "--aggregate-like", "PATTERNS", "TYPE/ID like these",
     search_pair<&Glance::aggregate_type, '/', &Glance::aggregate_id>},
    {"trace_id_like", "--trace-like", "PATTERNS", "trace ids like these", search_field<&Glance::trace_id>},
    {"reason_like", "--reason-like", "TEXT", "anywhere in the reason; may hold * and ?",
     search_field<&Glance::fail_reason, Likeness::anywhere>},
    {"route", "--route", "ROUTE", "taken by the route with this pattern or name; none: by no route", search_route},
    {"group", "--group", "ID", "in this group of `list --group-by`", search_group},
});

}  // namespace

std::span<const SearchTerm> search_terms() { return kSearchTerms; }

bool Search::passes(const Glance& event) const {
  return std::all_of(tests.begin(), tests.end(), [&](const auto& test) { return test(event); });
}

void Search::keep_only(StatusSet statuses) {
  if (filter.statuses.empty()) filter.statuses.assign(kAllStatuses.begin(), kAllStatuses.end());
  std::erase_if(filter.statuses, [&](Status status) { return !statuses.contains(status); });
  if (filter.statuses.empty()) filter.ids.emplace();  // no status would mean any
}

void Search::set_subscription(const std::string& name) {
  subscription = name;
  if (!std::exchange(filter.lease_expired, false)) return;
  keep_only({Status::cancelled});
  tests.emplace_back([](const Glance& event) { return event.fail_reason.starts_with("expired"); });
}

std::vector<Event> query_search(IEventRepository& store, const Search& search, const Page& page) {
  if constexpr (kWithSubscriptions) {
    if (!search.subscription.empty()) return Subscriptions{store}.query(search.subscription, search.filter, page);
  }
  return store.query(search.filter, page);
}

void scan_search(IEventRepository& store, const Search& search, Page page, const GlanceVisitor& visit) {
  if (!kWithSubscriptions || search.subscription.empty()) return store.scan(search.filter, page, visit);
  constexpr std::size_t kDeliveriesAtOnce = 500;
  page.payloads = false;
  for (std::size_t left = page.limit; left > 0; left -= page.limit) {
    page.limit = std::min(left, kDeliveriesAtOnce);
    const std::vector<Event> events = query_search(store, search, page);
    for (const Event& event : events)
      if (!visit(glance_at(event))) return;
    if (events.size() < page.limit) return;
    page.after_id = events.back().id;
  }
}

FoundIds find_ids(IEventRepository& store, const Search& search, const Page& page) {
  FoundIds found;
  std::size_t looked = 0;
  const std::size_t most = search.tests.empty() ? std::min(page.limit, kMostSearched) : kMostSearched;
  scan_search(store, search, {most, page.newest_first, page.after_id, false}, [&](const Glance& event) {
    if (search.passes(event)) found.ids.push_back(event.id);
    if (++looked == most || found.ids.size() == page.limit) found.next = event.id;
    return !found.next;
  });
  return found;
}

FoundEvents find_events(IEventRepository& store, const Search& search, const Page& page) {
  Search chosen{search.filter, {}, search.subscription};
  FoundEvents found;
  if (!search.tests.empty()) {
    FoundIds passed = find_ids(store, search, page);
    chosen.filter.ids = std::move(passed.ids);
    found.next = passed.next;
  }
  found.events = query_search(store, chosen, page);
  if (is_full(page, found.events)) found.next = found.events.back().id;
  return found;
}

}  // namespace waybill::cli
