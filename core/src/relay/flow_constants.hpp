#pragma once
// The constants of FlowControl, each with its reason.

#include <cstddef>
#include <cstdint>

#include "waybill/time.hpp"

namespace waybill::flow_constants {

using namespace std::chrono_literals;

// Streaks and pauses.

/// A receiver that fails every other request fails so many in a row once in 65,000.
inline constexpr std::size_t kStreak = 16;
/// An endpoint that has delivered within this time is not called down for one doubtful answer. A gap in its deliveries
/// is no outage unless it lasts so long.
inline constexpr Duration kLately = 1s;
/// A pause is the trouble so far divided by this, so it lengthens an outage by a fifth at most.
inline constexpr int kTroublePerPause = 5;
inline constexpr Duration kLongestRetryAfter = 24h;  ///< A daily quota asks for no more, and a wrong date does.
/// A round of retries has several, so that a few bad events can't keep the others waiting.
inline constexpr std::size_t kRetriesOfRound = 5;
/// One customer's refused events may stand in front of all others. Rounds that grow so fast pass 300 of them in three
/// pauses, while a receiver that refuses everything gets no more than the largest round after each.
inline constexpr std::size_t kRoundGrowth = 4;
inline constexpr std::size_t kLargestRound = 1000;
/// Without a preset, an event that may be refused for itself steps back at its third probe, its ninth, and so on.
inline constexpr unsigned kProbesOfEvent = 3;
inline constexpr std::size_t kRampEnd = 1024;  ///< No usual batch is larger.
/// A probe that has been due for so long has found no event. Relays that share a store may each have to wait their
/// turn.
inline constexpr Duration kProbeIsOverdue = 2s;
/// Without an event to probe with, an endpoint is called down for so long after a probe was due.
/// An alert would otherwise never end.
inline constexpr Duration kDownLapses = 20s;
/// A probe that hangs keeps other events out for no longer than this.
inline constexpr Duration kLongestProbe = std::chrono::minutes{1};

// Attempts.

/// Of the good events for a receiver that fails one request in five, one in 3,000 fails so often.
inline constexpr std::int32_t kAttemptsAsProof = 5;
/// An event that is refused while others arrive waits longer each time, as under the presets' retry policy.
inline constexpr double kRefusedGrowth = 1.5;
inline constexpr Duration kLongestRefusedWait = 5min;
inline constexpr std::size_t kMostRefused = 100'000;  ///< They take about 6 MB.
/// Under a policy without `attempts`, the first delay may be minutes. A probe must be at hand sooner.
inline constexpr Duration kLongestFreeDelay = 5s;

// Limits.

inline constexpr double kCut = 0.7;  ///< As in TCP CUBIC. A half would leave a quarter of the capacity unused.
/// Each answer raises a limit by so much. At its limit, a receiver then refuses about one request in 25.
inline constexpr double kGrowth = 0.02;
inline constexpr double kLeastRise = 0.1;  ///< A slow receiver would stay at one request at a time for minutes.
/// A low rate grows by more than a high one, so that relays which share a limit get equal parts of it.
inline constexpr double kGrowthOfRate = 0.75;
inline constexpr double kLeastGrowth = 0.01;
inline constexpr double kMostGrowth = 0.035;
/// The answer to a higher limit comes a round trip later, so the limit must not run away meanwhile.
inline constexpr double kGrowthOfRound = 0.3;
/// The first cut goes straight to twice the last second's deliveries. They may be few only because little was sent, so
/// that leaves so many a second at least.
inline constexpr double kLeastFirstRate = 30;
inline constexpr double kLowestRate = 1;  ///< Only answers raise a rate, so a lower one would take too long to recover.
/// An endpoint that delivers nothing for so long has no limit, but an outage or a run of bad events.
inline constexpr Duration kRateLapses = 5s;
/// Timers are late by about so much, which the next requests may make up for.
inline constexpr Duration kSlackOfPace = 5ms;
/// A limit on the rate asks for a short wait. A longer one is that of a quota, or of one customer.
inline constexpr Duration kLongestRetryAfterOfRate = 2s;
/// So many rounds of the slots may all time out, in case those events hang by their own fault.
inline constexpr std::size_t kRoundsOfTimeouts = 4;
/// After the load has brought an endpoint down, its limit stays level for so many times that outage.
inline constexpr int kLevelPerOutage = 10;
inline constexpr Duration kLongestLevel = 1min;
inline constexpr int kRoundsOfRecovery = 10;  ///< In so many round trips, doubling reaches any load.

}  // namespace waybill::flow_constants
