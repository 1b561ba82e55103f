#pragma once
// The stores that a history can run on.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "simulation/scenario.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::simulation {

/// Opens another connection to one database, which is gone with the last copy of the function and its connections.
using OpenStore = std::function<std::unique_ptr<IEventRepository>()>;

struct StoreKind {
  std::string name;
  std::function<OpenStore(std::shared_ptr<const IClock>, const Scenario&)> make;
  bool exchanges_at_once{true};  ///< settles and claims in one transaction
  bool can_be_bounded{true};     ///< takes max_events
  bool is_built_in{true};        ///< Otherwise it has no write-once, subscriptions or archive, and forgets purged days.
};

[[nodiscard]] StoreKind memory_store();
/// The example store of the manual.
[[nodiscard]] StoreKind manual_store();
[[nodiscard]] StoreKind sqlite_store();
/// Those that WAYBILL_TEST_MYSQL names; throws when it names none.
[[nodiscard]] std::vector<StoreKind> server_stores();

/// `memory`, `sqlite`, `local` for both, `manual`, `servers`, or one of these (`mariadb`). Throws std::runtime_error
/// for any other.
[[nodiscard]] std::vector<StoreKind> stores_named(const std::string& name);

}  // namespace waybill::simulation
