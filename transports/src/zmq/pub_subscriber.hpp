#pragma once
// A subscriber of zmq+pub: the live stream, and a replay of what is missing from it.

#include <deque>
#include <optional>
#include <string>

#include "core/internal/memory_budget.hpp"
#include "waybill/transports/subscriber.hpp"
#include "zmq/live_stream.hpp"
#include "zmq/readiness.hpp"
#include "zmq/received.hpp"
#include "zmq/relay_link.hpp"
#include "zmq/subscriber_url.hpp"
#include "zmq/zmq_api.hpp"

namespace waybill::transports {

/// While something is missing it catches up: what comes live is held back until a replay has brought everything up to
/// it. Thread-confined.
class PubSubscriber final : public Subscriber {
 public:
  PubSubscriber(SubscriberUrl url, SubscriberOptions options, SubscriberCallbacks callbacks);

  std::size_t poll(Duration longest) override;
  void rewind(Timestamp time) override;
  [[nodiscard]] int descriptor() override { return readiness_.descriptor(); }
  [[nodiscard]] SubscriberStats stats() const override { return stats_; }
  [[nodiscard]] bool is_live() const override { return !catching_up_; }
  [[nodiscard]] std::optional<Bookmark> bookmark() const override { return bookmark_; }

 private:
  using SteadyClock = std::chrono::steady_clock;
  struct Held {
    ReceivedEvent event;
    std::uint64_t key{0};
  };

  /// Returns how long poll() may wait if no message comes.
  [[nodiscard]] Duration time_to_work() const;
  void read_live();
  void read_replay();
  /// `event` only lends its memory.
  void on_message(Frames& frames, ReceivedEvent& event);
  void on_heartbeat(const Heartbeat& beat);
  void on_answer(Frames& frames);
  void on_start(const ReplayStart& start);
  void on_end(const ReplayEnd& end);
  void on_replayed(Frames& frames);
  /// Everything up to `need` must be replayed before the live stream goes on.
  void catch_up(const std::optional<Position>& need);
  /// `base` is the sequence after which this subscriber hears the new epoch.
  void begin_epoch(std::int64_t base, const std::optional<Position>& position);
  void note_loss();
  void drop_held();
  void apply_rewind();
  void go_on_without_replay();
  void go_live();
  void hold(const ReceivedEvent& event, std::uint64_t key);
  void hand_out(const ReceivedEvent& event, std::uint64_t key);
  [[nodiscard]] bool has_passed(const std::string& epoch, const Position& position) const;
  void move_bookmark(const std::string& epoch, const Position& position);
  void learn_replay(const std::string& announced);
  [[nodiscard]] bool is_out_of_reach(const std::string& endpoint);
  void warn(const std::string& line) const;
  void ask_when_due();
  void grant_credit();
  void report_gap(const Gap& gap);

  SubscriberUrl url_;
  SubscriberOptions options_;
  SubscriberCallbacks callbacks_;
  SubscriberStats stats_;
  RelayLink live_;
  std::optional<RelayLink> replay_;
  std::string replay_endpoint_;  ///< of `replay_`; empty: none
  bool replay_known_{false};     ///< a heartbeat has said whether there is one
  bool told_{false};             ///< … and the user that none has come
  bool has_reached_replay_{false};
  bool told_of_replay_{false};  ///< the user knows that its path is not there

  LiveStream stream_;
  Readiness readiness_;
  Handover handover_{std::chrono::seconds{30}};
  std::optional<Bookmark> bookmark_;
  bool moved_{false};  ///< the bookmark, since it was told
  bool catching_up_{true};
  bool is_missing_events_{false};  ///< It decides whether a gap is reported if there is no replay.
  bool has_heard_epoch_{false};
  bool has_epoch_ended_{false};  ///< Its last heartbeat has come.
  std::optional<Position> need_;
  std::optional<Timestamp> rewind_to_;
  SteadyClock::time_point resume_at_{};  ///< After a callback has failed, no event is handed out before.
  std::deque<Held> held_;
  std::size_t held_bytes_{0};

  std::string request_;  ///< waiting for its end; empty: none
  std::uint64_t requests_{0};
  std::size_t budget_{queue_budget()};  ///< bytes that may be held
  std::int64_t window_{16};             ///< the most that may be on their way
  std::int64_t average_bytes_{4096};    ///< of a payload, lately
  std::int64_t credit_{0};              ///< events that may still come for it
  std::optional<Position> asked_from_;
  SteadyClock::time_point ask_at_{};
  SteadyClock::time_point answered_{};               ///< the last sign of an answer
  Duration answer_patience_;                         ///< before the request is made again
  Duration patience_{std::chrono::milliseconds{5}};  ///< before the next request
  SteadyClock::time_point heard_{};                  ///< anything live
};

}  // namespace waybill::transports
