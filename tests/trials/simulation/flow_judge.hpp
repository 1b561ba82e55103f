#pragma once
// Judges how well the relays serve one receiver: the delay of good events, the share of its capacity that they use, and
// the requests that they waste. It knows the receiver's traits, and nothing of how the relay decides.

#include <array>
#include <map>
#include <set>

#include "simulation/link.hpp"
#include "simulation/world.hpp"

namespace waybill::simulation {

/// A plain bound on delay would not do, since a good event is right to wait behind a backlog, for a slow receiver, and
/// during an outage. So the judge keeps a clock of idle time. Each request that even a perfect relay would have had to
/// send stops that clock for twice the time that it takes of the slots or of the receiver's capacity. The delay of an
/// event is the idle time that passes while it is ready. This holds for any order in which a relay takes events.
class FlowJudge {
 public:
  FlowJudge(World& world, std::size_t destination);

  void connected() { ++links_; }
  void ready(Owed& one);
  void no_longer_ready(Owed& one);
  void begun(const Link& link, const Owed& one);
  void requested(const Owed& one, const Answer& answer);
  /// Returns for how long the event itself may be held back now.
  [[nodiscard]] Duration ended(Link& link, Owed& one, const Event& event, Answer::Cause cause, const Outcome& outcome);
  void warned();
  void check_waits();
  /// Judges the sums. Call it once, before the receiver is mended.
  void check_sums();
  void stop() { is_judging_ = false; }

  /// Returns whether a good event is ready, or will be without any help.
  [[nodiscard]] bool awaits_delivery() const { return !coming_.empty() || !waiting_.empty(); }
  /// Returns the three figures, for a reader.
  [[nodiscard]] std::string figures();

 private:
  using Queue = std::set<std::pair<Duration, std::int64_t>>;
  struct Place {
    Queue* queue;
    Duration key;
    Duration since;  ///< The event has waited since then.
  };

  void enqueue(std::int64_t id, Queue& queue, Duration key, Duration since);
  void excuse(const Answer& answer);
  void pass_time(Duration until);
  void check_resumption();
  [[nodiscard]] Duration end_of(const Outage& outage) const;
  [[nodiscard]] Duration time_to_resume(const Outage& outage) const;
  /// Returns until when outages excuse an event's wait.
  [[nodiscard]] Duration excused_until(std::string_view topic) const;
  [[nodiscard]] std::optional<double> used_share() const;
  [[nodiscard]] std::size_t allowed_failures(Answer::Cause cause) const;
  [[nodiscard]] std::size_t probes_in(Duration trouble) const;

  World& world_;
  const std::size_t destination_;
  const DestinationPlan& plan_;
  const ReceiverTraits& receiver_;
  const Duration slack_;
  bool is_judging_;

  Queue coming_;   ///< Good events, by the time at which they will be ready.
  Queue waiting_;  ///< Those that are ready, by the idle time at which they became so.
  std::map<std::int64_t, Place> places_;
  Duration time_{0};  ///< All below is up to date until then.
  Duration idle_{0};
  Duration busy_until_{0};
  Duration believed_until_{0};  ///< Until then the receiver has given a reason to send nothing.
  int refusals_{0};
  std::size_t crashes_{0};
  Duration crashed_at_{0};
  std::size_t resumed_{0};  ///< After so many outages, delivery has resumed or has been judged.

  Duration backlog_time_{0};  ///< For so long the receiver was up, and there were more events than it could take.
  std::size_t useful_in_backlog_{0};
  std::size_t links_{0};
  std::array<std::size_t, 6> requests_{};  ///< By Answer::Cause.
  std::array<std::set<std::int64_t>, 6> events_;
  std::size_t warnings_in_outages_{0};
  std::map<std::int64_t, std::pair<const Process*, Duration>> retry_after_;  ///< Who has heard it, and until when.
  std::vector<Duration> delays_;
};

}  // namespace waybill::simulation
