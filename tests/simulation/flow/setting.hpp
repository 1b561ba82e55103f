#pragma once
// What a seed decides for a history that is judged by time: the preset, the relays, the traffic and the receiver.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/event_repository.hpp"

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

struct Setting {
  std::uint64_t seed{0};
  std::string_view preset;  ///< It is empty for a store without rules.
  bool claims{false};       ///< The table can't be written once, whatever the preset says.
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

  /// Returns the rule's value in the preset, or its default.
  [[nodiscard]] std::string_view rule(std::string_view name) const;
  [[nodiscard]] bool is_ordered() const { return rule("order") == "aggregate"; }
  [[nodiscard]] bool skips_dead() const { return rule("dead-head") == "skip"; }
  [[nodiscard]] bool writes_once() const { return !claims && rule("write-once") == "yes"; }
  [[nodiscard]] Duration record_within() const {
    return std::chrono::milliseconds{rule("profile") == "device" ? 1000 : 250};
  }
};

// The defaults of a relay.
inline constexpr Duration kLease = std::chrono::seconds{30};
inline constexpr Duration kPollAndRecovery = std::chrono::seconds{1};

}  // namespace waybill::simulation::flow
