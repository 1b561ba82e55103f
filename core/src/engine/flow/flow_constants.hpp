#pragma once
// The tuning constants of FlowControl, each with its reason; the top of flow_control.hpp explains the rules. A
// "refusal" is an answer such as 429 that costs no attempt, a "probe" is an event sent to find out whether an endpoint
// works again, and a "round" is the group of events that is tried after a pause.

#include <cstddef>
#include <cstdint>

#include "waybill/time.hpp"

namespace waybill::flow_constants {

using namespace std::chrono_literals;
using Seconds = std::chrono::duration<double>;

// Streaks and pauses.

/// This many failures in a row are taken for trouble of the endpoint. A receiver that fails half of its requests at
/// random produces such a streak once in 65,000 tries.
inline constexpr std::size_t kLongFailureStreak = 16;
/// A gap in an endpoint's deliveries is no outage unless it lasts this long. So an endpoint that has delivered within
/// this time is not marked as down for one ambiguous failure.
inline constexpr Duration kMinOutageDuration = 1s;
/// A pause is the trouble so far divided by this, so it lengthens an outage by a fifth at most.
inline constexpr int kOutageToPauseRatio = 5;
/// A longer Retry-After is cut to this. Even a daily quota needs no more, so it probably comes from a wrong date.
inline constexpr Duration kMaxHonoredRetryAfter = 24h;
/// The number of retries that are sent after each pause. It is above 1, so that a few bad events can't keep the good
/// ones waiting.
inline constexpr std::size_t kRetriesAfterEachPause = 5;
/// After a timeout or a pause for refusals, the oldest events are in doubt for this many timeouts. So the doubt lasts
/// for as long as one event after another hangs.
inline constexpr int kTimeoutsOfDoubt = 2;
/// When claims have doubled to this size after a pause, they are no longer limited. No usual batch is larger.
inline constexpr std::size_t kRampEndClaimSize = 1024;
/// If a probe has been due for this long, there is probably no event to send as one. The time allows for relays that
/// share a store and take turns.
inline constexpr Duration kProbeOverdueAfter = 2s;
/// Without an event to probe with, the condition `down` ends this long after a probe was due. An alert would otherwise
/// never end.
inline constexpr Duration kDownStateTimeout = 20s;
/// A probe that hangs keeps other events out for no longer than this.
inline constexpr Duration kMaxProbeDuration = std::chrono::minutes{1};

// Attempts.

/// An event that has lost this many attempts counts as proven bad. At a receiver that fails one request in five, only
/// one good event in 3,000 fails so often.
inline constexpr std::int32_t kPoisonEventAttempts = 5;
/// An event that is refused while others arrive waits longer each time, as under the default retry policy.
inline constexpr double kRefusedWaitGrowthFactor = 1.5;
inline constexpr Duration kMaxRefusedEventDelay = 5min;
/// The most refused events that are remembered for one endpoint. They take about 6 MB.
inline constexpr std::size_t kMaxRememberedRefusals = 100'000;
/// The longest retry delay after a failure that cost no attempt, if the endpoint was unavailable or the event has a
/// limit of its own. The first delay of a policy may be an hour, and an event must be available as a probe sooner.
inline constexpr Duration kMaxUnchargedRetryDelay = 5s;

// Follower probes: the later events of a failing event's aggregate are tried, and if one arrives, that event is dead.
// A receiver that comes back between the two requests makes a good event dead, so such probes are rare and short.

/// A run of failures is counted in periods of this length, and has a follower probe after every so many of them.
inline constexpr Duration kFailurePeriod = 2min;
inline constexpr std::uint32_t kPeriodsPerFollowerProbe = 5;
/// A probe of the scale 1 tries this many followers, and begins none later than this after the first failure.
inline constexpr std::size_t kFollowersPerProbeScale = 4;
inline constexpr Duration kTimePerProbeScale = 4s;
inline constexpr Duration kLongestFollowerProbe = 1min;
inline constexpr unsigned kLargestProbeScale = 256;
/// A follower that is refused for overload waits at least this long. Most rate limits count the requests of a second.
inline constexpr Duration kProbeOverloadPause = 1s;
/// A probe begins at this scale if other events have just arrived, so that an outage is unlikely.
inline constexpr unsigned kProbeScaleWithoutOutage = 4;
/// A failure without an answer may show the receiver as it was when the request began. So the request's length counts
/// towards the probe's time, but no more than a usual timeout: the rest was spent on sending.
inline constexpr Duration kLongestCountedSilence = 10s;

// Limits.

/// Overload multiplies a limit by this factor, as in TCP CUBIC. Halving would leave a quarter of the capacity unused.
inline constexpr double kLimitCutFactor = 0.7;
/// A request may wait in the receiver's queue for this share of the time that the timeout leaves. The rest is for the
/// requests of a relay that joins, and for answers that take longer than usual.
inline constexpr double kToleratedQueueShare = 0.25;
/// A slow start begins with this many requests. If several relays began with all their slots, a receiver with one
/// worker would let most requests time out, and no answer would show the relays why.
inline constexpr double kInitialConcurrency = 4;
/// While no answer comes, a slow start waits at least this long before each further request. So if a relay's first
/// events all hang, it takes about four seconds to use all 16 slots.
inline constexpr Duration kMinSlowStartStep = 350ms;
/// Each answer adds this many deliveries a second to the rate, within the two fractions below. A low rate thus grows
/// faster in proportion than a high one, so relays that share a limit end up with equal parts of it.
inline constexpr double kRateGainPerAnswer = 0.75;
inline constexpr double kMinRateGrowth = 0.01;
inline constexpr double kMaxRateGrowth = 0.035;
/// The most that the rate grows in one round trip, as a fraction. The receiver's reaction to a higher rate is only seen
/// a round trip later, so the rate must not run away meanwhile.
inline constexpr double kMaxRateGrowthPerRoundTrip = 0.3;
/// A rate limit begins when more than this share of about so many first tries was refused. One sick backend of four
/// stays below it, while a sender that is far above a receiver's limit gets there within a round of its slots.
inline constexpr double kRefusedShareForLimit = 1.0 / 3;
inline constexpr double kTriesInRefusedShare = 32;
/// If cuts bring the rate below this share of its peak, or to the rate below, they have not helped, and it is lifted.
inline constexpr double kUselessCutShare = 0.33;
inline constexpr double kMinRatePerSecond = 1;
/// An endpoint that has delivered nothing for this long is not limiting the rate, but has an outage or a series of bad
/// events. Its rate limit is then dropped.
inline constexpr Duration kRateLimitExpiresAfter = 5s;
/// Timers fire late by about this much. The following requests may begin earlier to make up for it.
inline constexpr Duration kPacingSlack = 5ms;
/// A longer Retry-After does not lower the rate, because it indicates a quota or a limit for one customer.
inline constexpr Duration kMaxRetryAfterForRateCut = 2s;
/// After the load has brought an endpoint down, its concurrency does not rise for this multiple of the outage's length.
inline constexpr int kFreezeToOutageRatio = 10;
inline constexpr Duration kLongestConcurrencyFreeze = 1min;
/// An endpoint has "just recovered" for kMinOutageDuration and this many round trips after an outage. In so many, the
/// doubling of claims reaches any load.
inline constexpr int kRecoveryRoundTrips = 10;

}  // namespace waybill::flow_constants
