#pragma once
// Which events each destination is owed, and since when nothing but the relay keeps each from going.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "simulation/clock.hpp"
#include "waybill/new_event.hpp"
#include "waybill/transport.hpp"

namespace waybill::simulation {

class World;

struct Owed;

/// One aggregate's events that have not been delivered. A scheduled one joins when it is due.
struct Line {
  std::map<std::int64_t, Owed*> events;
  std::set<std::int64_t> under_way;
  std::int64_t last_begun{0};
  Owed* first{nullptr};  ///< It is the one to go next.
};

/// One event on its way to one destination.
struct Owed {
  std::int64_t id{0};
  std::size_t destination{0};
  std::string event_no;
  std::string topic;
  Line* line{nullptr};
  bool is_bad{false};  ///< This destination's receiver never takes it.
  bool is_cancelled_when_dead{false};
  Timestamp created{};
  Timestamp appended{};
  Duration due{0};
  std::optional<Timestamp> scheduled_for{};  ///< Until then, by the store's clock, later events may pass it.

  std::optional<Duration> not_before{};  ///< Its time or its back-off. It has none while it is under way or dead.
  std::optional<Duration> ready{};       ///< From then on neither order nor time holds it back. It may lie ahead.
  int requests{0};
  int failures_by_chance{0};
  Duration first_begun{0};
  bool is_taken_back{false};  ///< The application has cancelled it in time.
  bool has_arrived{false};
  bool is_delivered{false};    ///< A relay has heard that it has arrived.
  bool may_be_skipped{false};  ///< It has been dead or cancelled, so that later events need not wait for it.
  /// The time of the claim in which it last failed, if that lets its followers be tried.
  std::optional<Timestamp> failed_in_claim{};
};

/// It sees appends, and the beginning and end of each delivery. What else can end a delivery, such as a cancellation,
/// it does not follow: it looks into the store before it blames the relay. For subscriptions it also checks order and
/// loss, which the Auditor does for routes. Its methods throw Violation.
class Deliveries {
 public:
  explicit Deliveries(World& world) : world_(world) {}

  void appended(const NewEvent& event, std::int64_t id, Timestamp now);
  /// The application was told that its change is done. Without `due` it was a cancel.
  void changed_scheduled(const Event& event, std::optional<Timestamp> due, Timestamp now);
  /// Gives the scheduled events that are due by now their places. Call it before any wait is judged.
  void join_due_ones();
  [[nodiscard]] bool has_scheduled() const { return !scheduled_.empty(); }
  /// Returns nullptr for an event that the destination is not owed.
  [[nodiscard]] Owed* find(std::size_t destination, std::int64_t id);
  void begun(Owed& one);
  void arrived(Owed& one, const Event& event);
  /// `wait` is for how long the event itself may be held back after a failure.
  void ended(Owed& one, const Event& event, const Outcome& outcome, Duration wait);

  /// Returns whether the store still means to deliver it. If not, it waits no longer, and its follower may be ready.
  [[nodiscard]] bool confirm_owed(Owed& one);
  [[nodiscard]] bool is_dead(const Owed& one);
  /// An operator is about to retry dead deliveries, which then come after events that have passed them.
  void note_dead_ones();
  /// Returns a delivery that a subscription has still to make, or nullptr.
  [[nodiscard]] const Owed* owed_to_a_subscription();
  void check_nothing_lost();
  [[nodiscard]] std::map<std::pair<std::size_t, std::int64_t>, Owed>& all() { return all_; }

 private:
  enum class Stored { open, dead, given_up, delivered };
  [[nodiscard]] Stored stored_state(const Owed& one);
  void set_ready(Owed& one, std::optional<Duration> ready);
  void pass_failed_events(Owed& one, const Event& event);
  void leave_line(Owed& one);
  void await_turn(Owed& one, Timestamp created, std::optional<Timestamp> due);
  void join_line(Owed& one, Duration since);
  void update_first(Line& line, Duration since = elapsed());

  World& world_;
  std::optional<Duration> first_failure_at_;
  std::map<std::pair<std::size_t, std::int64_t>, Owed> all_;  ///< The key is the destination and the id.
  /// Routes keep an aggregate's order together, and each subscription by itself.
  std::map<std::pair<std::size_t, std::string>, Line> lines_;
  std::map<std::tuple<Duration, std::size_t, std::int64_t>, Owed*> scheduled_;  ///< By time, destination and id.
};

}  // namespace waybill::simulation
