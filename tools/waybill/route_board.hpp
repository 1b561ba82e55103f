#pragma once
// What a running relay tells: by notes in the store about itself, its routes and their history, and to its log about
// routes that it lacks.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "chore.hpp"
#include "roster.hpp"
#include "route_control.hpp"
#include "route_history.hpp"
#include "routes.hpp"
#include "waybill/gate.hpp"

namespace waybill::cli {

/// Writes only what has changed; what can't be read or written is logged. Thread-compatible.
class RouteBoard {
 public:
  struct Sources {
    std::vector<RouteState> routes;
    std::vector<std::shared_ptr<Gate>> gates;  ///< by route
    const Steering& steering;
    RouteTally& tally;
    RosterEntry& entry;
    bool spares_flash{false};  ///< no roster and no history
    bool drains{false};
  };
  RouteBoard(Sources sources, LogSink log);

  /// Before the first claim: `stats` and `show` need the routes from the first event on.
  void open(IEventRepository& store) noexcept;
  /// As ChoreThread::Chores.
  [[nodiscard]] std::optional<Duration> look(IEventRepository& store, bool stirred) noexcept;
  /// A last look, when the relay has ended.
  void close(IEventRepository& store) noexcept;

 private:
  void attempt(Chore& chore, const std::function<void()>& task) noexcept;
  void sign(IEventRepository& store) noexcept;
  void note_states(IEventRepository& store) noexcept;
  [[nodiscard]] bool is_news(const RouteState& route, const DestinationState& noted) const;
  void note_history(IEventRepository& store) noexcept;
  void warn_unroutable(IEventRepository& store) noexcept;

  static constexpr Duration kHistoryEvery = std::chrono::seconds{15};
  static constexpr int kRestPerCount = 100;

  const Sources sources_;
  const LogSink log_;
  bool closing_{false};
  std::vector<RouteState> noted_;       ///< empty: they have to be
  std::vector<std::uint64_t> backlog_;  ///< by route, as last counted
  RouteSamples unwritten_;
  std::string last_warning_;
  Chore signing_{RosterEntry::kRenewEvery};
  Chore states_{Duration{0}};
  Chore counting_{std::chrono::seconds{5}, kRestPerCount};
  Chore history_{kHistoryEvery};
  Chore unroutable_{std::chrono::minutes{1}, kRestPerCount};
};

}  // namespace waybill::cli
