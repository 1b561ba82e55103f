#pragma once
// What a service must know about a route's transport before it opens one.
//
// A program may connect its routes with nothing but Connectors::open_route, which tells none of this. The facts about
// Waybill's own transports therefore stand in this table, and any other scheme gets the defaults.

#include <array>
#include <string_view>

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
};

[[nodiscard]] inline SchemeTraits traits_of_scheme(std::string_view url) {
  constexpr auto kKnown = std::to_array<SchemeTraits>({
      {.prefix = "stdout:", .is_shared_by_stores = true},
      {.prefix = "exec:", .is_shared_by_stores = true},
      {.prefix = "zmq+pub", .is_shared_by_stores = true, .requires_single_store = true},
      {.prefix = "zmq+", .is_shared_by_stores = true},
      {.prefix = "service:", .limits_own_concurrency = true},
      {.prefix = "kafka:", .gains_from_second_worker = true},
  });
  for (const SchemeTraits& one : kKnown)
    if (url.starts_with(one.prefix)) return one;
  return {};
}

}  // namespace waybill
