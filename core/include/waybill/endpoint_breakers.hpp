#pragma once
// A breaker for each endpoint of a destination that has failed. A value driven by the caller's clock.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "waybill/breaker.hpp"
#include "waybill/transport.hpp"

namespace waybill {

struct PausedEndpoint {
  std::string name;  ///< Endpoint::name()
  Timestamp since{};
  Timestamp next_try{};  ///< at the earliest
  std::string error;
  bool operator==(const PausedEndpoint&) const = default;
};

/// What is known of a destination.
struct DestinationState {
  /// Empty: it is up, as far as anybody knows. Also set while no endpoint has dealt with an event since one was paused.
  std::optional<Timestamp> down_since;
  std::optional<Timestamp> next_try;  ///< while it is down
  std::string last_error;             ///< why an event was not delivered, the last time; empty: never
  std::optional<Timestamp> last_error_time;
  std::size_t endpoints_paused{0};
  std::vector<PausedEndpoint> endpoints{};  ///< the first 20 of them
  bool operator==(const DestinationState&) const = default;
};

/// Pauses, probes and ramps up each endpoint alone. Thread-compatible.
///
/// Failures that may be the whole host's (Outcome::maybe_all) can't be told from an endpoint's until some endpoint
/// answers. Until then those endpoints take turns at one probe.
class EndpointBreakers {
 public:
  static constexpr std::size_t kMost = 10'000;  ///< endpoints that are remembered

  /// What a batch has shown.
  struct News {
    bool answered{false};                ///< the host is up
    bool all_down{false};                ///< so many endpoints in a row were silent that it is the host
    std::vector<PausedEndpoint> paused;  ///< they were up before
    std::vector<std::string> back;
  };

  explicit EndpointBreakers(BreakerOptions options = {}) : options_(options), turns_(options) {}

  /// For a claim of `batch` events; nullptr when all endpoints are up.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> limits(std::size_t batch, Timestamp now);
  /// The places of claimed events that may not go, for what other workers did since limits(). Probes among the others
  /// count as under way until report().
  [[nodiscard]] std::vector<std::size_t> screen(std::span<const Event> events, Timestamp now);
  /// Outcomes beyond the events speak of the host only.
  [[nodiscard]] News report(std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now);
  /// Each endpoint may be probed now, without waiting for its turn.
  void end_pauses(Timestamp now) noexcept;

  [[nodiscard]] bool remembers(const Event& event) const;
  /// When the next pause ends.
  [[nodiscard]] std::optional<Timestamp> next_probe(Timestamp now) const;
  void describe(DestinationState& state) const;

 private:
  struct Entry {
    Breaker breaker;
    std::optional<Timestamp> down_since{};  ///< empty: on its ramp
    std::string error{};
    bool maybe_all{false};
    Timestamp heard{};
    std::optional<Timestamp> probed{};  ///< since when a probe is under way
  };
  using Entries = std::map<Endpoint, Entry>;

  [[nodiscard]] std::size_t allowance(const Entries::value_type& one, Timestamp now) const;
  [[nodiscard]] PausedEndpoint shown(const Entries::value_type& one) const;
  void pass_turn(Timestamp now);
  void sort_out(std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now, News& news);
  void pause(const Endpoint& endpoint, const Outcome& outcome, Timestamp now, News& news);
  void resume(const Endpoint& endpoint, Timestamp now, News& news);

  BreakerOptions options_;
  EndpointFields fields_;
  Entries entries_;
  std::uint64_t recoveries_{0};
  Breaker turns_;                           ///< closed while the host answers; else it says when the next turn begins
  Endpoint turn_;                           ///< whose turn it is, or was last
  bool turn_open_{false};                   ///< its probe has not failed yet
  bool newcomer_next_{false};               ///< the next turn is left to an endpoint that is not paused
  std::size_t silent_{0};                   ///< endpoints that fell silent since the host's last answer
  std::optional<Timestamp> nothing_since_;  ///< the first pause since an event was last dealt with
};

}  // namespace waybill
