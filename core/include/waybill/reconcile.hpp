#pragma once
// Compares the events that a store has delivered with those that have arrived: docs/operating/reconcile.md.
// The build must have WAYBILL_WITH_RECONCILE.

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "waybill/admin.hpp"
#include "waybill/route_options.hpp"

namespace waybill {

/// Says how far back the records of the receiving side reach. An older event can't be judged missing.
struct Coverage {
  /// What arrived before this time may have been deleted. It is unset if nothing was ever deleted, and
  /// Timestamp::max() if anything may have been.
  std::optional<Timestamp> complete_from{};
  std::string reason{};              ///< The reason for `complete_from`, as a sentence for people.
  std::vector<std::string> notes{};  ///< Anything else that limits the comparison.
  bool has_deleted{false};           ///< It is a recorded fact that something was deleted.
};

/// Says whether a destination sends an event to the receiver that is being compared (`here`), or to another one.
enum class Reach { unknown, here, elsewhere };

/// The numbers of the events that have arrived somewhere. Thread-confined; an object serves one call of reconcile().
/// open_inbox_arrivals() and open_topic_arrivals() return the built-in ones.
class IArrivals {
 public:
  virtual ~IArrivals() = default;
  /// Returns for each of a few hundred numbers whether it has arrived. The numbers ascend by their bytes, also from
  /// call to call. Those of over 64 characters are shortened as an inbox has them.
  [[nodiscard]] virtual std::vector<bool> contains(std::span<const std::string> numbers) = 0;
  /// Is called once, after the last contains(), so that it can account for what was deleted meanwhile.
  [[nodiscard]] virtual Coverage coverage() = 0;

  /// The event has neither payload, headers nor routing key.
  using ReachOf = std::function<Reach(const Event&)>;
  /// Tells which events a route's or a subscription's URL sends here. The URL may be redacted. The result is empty
  /// if the URL names another kind of server, or if no URL can tell, as for an inbox.
  [[nodiscard]] virtual ReachOf reach_of(const std::string& /*url*/) const { return {}; }
};

struct MissingEvent {
  std::int64_t id{0};  ///< The id is 0 for a row of an existing table that has none yet.
  std::string event_no{};
  std::string event_type{};
  /// When it was delivered. Where that is not recorded, this is the event's latest time, if it has one.
  std::optional<Timestamp> time{};
  bool archived{false};
};

struct ReconcileRequest {
  /// Selects by content, route or subscription. It must not select by status, ids or payload.
  Search search{};
  /// If true, all events but the cancelled ones are expected, because another program sends them.
  bool include_undelivered{false};
  /// An event that was delivered less than this long ago may still be on its way. From 0.
  Duration grace{std::chrono::minutes{5}};
  /// The caller vouches that the other side deletes nothing younger; Duration::max() means nothing at all. This takes
  /// the place of Coverage::complete_from.
  std::optional<Duration> kept_for{};
  /// If true, the missing events are queued by send_events(), or for a subscription by replay_events().
  bool send_again{false};
  /// The callback gets each missing event, in the order of the ids, before it is sent again.
  std::function<void(const MissingEvent&)> on_missing{};
  /// The relay's routes. They add to what the store has recorded, which lacks the URL of a route that has a label.
  std::vector<RouteOptions> routes{};
};

/// Each selected event that is not cancelled is in one of the first five counts, or in one of the last two.
struct Reconciliation {
  enum class Verdict {
    complete,      ///< Events have arrived, and all others are too recent, undelivered or were sent elsewhere.
    missing,       ///< Events are missing, whether or not they were sent again.
    inconclusive,  ///< None is known to be missing, but nothing could be judged, or not everything.
  };
  Verdict verdict{Verdict::inconclusive};
  std::uint64_t arrived{0};
  std::uint64_t missing{0};
  std::uint64_t too_recent{0};   ///< These are absent, but within the grace period.
  std::uint64_t too_old{0};      ///< These are absent, but the record that would tell may have been deleted.
  std::uint64_t undelivered{0};  ///< These are pending, in progress or failed, and were not compared.
  std::uint64_t purged{0};       ///< The store has ever purged so many events, whatever the search.
  std::uint64_t sent_again{0};
  std::vector<std::string> notes{};  ///< The notes say what could not be judged or sent again, and why.
  std::uint64_t elsewhere{0};        ///< These are absent, and their destination is another place.
  std::uint64_t uncertain{0};        ///< These are absent, and nothing shows that they were meant for the other side.
};
[[nodiscard]] std::string_view to_string(Reconciliation::Verdict verdict) noexcept;

/// Compares by event number, and includes the archive. It writes to the store only with `send_again`. Memory is
/// bounded: beyond a few MB it sorts in unnamed files of the temporary directory. Throws ConfigError for a wrong
/// request, StorageError, std::system_error for those files, and whatever `arrivals` throws.
[[nodiscard]] Reconciliation reconcile(IEventRepository& store, IArrivals& arrivals, const ReconcileRequest& request);

}  // namespace waybill
