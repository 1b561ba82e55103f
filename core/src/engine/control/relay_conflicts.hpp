#pragma once
// The comparisons of two listed relays that only a relay itself needs. Those for the views are declared in
// core/internal/relay_list.hpp.

#include <optional>
#include <string>

#include "core/internal/relay_list.hpp"

namespace waybill {

inline constexpr const char* kCureForDivergingRoutes =
    "if each destination needs all events, use `waybill subscriptions add`; if one replaces the other, stop the old "
    "relay; if they are one and the same, give both routes the same name";
inline constexpr const char* kCureForOrder = "`waybill rules order=aggregate` makes all relays keep the order";

/// Returns a route of `other` that does not stand by, and could send an event of the route `ours` to another
/// destination. Returns nullptr if there is none. `ours` must be an element of `one.routes`.
[[nodiscard]] const ListedRoute* diverging_route(const ListedRelay& one, const ListedRoute& ours,
                                                 const ListedRelay& other);
/// Returns whether `ours` is where it should be when it stands by for `theirs`, as the same ZeroMQ route of a second
/// replica is.
[[nodiscard]] bool is_replica_of(const ListedRoute& ours, const ListedRoute& theirs);
/// Reads the list of relays for TransportStore::other_sender.
[[nodiscard]] std::optional<std::string> other_sender(IEventRepository& store, const ListedRelay& own,
                                                      std::size_t route);
/// Returns the route's name, or its pattern if a program has given it no name.
[[nodiscard]] std::string name_of(const ListedRoute& route);
/// Says that this relay has the events, for a route that diverging_route() has found.
[[nodiscard]] std::string describe_holder(const ListedRelay& holder, const ListedRoute& route);
/// Returns why the relays may break the order of events when they run side by side, or "" if they can't.
[[nodiscard]] std::string conflict_of_order(const ListedRelay& one, const ListedRelay& other);
[[nodiscard]] bool have_same_patterns(const ListedRelay& one, const ListedRelay& other);

}  // namespace waybill
