#pragma once
// One seed, one history.

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "simulation/history.hpp"
#include "simulation/stores.hpp"

namespace waybill::simulation {

struct Verdict {
  std::string check;  ///< the promise that was broken; empty: none
  std::string what;
  std::size_t events{0};                             ///< accepted
  std::map<std::string_view, std::size_t> happened;  ///< by name, how often
  [[nodiscard]] bool right() const noexcept { return check.empty(); }
};

/// Plays a history, and returns which promise it has broken.
[[nodiscard]] Verdict verdict_of(const std::function<void()>& play);
/// Tells the end of a history that has failed, by running it `again`.
[[nodiscard]] std::string last_lines(const std::function<Verdict(History::Reader)>& again, const Verdict& verdict);

/// Runs it to its end or to the first broken promise.
[[nodiscard]] Verdict simulate(const Scenario& scenario, const StoreKind& kind, History::Reader reader = {});

/// What a person needs who sees it fail: the last lines of the history, told by running it once more, and how to repeat
/// it.
[[nodiscard]] std::string report(const Scenario& scenario, const StoreKind& kind, const Verdict& verdict);

}  // namespace waybill::simulation
