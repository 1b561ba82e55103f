// Implements PartitionLease, by which a group of relays divides a store's 64 partitions. An event's partition follows
// from a hash of its aggregate id, and a set of partitions is a 64-bit mask.
//
// The leases of the group are kept in one note, which is changed by compare-and-swap. There is no
// leader: at each renewal, a relay works out its fair share, gives up what it holds beyond that, and takes free
// partitions if it holds less.
//
// The entry has a line `SINCE UNTIL BITS OWNER` for each relay, with times in microseconds and one bit for each
// partition. If a relay's routes differ in their partitions, a tab and the bits of each route follow, after a `-` for a
// route that the relay does not want. BITS then has the partitions of all routes, so that relays of earlier releases,
// which take the rest of the line for the owner, leave all of them alone.

#include "core/internal/partition_lease.hpp"

#include <array>
#include <bit>
#include <map>
#include <utility>

#include "base/invariant.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"

namespace waybill {
namespace {

template <class Number>
Number consume_number(std::string_view& line) {
  return detail::parse_number<Number>(detail::cut_word(line, ' ')).value_or(0);
}

/// Drops partitions from `bits`, or adds `free` ones, to come as near to `share` of them as possible. Both go from the
/// lowest bit up: `x & (x - 1)` clears the lowest set bit, and `x & ~(x - 1)` isolates it.
std::uint64_t adjust_partitions_to_share(std::uint64_t bits, std::uint64_t free, int share) {
  while (std::popcount(bits) > share) bits &= bits - 1;
  for (; std::popcount(bits) < share && free != 0; free &= free - 1) bits |= free & ~(free - 1);
  return bits;
}

}  // namespace

/// One relay's line in the entry.
struct PartitionLease::Holding {
  struct RoutePartitions {
    std::uint64_t partition_bits{0};
    bool is_wanted{true};
    bool operator==(const RoutePartitions&) const = default;
  };
  Lease lease{};
  std::vector<RoutePartitions> routes{};  ///< The list is never empty. Its last entry stands for all further routes.

  [[nodiscard]] const RoutePartitions& for_route(std::size_t route) const {
    return routes[std::min(route, routes.size() - 1)];
  }
};

/// The whole entry, parsed.
struct PartitionLease::Holdings {
  explicit Holdings(std::string_view note) : original_text(note) {
    while (!note.empty()) {
      std::string_view line = detail::cut_word(note, '\n');
      const Timestamp since{Duration{consume_number<std::int64_t>(line)}};
      const Timestamp until{Duration{consume_number<std::int64_t>(line)}};
      const auto all_bits = consume_number<std::uint64_t>(line);
      Holding& one = by_owner[std::string(detail::cut_word(line, '\t'))] = {{since, until}};
      while (!line.empty()) {
        const bool wanted = !line.starts_with('-');
        line.remove_prefix(wanted ? 0 : 1);
        one.routes.push_back({consume_number<std::uint64_t>(line), wanted});
      }
      if (one.routes.empty()) one.routes.push_back({all_bits});
    }
  }

  [[nodiscard]] std::string to_text() const {
    std::string note;
    for (const auto& [owner, one] : by_owner) {
      std::uint64_t all_bits = 0;
      std::string routes;
      for (const Holding::RoutePartitions& route : one.routes) {
        all_bits |= route.partition_bits;
        routes += std::string(routes.empty() ? "\t" : " ") + (route.is_wanted ? "" : "-") +
                  std::to_string(route.partition_bits);
      }
      const bool are_alike = std::count(one.routes.begin(), one.routes.end(), Holding::RoutePartitions{all_bits}) ==
                             std::ssize(one.routes);
      note += std::to_string(one.lease.since.time_since_epoch().count()) + ' ' +
              std::to_string(one.lease.until.time_since_epoch().count()) + ' ' + std::to_string(all_bits) + ' ' +
              owner + (are_alike ? "" : routes) + '\n';
    }
    return note;
  }

  /// Returns how many of a route's partitions are due to an owner who wants them. They are divided evenly among all who
  /// want them, and the remainder goes to the first owners by name: three relays get 22, 21 and 21.
  [[nodiscard]] int fair_partition_count(const std::string& owner, std::size_t route) const {
    unsigned holders = 1;
    unsigned before = 0;
    for (const auto& [other, one] : by_owner) {
      if (other == owner || !one.for_route(route).is_wanted) continue;
      ++holders;
      if (other < owner) ++before;
    }
    return static_cast<int>(Partitions::kCount / holders) + (before < Partitions::kCount % holders ? 1 : 0);
  }

  /// Returns how many are left to an owner who only takes what nobody wants: none if any other relay wants the route,
  /// and otherwise all that no other relay holds.
  [[nodiscard]] int unwanted_partition_count(const std::string& owner, std::size_t route) const {
    std::uint64_t rest = ~std::uint64_t{0};
    for (const auto& [other, one] : by_owner)
      if (other != owner) rest &= one.for_route(route).is_wanted ? 0 : ~one.for_route(route).partition_bits;
    return std::popcount(rest);
  }

  [[nodiscard]] std::uint64_t leased_partition_bits(std::size_t route) const {
    std::uint64_t bits = 0;
    for (const auto& [owner, one] : by_owner) bits |= one.for_route(route).partition_bits;
    return bits;
  }

  std::string original_text;
  std::map<std::string, Holding> by_owner{};
  Timestamp now{};
  bool is_modified{false};
};

std::uint32_t Partitions::hash_of(std::string_view aggregate_id) noexcept {
  // It is CRC-32, by a table with the remainder of each byte, since a relay needs it for every event.
  static constexpr auto kRemainders = [] {
    constexpr std::uint32_t kPolynomial = 0xEDB88320U;
    std::array<std::uint32_t, 256> remainders{};
    for (std::uint32_t byte = 0; byte < remainders.size(); ++byte) {
      std::uint32_t crc = byte;
      for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1U) != 0 ? kPolynomial : 0U);
      remainders[byte] = crc;
    }
    return remainders;
  }();
  std::uint32_t crc = ~std::uint32_t{0};
  for (const char byte : aggregate_id) crc = (crc >> 8) ^ kRemainders[(crc ^ static_cast<unsigned char>(byte)) & 0xFFU];
  return ~crc;
}

std::vector<PartitionLease::Holder> PartitionLease::holders(IEventRepository& store, std::string_view group,
                                                            std::size_t route) {
  const Holdings holdings((notes::kPartitions + group).read(store));
  std::vector<Holder> all;
  all.reserve(holdings.by_owner.size());
  for (const auto& [owner, one] : holdings.by_owner)
    all.push_back({owner, one.lease, {one.for_route(route).partition_bits}});
  return all;
}

PartitionLease::PartitionLease(std::string_view group, std::string owner, Duration length, std::size_t routes,
                               std::function<Duration()> stopwatch)
    : lease_note_name_(notes::named(notes::kPartitions, group)),
      owner_(std::move(owner)),
      lease_duration_(length),
      stopwatch_(std::move(stopwatch)),
      held_partitions_by_route_(routes),
      share_by_route_(routes) {
  std::replace(owner_.begin(), owner_.end(), '\n', ' ');
  std::replace(owner_.begin(), owner_.end(), '\t', ' ');
}

// Reads the entry, corrects the leases if the clock was set, drops the expired leases of other relays, and calls
// `edit`. The entry is written only if Holdings::is_modified is set then. All of this is repeated if another relay was
// faster.
void PartitionLease::edit_holdings(IEventRepository& store, const std::function<void(Holdings&)>& edit) {
  notes::kPartitions.with_name(lease_note_name_).edit(store, [&](std::string& text) {
    Holdings holdings(text);
    // With a cached time from before a step of the clock, this would undo the corrections that other relays have made.
    if (!text.empty()) store.refresh_clock();
    holdings.now = store.now();
    const ClockReading clock =
        clock_step_detector_.read(holdings.now, stopwatch_ ? std::optional(stopwatch_()) : std::nullopt);
    for (auto& [owner, one] : holdings.by_owner) {
      const std::optional<Lease> corrected = one.lease.corrected(clock);
      one.lease = corrected.value_or(one.lease);
      holdings.is_modified = holdings.is_modified || corrected;
    }
    // The owner's own lease stays: whoever had taken its partitions would have removed it.
    std::erase_if(holdings.by_owner,
                  [&](const auto& one) { return one.first != owner_ && !one.second.lease.holds_at(clock.now); });
    edit(holdings);
    if (holdings.is_modified) text = holdings.to_text();
  });
  clock_step_detector_.accept();
}

bool PartitionLease::renew(IEventRepository& store, Partitions busy) {
  return renew_routes(store, std::vector(routes(), Demand{.busy = busy}));
}

// Renews the lease, and returns whether the relay now holds its whole share of each route. For each route, `had` is
// what the entry gave this relay so far, `due` is the size of its share, and `held` is what it may claim from now on.
// The entry also keeps those partitions of `had` that are `busy` with deliveries, so that no other relay takes them
// yet.
bool PartitionLease::renew_routes(IEventRepository& store, std::span<const Demand> demands) {
  std::vector<Share> shares(routes());
  std::vector<std::uint64_t> held(routes());
  edit_holdings(store, [&](Holdings& holdings) {
    const auto found = holdings.by_owner.find(owner_);
    const Holding before = found == holdings.by_owner.end() ? Holding{{}, {{0, false}}} : found->second;
    Holding own{Lease::starting(holdings.now, lease_duration_)};
    bool differs = false;
    bool is_needed = false;
    for (std::size_t route = 0; route < routes(); ++route) {
      const Demand demand = demands[route];
      const int due = demand.wanted                      ? holdings.fair_partition_count(owner_, route)
                      : demand.takes_unwanted_partitions ? holdings.unwanted_partition_count(owner_, route)
                                                         : 0;
      const std::uint64_t had = before.for_route(route).partition_bits;
      const std::uint64_t pinned = demand.wanted ? had & demand.pinned.bits : 0;
      const std::uint64_t free = ~holdings.leased_partition_bits(route) & ~pinned;
      held[route] = pinned | adjust_partitions_to_share(had & ~pinned, free, std::max(due - std::popcount(pinned), 0));
      invariant((held[route] & ~had & holdings.leased_partition_bits(route)) == 0,
                "a relay takes only partitions that are free");
      invariant(std::popcount(held[route] & ~pinned) <= due, "a relay uses no more partitions than its share");
      // Stop using partitions before others can see that they are free.
      held_partitions_by_route_[route] &= held[route] & had;
      own.routes.push_back({held[route] | (had & demand.busy.bits), demand.wanted});
      // The last member is Share::gained, the partitions that another relay may have held meanwhile. They include those
      // that the entry has for this relay but that this object never saw, because the answer to a write was lost.
      shares[route] = {demand.wanted, std::popcount(held[route]) >= due, Partitions{own.routes.back().partition_bits},
                       Partitions{held[route] & ~(had & share_by_route_[route].kept.bits)}};
      differs = differs || own.routes.back() != before.for_route(route);
      is_needed = is_needed || demand.wanted || own.routes.back().partition_bits != 0;
    }
    // If nothing has changed, the write is saved until a quarter of the lease has passed.
    if (!differs && (!is_needed || before.lease.holds_at(holdings.now + lease_duration_ * 3 / 4 - Duration{1}))) return;
    holdings.is_modified = true;
    if (is_needed)
      holdings.by_owner[owner_] = std::move(own);
    else
      holdings.by_owner.erase(owner_);
  });
  share_by_route_ = std::move(shares);
  for (std::size_t route = 0; route < routes(); ++route) held_partitions_by_route_[route] = held[route];
  return std::all_of(share_by_route_.begin(), share_by_route_.end(), [](const Share& one) { return one.is_whole; });
}

void PartitionLease::resign(IEventRepository& store) {
  for (std::size_t route = 0; route < routes(); ++route) {
    held_partitions_by_route_[route] = 0;
    share_by_route_[route] = {};
  }
  edit_holdings(store, [&](Holdings& holdings) {
    if (holdings.by_owner.erase(owner_) != 0) holdings.is_modified = true;
  });
}

PartitionLease::Holders PartitionLease::look(IEventRepository& store) {
  Holders holders;
  edit_holdings(store, [&](Holdings& holdings) {
    const auto own = holdings.by_owner.find(owner_);
    holders = {holdings.is_modified ? holdings.to_text() : holdings.original_text,
               own != holdings.by_owner.end() && own->second.lease.holds_at(holdings.now),
               holdings.by_owner.size() > holdings.by_owner.count(owner_)};
  });
  return holders;
}

Partitions PartitionLease::own_in(std::string_view note, std::size_t route) const {
  const Holdings holdings(note);
  const auto own = holdings.by_owner.find(owner_);
  return {own == holdings.by_owner.end() ? 0 : own->second.for_route(route).partition_bits};
}

bool PartitionLease::has_others_in(std::string_view note, Timestamp now) const {
  const Holdings holdings(note);
  return std::any_of(holdings.by_owner.begin(), holdings.by_owner.end(),
                     [&](const auto& one) { return one.first != owner_ && one.second.lease.holds_at(now); });
}

}  // namespace waybill
