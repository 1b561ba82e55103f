#pragma once
// Keeps a relay from the events that a running relay, their "holder", sends to another destination. Each event goes
// through one relay only, so each destination would otherwise get a part of them.
//
// The list of relays says of each route whether it stands by. A relay decides that for its own routes whenever it
// writes its entry, within the compare-and-swap of the list. So of two relays that start or take over at once, the one
// whose write comes second sees the first. A route that stands by holds up nobody.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/internal/relay_list.hpp"
#include "waybill/gate.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// Decides which routes of a relay stand by, and closes their gates. Thread-compatible.
class Standby {
 public:
  /// How often a relay that stands by reads the list of relays.
  static constexpr Duration kLookInterval = std::chrono::seconds{1};

  struct Routes {
    /// They are in the order of the relay's routes. A gate that stands by already, as after a change of the store's
    /// rules, goes on doing so until its route is free.
    std::vector<std::shared_ptr<Gate>> gates{};
    std::function<void()> on_takeover{};  ///< It must wake the workers.
  };

  Standby(Routes routes, LogSink log);

  /// Returns `own` with `stands_by` set as the list demands. It changes no gate, so it may be repeated.
  [[nodiscard]] ListedRelay decide(ListedRelay own, const std::vector<ListedRelay>& list);
  /// Opens and closes the gates as decide() has said, and logs the changes.
  void apply(const ListedRelay& decided);
  [[nodiscard]] bool stands_by() const;
  /// Returns whether apply() would open a gate.
  [[nodiscard]] bool frees_a_route(const ListedRelay& decided) const;
  /// Returns which running relay had the events of a route at the last decide(), or "" if none had.
  [[nodiscard]] std::string reason() const;

 private:
  /// What this relay has seen of the holders of one route. The durations are steady times.
  struct Watch {
    std::string holder{};    ///< It describes the holder that runs, and is empty if none does.
    bool is_replica{false};  ///< See is_replica_of().
    Duration held_at{};      ///< A holder was last known to run then.
    Timestamp renewed{};     ///< The latest renewal of a holder's entry.
    Duration renewal_seen_at{};
  };

  const Routes routes_;
  const LogSink log_;
  std::vector<Watch> watches_;
  std::optional<Duration> looked_at_;
};

}  // namespace waybill
