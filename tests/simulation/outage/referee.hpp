#pragma once
// Judges a history with an outage by what the receiver sees and by the rows. README.md has the bounds.

#include <deque>
#include <map>

#include "simulation/outage/setting.hpp"

namespace waybill::simulation::outage {

inline constexpr const char* kSubscription = "receiver";

/// It throws Violation, also from the actions that it plans for its deadlines.
class Referee {
 public:
  Referee(const Setting& setting, Timeline& timeline, IEventRepository& store);

  void appended(std::size_t place);
  void begun(std::size_t place);
  void ended(std::size_t place, const Outcome& outcome);
  void stepped();
  void check_deaths();

  /// Returns whether a good event waits that no bad one blocks.
  [[nodiscard]] bool awaits_delivery() const { return awaited_ > 0; }
  [[nodiscard]] bool is_over() const;
  [[nodiscard]] std::size_t deaths() const { return deaths_; }
  /// Returns for how long no event has been appended or delivered.
  [[nodiscard]] Duration quiet_for() const { return timeline_.now() - stirred_at_; }

 private:
  struct Record {
    bool is_blocked{false};  ///< It was appended behind a bad event, and has no deadline.
    bool is_done{false};     ///< It has arrived or died.
    Timestamp turn{};        ///< The slots can have reached it by then, if all is well.
    int requests{0};
    Timestamp first_try{};
    Timestamp last_try{};
  };
  struct Deadline {
    const char* check;
    Timestamp at;
  };

  [[nodiscard]] Deadline deadline_of(std::size_t place) const;
  void check_order(std::size_t place);
  void watch(std::size_t place);
  [[nodiscard]] std::vector<Event> rows(const EventFilter& filter) const;
  [[nodiscard]] std::string describe(std::size_t place) const;

  const Setting& setting_;
  Timeline& timeline_;
  IEventRepository& store_;
  Duration bound_;
  const Duration slots_need_;
  const std::size_t most_failures_;
  std::vector<Record> records_;
  std::map<std::string, std::deque<std::size_t>> unfinished_;  ///< The key is the aggregate.
  Timestamp well_at_;  ///< The trouble is over then, and so is each Retry-After.
  Timestamp stirred_at_{Timeline::kStart};
  Timestamp slots_free_at_{};  ///< By then the slots could have tried each event so far once.
  std::optional<Timestamp> resumed_at_;
  std::size_t awaited_{0};
  std::size_t doomed_{0};
  std::size_t deaths_{0};
  std::size_t failures_{0};
  Timestamp counted_since_{};
  int idle_steps_{0};
};

}  // namespace waybill::simulation::outage
