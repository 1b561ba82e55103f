#pragma once
// Judges the times of a history. It sees appends, the beginning and end of each delivery, steps, commits and rows, and
// uses no code of the engine. README.md gives the reasons for its bounds.

#include <array>
#include <deque>
#include <map>
#include <set>
#include <vector>

#include "simulation/flow/setting.hpp"
#include "simulation/timeline.hpp"
#include "waybill/transport.hpp"

namespace waybill::simulation::flow {

struct Bounds {
  Duration begin{0};     ///< An event that nothing holds back waits no longer beside a free slot.
  Duration record{0};    ///< An outcome is in the store after so long.
  std::size_t ahead{0};  ///< A relay has claimed at most so many events that have not begun.

  [[nodiscard]] static Bounds of(const Setting& setting);
};

/// Every method may throw Violation. Relays are numbered from 0.
class Referee {
 public:
  /// `rows` is a connection of its own.
  Referee(const Setting& setting, Timeline& timeline, IEventRepository& rows);

  void appended(const NewEvent& event, std::int64_t id);
  void started(int relay);
  void killed(int relay);
  void begun(int relay, const Event& event);
  void ended(int relay, const Event& event, const Outcome& outcome);
  void stepped(int relay);
  /// Nothing has arrived since a failure, so retries wait for the next probe. The histories of outages judge that wait.
  void holds_retries(int relay, std::optional<Timestamp> until);
  /// A transaction has written something.
  void committed();
  void leased(int relay, Partitions partitions);
  void claimed(int relay, std::span<const Event> events);
  void settled(std::span<const Settlement> settlements);

  /// Call it before any change, and now and then.
  void check_waits();
  /// Returns whether every event is recorded as delivered or dead, or is behind a dead one for good.
  [[nodiscard]] bool is_over() const noexcept { return open_ == 0; }
  void check_end();

  [[nodiscard]] std::size_t events() const noexcept { return entries_.size(); }

 private:
  static constexpr int kNobody = -1;
  enum class State { waiting, under_way, failed, delivered, dead };
  struct Entry {
    std::string number;
    std::string aggregate;
    unsigned partition{0};
    State state{State::waiting};
    Timestamp due{};
    std::optional<Timestamp> ready{};  ///< Since then neither order nor time holds it back.
    int relay{kNobody};                ///< It has begun the event, and has not been seen to record the outcome.
    int claimer{kNobody};              ///< It has claimed the row, and has not begun the event.
    Timestamp held_until{};            ///< A relay that was killed has it until then.
    Timestamp ended{};
    bool is_open{true};
    bool has_failed{false};
  };
  struct Slots {
    std::size_t busy{0};
    std::optional<Timestamp> free_since{};  ///< It is empty while all are busy, or the relay does not run.
    std::size_t ahead{0};
    Partitions partitions{0};
    std::deque<Timestamp> idle_steps{};  ///< Those of the last second, since anything has happened.
    Timestamp holds_retries_until{};
  };

  void make_ready(std::int64_t id, Timestamp since);
  void unready(std::int64_t id);
  void let_follower_go(std::int64_t id);
  void await_retry(std::int64_t id, Timestamp due);
  void forget_claim(Entry& entry);
  void close(Entry& entry);
  /// Returns whether the store has the outcome, and then goes on from what it has.
  [[nodiscard]] bool accept_record(std::int64_t id);
  [[nodiscard]] bool is_recorded(const Entry& entry, const Event& row);
  void note_news();
  void note_full(Slots& slots);

  const Setting& setting_;
  const Bounds bounds_;
  const bool is_ordered_;
  Timeline& timeline_;
  IEventRepository& rows_;
  std::map<std::int64_t, Entry> entries_;
  std::map<std::string, std::set<std::int64_t>> lines_;  ///< By aggregate, those that followers wait for.
  std::set<std::pair<Timestamp, std::int64_t>> ready_;
  std::vector<Slots> relays_;
  Timestamp excused_until_{};  ///< Until then a dead relay may hold the partition of any event.
  std::array<Timestamp, Partitions::kCount> in_line_until_{};
  std::size_t open_{0};
  std::size_t tries_{0};
  std::size_t commits_{0};
  Duration longest_wait_{0};
};

}  // namespace waybill::simulation::flow
