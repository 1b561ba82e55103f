#pragma once
// How a relay shows itself to the other relays of its store, and repeats no events of write-once relays that ran before
// it or still run.
//
// A write-once relay delivers an event without claiming its row. Meanwhile, the row looks free to any relay that claims
// as usual. Two relays conflict ("are rivals") if their routes overlap, at least one is write-once, and they do not
// share one set of partitions.

#include "core/internal/periodic_task.hpp"
#include "core/internal/relay_list.hpp"
#include "engine/control/relay_registration.hpp"
#include "waybill/store.hpp"
#include "waybill/write_once.hpp"

namespace waybill {

/// A relay's entry in the store's list of relays, with what the relay must do before its first claim.
/// Thread-compatible.
class RelayPresence : public RelayRegistration {
 public:
  /// `write_once` is the mode of a relay that uses it, and else nullptr. For as long as this object lives, that mode
  /// yields to conflicting relays.
  RelayPresence(const ListedRelay& relay, IEventRepository& store, const WriteOnce* write_once, Standby::Routes routes,
                LogSink log);
  ~RelayPresence();
  RelayPresence(const RelayPresence&) = delete;
  RelayPresence& operator=(const RelayPresence&) = delete;

  /// Finds out for which routes the relay stands by, frees the partitions of dead relays, calls `list`, and finds out
  /// whether the relay must await a handover. `list` must register a relay that has routes. Throws as
  /// look_for_holders(); other errors of the store are left to the first claim.
  void join(IEventRepository& store, bool is_drain, const std::function<void()>& list);
  /// Waits until the conflicting write-once relays have noticed this relay and have given up their leases. Then it
  /// updates the rows of the delivery records that older relays have left. Errors of the store are logged.
  void await_handover(const Store& served, const StopFlag& stop) const;

 private:
  const bool has_routes_;
  const std::optional<WriteOnce> write_once_;
  const LogSink log_;
  bool must_await_handover_{false};
};

}  // namespace waybill
