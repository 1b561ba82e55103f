#pragma once
// What a seed decides for a history with an outage: the relays, the trouble, each event and each restart.

#include <vector>

#include "simulation/preset.hpp"

namespace waybill::simulation::outage {

/// The receiver answers as with HTTP 500, refuses the connection, or answers as with HTTP 503.
enum class Trouble { fails, refuses, busy };
enum class Traffic { lonely, backlog, steady };

inline constexpr Timestamp kTroubleBegins = Timeline::kStart + std::chrono::minutes{1};
inline constexpr Duration kStepTakes = std::chrono::milliseconds{1};

struct PlannedEvent {
  Timestamp at{};
  std::string aggregate{};
  bool is_bad{false};     ///< Each of its requests fails.
  bool is_spared{false};  ///< It goes to the healthy endpoint.
};

struct Restart {
  Timestamp at{};
  std::size_t relay{0};
};

struct Setting : PresetRules {
  std::uint64_t seed{0};
  bool subscribes{false};  ///< The destination is a subscription, and not a route.
  std::size_t relays{1};
  std::size_t slots{1};
  Duration answer_takes{0};  ///< An answer takes from half of this to all of it.
  Trouble trouble{Trouble::fails};
  Duration length{0};
  std::optional<Duration> retry_after{};
  bool of_endpoint{false};  ///< One of two topics has the trouble.
  Traffic traffic{Traffic::lonely};
  int aggregates{1};
  int bad_events{0};
  bool awaits_death{false};            ///< The history goes on for the days that the bad events need to die.
  std::vector<PlannedEvent> events{};  ///< They are in the order of time, and their numbers count from 1.
  std::vector<Restart> restarts{};     ///< They are in the order of time.

  [[nodiscard]] static Setting draw(std::uint64_t seed);
  [[nodiscard]] std::string to_string() const;

  [[nodiscard]] Timestamp trouble_ends() const { return kTroubleBegins + length; }
  [[nodiscard]] bool is_troubled(const PlannedEvent& event, Timestamp now) const {
    return !event.is_spared && now >= kTroubleBegins && now < trouble_ends();
  }
  /// Tells a time by its distance from the trouble's beginning or end, as in "end+2.500s".
  [[nodiscard]] std::string when(Timestamp time) const;
};

[[nodiscard]] std::string in_seconds(Duration length);
/// Returns the event's place in Setting::events.
[[nodiscard]] inline std::size_t place_of(const Event& event) { return std::stoul(event.event_no) - 1; }

}  // namespace waybill::simulation::outage
