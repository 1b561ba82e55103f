#pragma once
// The leases by which several relays divide a store's 64 partitions among themselves (docs/operating/scale.md). This
// header is internal and not meant for users.
//
// An event's partition follows from a hash of its aggregate id, and a Partitions value is a set with one bit for each.

#include <atomic>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/lease.hpp"
#include "waybill/event_repository.hpp"

namespace waybill {

/// Keeps one relay's lease on its share of each route's partitions. The leases of all relays are in one note
/// of the store. It has no clock or thread. Thread-compatible, but any thread may call held() and own_in().
///
/// A relay takes only partitions that their holder has given up or whose lease has run out. So no partition of a route
/// has two holders, and a new relay waits until the others have renewed.
class PartitionLease {
 public:
  /// What a relay asks for one route.
  struct Demand {
    bool wanted{true};  ///< A relay that can't deliver leaves the route's partitions to the others.
    /// Partitions with deliveries under way. They may leave held(), but no other relay gets them until a later renewal.
    Partitions busy{0};
    /// Applies without `wanted`: the relay still takes the free partitions, for as long as no other relay wants any.
    bool takes_unwanted_partitions{false};
    /// Busy partitions that may stay so for long. They remain in held(), also beyond the relay's share, since nobody
    /// would deliver their other events meanwhile.
    Partitions pinned{0};
  };
  /// What the last renewal has brought for one route.
  struct Share {
    bool wanted{true};
    bool is_whole{false};  ///< The relay holds its full share of the partitions.
    Partitions kept{0};    ///< These are the partitions of held() and the busy ones.
    Partitions gained{0};  ///< Others may have held these since this relay did.
  };
  /// Who holds a lease at the moment.
  struct Holders {
    std::string note{};  ///< The text of the note that lists the leases.
    bool owner{false};   ///< This relay has a lease.
    bool others{false};  ///< The entry lists another relay.
  };

  /// One relay's lease on partitions of one route.
  struct Holder {
    std::string owner{};
    Lease lease{};
    Partitions partitions{0};
  };

  /// Reads who has partitions of a route, also under a lease that has run out. It writes nothing.
  [[nodiscard]] static std::vector<Holder> holders(IEventRepository& store, std::string_view group, std::size_t route);

  /// All relays of one `group` must have the same routes, and each its own `owner`. Without a `stopwatch`, which
  /// returns the time since any moment, a step of the clock forward looks like elapsed time.
  PartitionLease(std::string_view group, std::string owner, Duration length, std::size_t routes = 1,
                 std::function<Duration()> stopwatch = {});

  /// Call it several times per `length`; it writes only if needed. Pass one demand for each route. Returns whether the
  /// relay holds its whole share of each.
  bool renew_routes(IEventRepository& store, std::span<const Demand> demands);
  /// Calls renew_routes() for a relay that wants all its routes, and is `busy` with the same partitions in each.
  bool renew(IEventRepository& store, Partitions busy = Partitions{0});
  void resign(IEventRepository& store);
  /// Reports who holds leases, without taking any. It writes only to correct the leases after a step of the clock.
  [[nodiscard]] Holders look(IEventRepository& store);

  [[nodiscard]] std::size_t routes() const noexcept { return share_by_route_.size(); }
  [[nodiscard]] const Share& share(std::size_t route) const { return share_by_route_[route]; }
  [[nodiscard]] Partitions gained() const noexcept { return share_by_route_.front().gained; }
  [[nodiscard]] Partitions kept() const noexcept { return share_by_route_.front().kept; }
  /// Returns the partitions from which the relay may take events. The result is valid for half of `length` from the
  /// start of the last renew() that succeeded.
  [[nodiscard]] Partitions held(std::size_t route = 0) const noexcept {
    return {held_partitions_by_route_[route].load()};
  }
  [[nodiscard]] const std::string& note_name() const noexcept { return lease_note_name_; }
  /// Returns the partitions that no other relay has taken from this one, even if the lease has run out.
  [[nodiscard]] Partitions own_in(std::string_view note, std::size_t route = 0) const;
  /// Returns whether the note has another relay's lease that has not run out.
  [[nodiscard]] bool has_others_in(std::string_view note, Timestamp now) const;

 private:
  struct Holding;
  struct Holdings;
  /// Reads the leases, corrects them for a step of the clock, and stores them if that or `edit` has changed any.
  void edit_holdings(IEventRepository& store, const std::function<void(Holdings&)>& edit);

  std::string lease_note_name_;
  std::string owner_;
  Duration lease_duration_;
  std::function<Duration()> stopwatch_;
  StepDetector clock_step_detector_;
  std::vector<std::atomic<std::uint64_t>> held_partitions_by_route_;
  std::vector<Share> share_by_route_;
};

}  // namespace waybill
