#pragma once
// The contract check for a store of one's own. See docs/reference/extending.md.

#include <cstdint>
#include <functional>
#include <memory>

#include "waybill/detail/contract_run.hpp"
#include "waybill/manual_clock.hpp"
#include "waybill/store.hpp"

namespace waybill::testing {

/// Returns a new, empty store that takes its time from this clock. The previous one is no longer in use.
using MakeStore = std::function<Store(std::shared_ptr<const IClock>)>;

struct StoreCheckOptions {
  std::uint64_t seed{1};       ///< The same seed plays the same commands, on any platform.
  std::size_t histories{100};  ///< Each plays 80 commands on a new store.
};

/// Plays the same random commands on your store and on the in-memory one, each through two connections on one thread.
/// After each command it compares the answers, and all events and notes. At the first difference it stops, leaves out
/// every command that is not needed for one, and returns the remaining ones in plain words as the only violation.
[[nodiscard]] Violations check_store(const MakeStore& make, const StoreCheckOptions& options = {});

}  // namespace waybill::testing
