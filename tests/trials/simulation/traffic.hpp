#pragma once
// Which events are written when.

#include <string>
#include <vector>

#include "simulation/chance.hpp"
#include "simulation/clock.hpp"

namespace waybill::simulation {

/// Receivers that have bad events fail all those of aggregates whose ids begin so.
inline constexpr std::string_view kBadAggregate = "bad-";

struct PlannedEvent {
  Duration at{0};
  std::string aggregate;
  const char* topic{""};
};

struct Traffic {
  enum class Shape { lonely, steady, bursts, backlog };

  Shape shape{Shape::steady};
  Duration length{0};  ///< Events come for so long.
  int events{0};
  int aggregates{0};
  bool has_large_aggregate{false};  ///< Four or nine events in ten belong to one.
  bool mixes_topics{false};         ///< Otherwise all events of an aggregate have the same topic.
  int bad{0};                       ///< So many aggregates in a thousand are bad.
  bool bad_come_together{false};    ///< Their events come in one burst, as from a wrong import.
  int delayed{0};                   ///< So many events in a thousand are due up to a minute later.

  /// `load` scales the number of events; see kUsualLoad.
  [[nodiscard]] static Traffic draw(Chance& chance, int load);
  /// Returns the events in the order of their times.
  [[nodiscard]] std::vector<PlannedEvent> plan(Chance& chance) const;
  /// Returns how many aggregates may have several events.
  [[nodiscard]] int aggregates_with_followers() const { return aggregates < events ? aggregates : has_large_aggregate; }
  [[nodiscard]] std::string to_string() const;
};

}  // namespace waybill::simulation
