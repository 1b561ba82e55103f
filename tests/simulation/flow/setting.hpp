#pragma once
// What a seed decides for a history that is judged by time: the preset, the relays, the traffic and the receiver.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "simulation/preset.hpp"

namespace waybill::simulation::flow {

enum class Traffic { light, steady, bursts, backlog };

/// How long the receiver takes, and how many events in a thousand meet each trouble at their first try.
struct Habits {
  Duration usual{0};    ///< A delivery takes from half of this to half as much again.
  Duration timeout{0};  ///< The transport gives up after so long.
  int slow{0};          ///< It succeeds after 2 to 5 seconds.
  int hangs{0};         ///< It fails at the timeout.
  int late{0};          ///< It succeeds after the timeout, when its budget is nearly over.
  int fails{0};
  int rejected{0};
};

struct Setting : PresetRules {
  std::uint64_t seed{0};
  int relays{1};
  std::size_t slots{1};
  Duration store_takes{0};  ///< Each step needs so long.
  Traffic traffic{Traffic::light};
  int events{0};
  int hot_aggregates{0};  ///< Together they have four events in five. Without order, no two events share one.
  int delayed{0};         ///< So many events in a thousand are due up to 5 seconds after their append.
  Habits receiver{};
  std::optional<Duration> kill_at{};  ///< The first relay is killed then, and started again a second later.
  bool in_batches{false};             ///< The transport has no sender. No seed decides that.

  [[nodiscard]] static Setting draw(std::uint64_t seed);
  [[nodiscard]] std::string to_string() const;
};

}  // namespace waybill::simulation::flow
