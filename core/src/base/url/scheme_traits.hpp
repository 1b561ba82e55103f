#pragma once
// What a service must know about a route's transport before it opens one.
//
// A program may connect its routes with nothing but Connectors::open_route, which tells none of this. The facts about
// Waybill's own transports therefore stand in this table, and any other scheme gets the defaults.

#include <array>
#include <string>
#include <string_view>

#include "waybill/url.hpp"

namespace waybill {

struct SchemeTraits {
  std::string_view prefix{};  ///< The route's URL begins with it.
  /// The transport depends on no store, and holds something that exists once, such as a port. So the stores of a
  /// service take turns on its instances.
  bool is_shared_by_stores{false};
  /// It numbers what it publishes by one store's positions. With several stores those would keep falling back, and each
  /// time the subscribers would report a gap.
  bool requires_single_store{false};
  /// It limits the calls of all workers itself, and each of its slots takes many events.
  bool limits_own_concurrency{false};
  /// One worker reads the store while another waits for the receipts. A program or a handler may not expect two calls
  /// at once, so this is not the default.
  bool gains_from_second_worker{false};
  /// Subscribers connect to the relay. If two relays shared the events, each one's subscribers would get only a part.
  bool has_one_sender{false};
};

[[nodiscard]] inline SchemeTraits traits_of_scheme(std::string_view url) {
  constexpr auto kKnown = std::to_array<SchemeTraits>({
      {.prefix = "stdout:", .is_shared_by_stores = true},
      {.prefix = "exec:", .is_shared_by_stores = true},
      {.prefix = "zmq+pub", .is_shared_by_stores = true, .requires_single_store = true, .has_one_sender = true},
      {.prefix = "zmq+", .is_shared_by_stores = true, .has_one_sender = true},
      {.prefix = "service:", .limits_own_concurrency = true},
      {.prefix = "kafka:", .gains_from_second_worker = true},
  });
  for (const SchemeTraits& one : kKnown)
    if (url.starts_with(one.prefix)) return one;
  return {};
}

/// Returns whether the route's subscribers get the events that they have missed from the store.
[[nodiscard]] inline bool replays_from_store(std::string_view url) {
  if (!url.starts_with("zmq+pub")) return false;
  const Url parsed = Url::parse(url);
  const std::string* replay = parsed.option("replay");
  return replay == nullptr || *replay != "no";
}

}  // namespace waybill
