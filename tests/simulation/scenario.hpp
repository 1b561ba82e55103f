#pragma once
// What a seed decides before anything happens: the setting, and which faults there are.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "simulation/chance.hpp"
#include "waybill/event_repository.hpp"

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
  // Each turn of a relay:
  int pause{0};  ///< SIGSTOP, a swapped-out machine: wakes up later with what it held
  int stop{0};   ///< a shutdown in good order
  // Each delivery:
  int slow{0};    ///< takes longer than the lease
  int fails{0};   ///< of each event: for now or for good, the answer lost or the event refused
  int breaks{0};  ///< half-way through the batch: the destination, the transport or the relay
  int down{0};    ///< begins an outage of the destination
  // Each ten seconds:
  int clock_steps{0};  ///< back or forth, up to an hour
  int clock_skews{0};  ///< a relay's clock goes apart from the others', up to five seconds
};

inline constexpr int kUsualLoad = 100;
/// Seeds take turns in blocks of this size: the first block has claims as usual, the second write-once, and so on.
inline constexpr std::uint64_t kWriteOnceSeeds = 10'000;

struct Scenario {
  std::uint64_t seed{0};
  int load{0};  ///< the most appends there may be, as asked for
  int relays{2};
  int steps_of_load{100};  ///< appends by producers
  Ordering ordering{Ordering::none};
  DeadHead dead_head{DeadHead::block};
  std::size_t batch{10};
  Duration lease{std::chrono::seconds{10}};
  Duration recovery_interval{std::chrono::seconds{1}};
  std::size_t recovery_limit{100};
  bool names_repeat{false};    ///< a restarted relay has the name it had before
  bool one_route_each{false};  ///< a relay serves one destination only, as RelayRunner's workers do
  bool gates_shared{false};    ///< the relays are workers of one program: one tries a destination for all
  bool overlap{false};         ///< With `one_route_each`, a window holds two batches, and is beside the steps.
  std::size_t slots{0};        ///< With `one_route_each`, the transports have a sender with so many; 0: none.
  bool write_once{false};      ///< All relays have it. With `gates_shared` they share one WriteOnce and die together.
  std::size_t most_unwritten{0};
  bool purge_at_once{false};
  std::size_t max_events{0};
  bool drop_oldest{false};
  Faults faults{};

  [[nodiscard]] static Scenario draw(std::uint64_t seed, int load = kUsualLoad);
  [[nodiscard]] std::string to_string() const;
  [[nodiscard]] bool delivers_beside_steps() const { return overlap || slots > 0; }
};

/// Events of this type are cancelled when they are dead; `NOTE_VITAL` would be, too, but is critical.
inline constexpr const char* kCancelledType = "NOTE";
/// Topic `alpha` goes to destination 0, all others to 1.
[[nodiscard]] inline std::size_t destination_of(std::string_view topic) { return topic == "alpha" ? 0 : 1; }

/// The retry policy of all relays, as both the relays and the auditor know it.
inline constexpr std::chrono::seconds kRetryDelays[]{std::chrono::seconds{1}, std::chrono::seconds{4},
                                                     std::chrono::seconds{15}};
inline constexpr double kRetryJitter = 0.5;
/// A destination asks for at most so much (Retry-After).
inline constexpr Duration kLongestWish = std::chrono::seconds{20};
inline constexpr Duration kLongestBreakerPause = std::chrono::seconds{10};
inline constexpr Duration kPoll = std::chrono::seconds{1};

}  // namespace waybill::simulation
