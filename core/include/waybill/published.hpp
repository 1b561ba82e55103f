#pragma once
// What was delivered, in the order in which it was published: what a replay is served from.

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/routing.hpp"

namespace waybill {

/// Where an event stands in the order of publication. A claim writes its time to all its events before any of them is
/// published, and within a claim events go by id: so (time of the claim, id) is that order, and an event that is
/// published again (its relay died before it could say so) moves to its new place. Once a store has been asked for
/// published(), a claim under a clock that was set back takes the time just behind the last position.
struct Position {
  Timestamp time{};
  std::int64_t id{0};
  bool operator==(const Position&) const = default;
  /// Ids count without a sign: MySQL's go on beyond 2^63.
  constexpr std::strong_ordering operator<=>(const Position& other) const {
    if (time != other.time) return time <=> other.time;
    return static_cast<std::uint64_t>(id) <=> static_cast<std::uint64_t>(other.id);
  }
};

/// `MICROSECONDS.ID`: microseconds since 1970-01-01 UTC.
[[nodiscard]] std::string to_string(const Position& position);
/// nullopt when it is anything else.
[[nodiscard]] std::optional<Position> parse_position(std::string_view text);
[[nodiscard]] inline Position position_of(const Event& event) {
  return {event.last_publish_time.value_or(Timestamp{}), event.id};
}

struct PublishedRequest {
  Position after{};                     ///< the page begins behind it; {}: with the first there is
  RouteFilter routes{};                 ///< empty: every event
  std::vector<std::string> prefixes{};  ///< of topics (an event without one has the topic ""); empty: every topic
  std::string owner;                    ///< the claimer that publishes now; empty: none
  std::size_t limit{500};               ///< events looked at, from 1
  std::size_t max_bytes{4U << 20};      ///< of those: the page ends with the one that reaches them; 0: no bound
};

struct PublishedPage {
  std::vector<Event> events{};  ///< succeeded and not archived, by position
  Position seen{};              ///< how far was looked: the next page begins behind it
  bool more{false};             ///< there may be events behind `seen`
  std::optional<Position>
      in_progress{};                 ///< the first event of these routes that `owner` holds; looked up before `events`
  std::optional<Position> oldest{};  ///< of the succeeded events that are still there
  bool complete{true};               ///< false: events behind `after` were archived or purged, of whatever route
};

/// True when the event is one that the request asks for.
[[nodiscard]] bool is_wanted(const PublishedRequest& request, const EventContent& event) noexcept;

}  // namespace waybill
