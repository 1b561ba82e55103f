// Compares the settings of two listed relays: whether they take the same events, and differ in destination, in order or
// in the way that they keep others from those events.
//
// Two relays are "rivals" if they may take the same events, at least one of them does so without a claim (write-once),
// and they do not share partition leases. Both could then deliver an event, so a write-once relay that finds a rival
// goes back to claiming.

#include "engine/control/relay_conflicts.hpp"

#include <algorithm>
#include <string_view>

#include "base/utf8.hpp"
#include "core/internal/relay_list.hpp"
#include "waybill/routing.hpp"

namespace waybill {
namespace {

/// Returns the UTF-8 character that begins at `at`, or nothing at the end.
std::string_view character_at(std::string_view text, std::size_t at) {
  return text.substr(at, utf8::next_character(text, at) - at);
}

/// Returns whether some text matches both globs.
bool globs_overlap(std::string_view a, std::string_view b) {
  // A place (i, j) is reached if some text matches both the first i bytes of `a` and the first j bytes of `b`.
  const std::size_t width = b.size() + 1;
  std::string reached((a.size() + 1) * width, '\0');
  reached.front() = 1;
  for (std::size_t place = 0; place < reached.size(); ++place) {
    if (reached[place] == 0) continue;
    const std::string_view x = character_at(a, place / width);
    const std::string_view y = character_at(b, place % width);
    if (x == "*" || y == "*")  // The star either ends, or takes the other's character.
      reached[place + x.size() * width] = reached[place + y.size()] = 1;
    else if (!x.empty() && !y.empty() && (x == y || x == "?" || y == "?"))
      reached[place + x.size() * width + y.size()] = 1;
  }
  return reached.back() != 0;
}

bool patterns_overlap(const ListedRoute& one, const ListedRoute& other) {
  if (one.pattern.empty() || other.pattern.empty()) return false;
  const RoutePattern a = RoutePattern::parse(one.pattern);
  const RoutePattern b = RoutePattern::parse(other.pattern);
  return globs_overlap(a.channel, b.channel) && globs_overlap(a.topic, b.topic);
}

bool routes_overlap(const ListedRelay& one, const ListedRelay& other) {
  for (const ListedRoute& ours : one.routes)
    for (const ListedRoute& theirs : other.routes)
      if (patterns_overlap(ours, theirs)) return true;
  return false;
}

bool types_overlap(const ListedRoute& one, const ListedRoute& other) {
  const auto takes_all = [](const ListedRoute& route) {
    return route.event_types.empty() || route.event_types.contains("*");
  };
  const auto is_others = [&](const std::string& type) { return other.event_types.contains(type); };
  return takes_all(one) || takes_all(other) || std::any_of(one.event_types.begin(), one.event_types.end(), is_others);
}

/// Returns the route's label or URL. A program's own RelayRunner may give it any name, or none.
std::string_view route_label_or_url(const ListedRoute& route) {
  return std::string_view(route.name)
      .substr(route.name.starts_with(route.pattern + "=") ? route.pattern.size() + 1 : 0);
}

/// Returns whether a route before `own` takes all the events that `foreign` could share with it.
bool is_covered_by_earlier_route(const ListedRelay& relay, const ListedRoute& own, const ListedRoute& foreign) {
  return std::any_of(relay.routes.data(), &own, [&](const ListedRoute& earlier) {
    return !earlier.pattern.empty() &&
           RoutePattern::parse(earlier.pattern).covers(RoutePattern::parse(foreign.pattern));
  });
}

bool have_same_routes(const ListedRelay& one, const ListedRelay& other) {
  const auto is_same = [](const ListedRoute& a, const ListedRoute& b) {
    return a.pattern == b.pattern && a.name == b.name && a.path_hash == b.path_hash;
  };
  return std::equal(one.routes.begin(), one.routes.end(), other.routes.begin(), other.routes.end(), is_same);
}

/// Describes the first route of `one` whose events `other` sends elsewhere, or returns "". That both routes are at work
/// happens only beside a relay of a release that never stands by.
std::string describe_diverging_routes(const ListedRelay& one, const ListedRelay& other) {
  for (const ListedRoute& ours : one.routes)
    if (const ListedRoute* theirs = diverging_route(one, ours, other);
        theirs != nullptr && !(ours.stands_by && is_replica_of(ours, *theirs)))
      return "the relay " + one.owner + (ours.stands_by ? " stands by for" : " splits events with") + " its route " +
             name_of(ours) + ": " + describe_holder(other, *theirs);
  return {};
}

/// Returns the owner under which the route's first worker claims. A relay with several workers numbers them.
std::string claim_owner_of(const ListedRelay& relay, const ListedRoute& route) {
  std::uint64_t worker = 0;
  for (const ListedRoute* earlier = relay.routes.data(); earlier != &route; ++earlier) worker += earlier->workers;
  return relay.workers() > 1 ? relay.owner + "/" + std::to_string(worker) : relay.owner;
}

}  // namespace

std::string name_of(const ListedRoute& route) { return route.name.empty() ? route.pattern : route.name; }

const ListedRoute* diverging_route(const ListedRelay& one, const ListedRoute& ours, const ListedRelay& other) {
  const bool are_alike = have_same_routes(one, other);
  for (const ListedRoute& theirs : other.routes) {
    const bool is_same = route_label_or_url(ours) == route_label_or_url(theirs) && ours.path_hash == theirs.path_hash;
    const bool is_one_destination = (are_alike || is_same) && !(ours.has_one_sender && ours.pattern == theirs.pattern);
    if (!theirs.stands_by && !is_one_destination && types_overlap(ours, theirs) && patterns_overlap(ours, theirs) &&
        !is_covered_by_earlier_route(one, ours, theirs) && !is_covered_by_earlier_route(other, theirs, ours))
      return &theirs;
  }
  return nullptr;
}

bool is_replica_of(const ListedRoute& ours, const ListedRoute& theirs) {
  return ours.has_one_sender && ours.pattern == theirs.pattern && (ours.republishes || ours.name == theirs.name);
}

std::optional<std::string> other_sender(IEventRepository& store, const ListedRelay& own, std::size_t route) try {
  std::optional<std::string> sender;
  for (const ListedRelay& listed : listed_relays(store)) {
    if (listed.partition_owner != own.partition_owner) {
      const ListedRoute* theirs = listed.running ? diverging_route(own, own.routes[route], listed) : nullptr;
      if (theirs != nullptr) return claim_owner_of(listed, *theirs);
    } else if (route < listed.routes.size() && listed.routes[route].stands_by) {
      sender.emplace();
    }
  }
  return sender;
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::denied) throw;
  return std::nullopt;  // A relay that may not read the list never stands by.
}

std::string describe_holder(const ListedRelay& holder, const ListedRoute& route) {
  return "the relay " + holder.owner + " takes the same events for " + name_of(route);
}

bool have_same_patterns(const ListedRelay& one, const ListedRelay& other) {
  const auto is_same = [](const ListedRoute& a, const ListedRoute& b) { return a.pattern == b.pattern; };
  return std::equal(one.routes.begin(), one.routes.end(), other.routes.begin(), other.routes.end(), is_same);
}

std::string conflict_of_order(const ListedRelay& one, const ListedRelay& other) {
  if (!one.ordering || !other.ordering || one.ordering == other.ordering || !routes_overlap(one, other)) return {};
  return "the relays " + one.owner + " and " + other.owner + " may deliver events out of order: only " +
         (one.ordering == Ordering::aggregate ? one : other).owner + " has --order aggregate";
}

bool are_rivals(const ListedRelay& one, const ListedRelay& other) {
  const bool share_partitions = one.write_once && other.write_once && one.partition_group == other.partition_group &&
                                have_same_patterns(one, other);
  return (one.write_once || other.write_once) && !share_partitions && routes_overlap(one, other);
}

std::string conflict_between(const ListedRelay& one, const ListedRelay& other) {
  std::string text = describe_diverging_routes(other, one);
  if (text.empty()) text = describe_diverging_routes(one, other);
  return text.empty() ? conflict_of_order(one, other) : text;
}

const char* cure_for_conflict(const ListedRelay& one, const ListedRelay& other) {
  const bool diverge = !describe_diverging_routes(one, other).empty() || !describe_diverging_routes(other, one).empty();
  return diverge ? kCureForDivergingRoutes : kCureForOrder;
}

}  // namespace waybill
