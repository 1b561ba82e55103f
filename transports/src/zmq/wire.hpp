#pragma once
// The messages between publisher and subscriber: docs/reference/zeromq-protocol.md describes them for any language.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/published.hpp"

namespace waybill::transports {

/// Topics that begin so are ours.
inline constexpr std::string_view kHeartbeatTopic = "waybill.heartbeat";

/// First frames of the messages on the replay and the ack socket.
namespace kind {
inline constexpr std::string_view kEvent = "event";
inline constexpr std::string_view kStart = "start";
inline constexpr std::string_view kEnd = "end";
inline constexpr std::string_view kError = "error";
inline constexpr std::string_view kWelcome = "welcome";
}  // namespace kind

/// Whoever has everything up to there gets the event at `position` next.
[[nodiscard]] inline Position just_before(const Position& position) {
  const auto id = static_cast<std::int64_t>(static_cast<std::uint64_t>(position.id) - 1);
  return {position.id == 0 ? position.time - Duration{1} : position.time, id};
}

/// What a publisher adds to an event's attributes.
struct Place {
  std::string epoch;         ///< which run of the publisher
  std::int64_t sequence{0};  ///< 1, 2, 3 … within the epoch; 0: replayed
  std::int64_t previous{0};  ///< the sequence of the message before on this topic; 0: none
  Position position{};       ///< in the order of publication
  std::string event_no;      ///< the attribute `id`
  /// It is the same when a relay repeats an event after a crash, and differs when the event is sent again on purpose.
  /// A store that is made anew or restored uses numbers and ids again, so the event's time is a part of it. It is never
  /// 0. Among 100,000 events, one in 10^14 is taken for another.
  std::uint64_t key{0};
};
/// Adds the attribute `waybillqueued` for a claimed event that was queued by a resend or for a subscription. It names
/// that queueing, and so is the same for all attempts.
void add_queueing(const Event& event, std::string& attributes);
/// nullopt: not the attributes of an event of ours.
[[nodiscard]] std::optional<Place> parse_place(std::string_view attributes);

/// Returns whether the position is a Heartbeat::start. That is a reading of a clock, which may be set back before the
/// epoch's first event, so it vouches for no event of its epoch.
[[nodiscard]] inline bool is_start(const Position& position) noexcept { return position.id == 0; }

/// Sent each second, and to a newcomer at once.
struct Heartbeat {
  std::string epoch;
  std::int64_t beat{0};              ///< 1, 2, 3 … within the epoch: a missing one says that something was lost
  std::int64_t sequence{0};          ///< of the last event
  std::optional<Position> position;  ///< of the last event; none in this epoch so far: nullopt
  std::string replay;                ///< endpoint of the replay socket; empty: no replay
  std::vector<std::pair<std::string, std::int64_t>> topics;  ///< published since the last beat, with the last sequence
  bool more{false};                                          ///< there were more topics than are listed
  /// Stands in for a missing `position`: all that this publisher will send lies behind it.
  std::optional<Position> start{};
  bool last{false};  ///< The publisher ends, so its epoch has no further event.
};
[[nodiscard]] std::string to_text(const Heartbeat& heartbeat);
[[nodiscard]] std::optional<Heartbeat> parse_heartbeat(std::string_view text);

/// `{"type":"replay",…}`: send me what I missed. `{"type":"credit",…}`: I can take so many more.
struct ReplayRequest {
  bool is_credit{false};
  std::string request;            ///< the client's name for it; comes back with every answer
  std::string epoch;              ///< of `after`; may be empty
  std::optional<Position> after;  ///< nullopt: from the start of the epoch
  std::vector<std::string> topics;
  std::int64_t credit{0};  ///< events the client is ready to take
};
[[nodiscard]] std::string to_text(const ReplayRequest& request);
/// nullopt with `error` set to what is wrong.
[[nodiscard]] std::optional<ReplayRequest> parse_request(std::string_view text, std::string& error);

/// The end of an answer: everything up to `position` has been sent.
struct ReplayEnd {
  std::string epoch;
  std::optional<Position> position;  ///< nullopt: the publisher has published nothing in this epoch
};
[[nodiscard]] std::string to_text(const ReplayEnd& end);
[[nodiscard]] std::optional<ReplayEnd> parse_end(std::string_view text);

/// The beginning of an answer: what is wanted may be gone, the oldest that is there.
struct ReplayStart {
  bool gone{false};
  std::optional<Position> oldest;
};
[[nodiscard]] std::string to_text(const ReplayStart& start);
[[nodiscard]] std::optional<ReplayStart> parse_start(std::string_view text);

/// `{"message":…}`
[[nodiscard]] std::string error_text(std::string_view message);
[[nodiscard]] std::string parse_error(std::string_view text);

/// From a named subscriber of zmq+ack: `{"type":"hello","name":…}`, again each second, and `{"type":"ack","upto":…}`.
struct AckMessage {
  bool is_hello{false};
  std::string name;      ///< hello
  std::string epoch;     ///< ack
  std::int64_t from{0};  ///< ack: the range of sequences
  std::int64_t upto{0};
};
[[nodiscard]] std::string to_text(const AckMessage& message);
[[nodiscard]] std::optional<AckMessage> parse_ack(std::string_view text);

/// Attributes without what a publisher adds, and the payload as `data`: a CloudEvent on one line.
[[nodiscard]] std::string join_cloudevent(std::string_view attributes, std::string_view payload);

/// A name for a new epoch: 16 hexadecimal digits by chance.
[[nodiscard]] std::string new_epoch();

}  // namespace waybill::transports
