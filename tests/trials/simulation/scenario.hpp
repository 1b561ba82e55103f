#pragma once
// What a seed decides before anything happens: the relays' options, the traffic, the receivers and the faults.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "simulation/receiver.hpp"
#include "simulation/traffic.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/transport.hpp"

namespace waybill::simulation {

/// Chances per thousand occasions. Each history has some of them only: faults that always come together hide others.
struct Faults {
  // Each call of the store:
  int busy{0};
  int full{0};         ///< the disk; appends only
  int away{0};         ///< begins an outage of seconds
  int answer_lost{0};  ///< whether the commit happened or not
  int crash{0};        ///< of the caller: before, within or after the commit
  int delay{0};        ///< on its way there, while others go on
  // Each second of a relay:
  int pause{0};  ///< SIGSTOP, a swapped-out machine: wakes up later with what it held
  int stop{0};   ///< a shutdown in good order
  // Each delivery:
  int slow{0};    ///< its relay is frozen in it, or its batch takes longer than the lease
  int breaks{0};  ///< half-way: the transport throws, or the relay dies
  // Each ten seconds:
  int clock_steps{0};  ///< back or forth, up to five minutes
  int clock_skews{0};  ///< a relay's clock goes apart from the others', up to five seconds

  bool operator==(const Faults&) const = default;
};

/// A route or a subscription, and what is at its other end.
struct DestinationPlan {
  std::string name;
  bool is_subscription{false};
  std::string topics{"*"};  ///< A route takes those that no earlier route does.
  std::size_t slots{0};     ///< The HTTP transport sends so many requests at once. With 0, another one takes batches.
  Duration timeout{10s};
  bool has_endpoints{false};          ///< Each topic has its own address.
  std::optional<Duration> max_age{};  ///< Only a subscription has it.
  ReceiverTraits receiver{};
};

/// An incident of a history that is otherwise free of faults.
struct Restart {
  Duration at{0};
  int relay{0};
  bool is_kill{false};
};

/// Where the order, the batches and the retries come from.
enum class Setup {
  plain,   ///< The store is new, and nobody names a preset or one of those options.
  device,  ///< The store has that preset.
  older,   ///< The store has no rules, as one that an earlier release has made.
  tuned,   ///< It has none either, and the relays bring options of their own, which are drawn.
};

inline constexpr int kUsualLoad = 100;

struct Scenario {
  std::uint64_t seed{0};
  int load{0};
  Setup setup{Setup::plain};
  Ordering ordering{Ordering::aggregate};
  DeadHead dead_head{DeadHead::block};
  std::size_t batch{1000};  ///< The largest claim.
  int relays{1};
  unsigned workers{1};  ///< For each route.
  Duration lease{30s};
  Duration poll{1s};
  Duration recovery_interval{1s};
  bool names_repeat{false};  ///< a restarted relay has the name it had before
  bool overlap{false};
  bool partitions{false};
  bool write_once{false};
  bool purge_at_once{false};
  std::size_t max_events{0};
  bool drop_oldest{false};
  Duration store_takes{1ms};  ///< For each transaction.

  Traffic traffic{};
  bool has_untidy_producers{false};  ///< They repeat events, also with other content, and set limits of attempts.
  bool has_operator{false};          ///< It cancels, retries, archives and purges.
  bool changes_timeouts{false};      ///< An application cancels and reschedules delayed events around their times.
  bool has_built_in_store{true};     ///< See StoreKind::is_built_in.
  std::size_t routes{1};
  std::vector<DestinationPlan> destinations{};  ///< The routes come first.
  Faults faults{};
  std::vector<Restart> restarts{};
  bool awaits_deaths{false};        ///< The history goes on for days, until the bad events have died.
  bool has_bad_readings{false};     ///< Single events of good aggregates are bad too, and must not silence those.
  std::optional<Duration> every{};  ///< All destinations rest for so long between their rounds.

  [[nodiscard]] static Scenario draw(std::uint64_t seed, int load = kUsualLoad);
  [[nodiscard]] std::string to_string() const;

  [[nodiscard]] bool is_tuned() const { return setup == Setup::tuned; }
  [[nodiscard]] bool has_faults() const { return faults != Faults{}; }
  [[nodiscard]] bool has_subscriptions() const { return destinations.size() > routes; }
  [[nodiscard]] bool is_bad(const EventContent& event) const {
    return event.aggregate_id.starts_with(kBadAggregate) || (has_bad_readings && event.event_no.ends_with('7'));
  }
  /// With two routes, the first has the topic `alpha`.
  [[nodiscard]] std::size_t route_of(std::string_view topic) const { return routes > 1 && topic != "alpha" ? 1 : 0; }
  /// Returns when the traffic and all outages are over.
  [[nodiscard]] Duration length() const;
};

/// Events of this type are cancelled when they are dead; `NOTE_VITAL` would be, too, but is critical.
inline constexpr const char* kCancelledType = "NOTE";

/// Returns whether later events of its aggregate may be sent right after this outcome, to see whose fault it is.
[[nodiscard]] inline bool lets_followers_be_tried(const Scenario& scenario, const Event& event,
                                                  const Outcome& outcome) {
  const bool is_failure = outcome.kind == Outcome::Kind::retry || (outcome.in_doubt && !outcome.never_counts);
  return is_failure && !outcome.retry_after && scenario.ordering == Ordering::aggregate &&
         (scenario.dead_head == DeadHead::skip || event.event_type == kCancelledType);
}

/// The retry policy and the breaker of tuned relays, as both they and the auditor know them.
inline constexpr std::chrono::seconds kRetryDelays[]{1s, 4s, 15s};
inline constexpr double kRetryJitter = 0.5;
inline constexpr const char* kRetry = "1s,4s,15s;jitter=0.5";
inline constexpr const char* kBreaker = "1s,10s";

}  // namespace waybill::simulation
