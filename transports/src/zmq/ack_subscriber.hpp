#pragma once
// A named subscriber of zmq+ack.

#include <optional>
#include <string>

#include "waybill/transports/subscriber.hpp"
#include "zmq/readiness.hpp"
#include "zmq/received.hpp"
#include "zmq/relay_link.hpp"
#include "zmq/subscriber_url.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {

/// Acknowledges what its callback has taken, a range at a time, once `progress` has had its chance to keep it. An event
/// that comes again is acknowledged again and not handed out. Thread-confined.
class AckSubscriber final : public Subscriber {
 public:
  AckSubscriber(SubscriberUrl url, SubscriberOptions options, SubscriberCallbacks callbacks);

  std::size_t poll(Duration longest) override;
  [[nodiscard]] int descriptor() override { return readiness_.descriptor(); }
  [[nodiscard]] SubscriberStats stats() const override { return stats_; }
  [[nodiscard]] bool is_live() const override { return greeted_; }
  [[nodiscard]] std::optional<Bookmark> bookmark() const override { return bookmark_; }

 private:
  using SteadyClock = std::chrono::steady_clock;

  void connect();
  void say_hello();
  void on_message(Frames& frames);
  void on_event(Frames& frames);
  void acknowledge();
  void give_back();
  void tell_once(const std::string& line);
  void log(const std::string& line) const;

  SubscriberUrl url_;
  SubscriberOptions options_;
  SubscriberCallbacks callbacks_;
  SubscriberStats stats_;
  std::optional<RelayLink> link_;
  Readiness readiness_;
  /// A longer pause would make the relay call the subscriber away, and the event would never spend an attempt.
  Handover handover_{std::chrono::milliseconds{200}};
  std::optional<Bookmark> bookmark_;
  std::string epoch_;  ///< of what was taken and not acknowledged yet
  std::int64_t from_{0};
  std::int64_t upto_{0};  ///< 0: nothing
  SteadyClock::time_point next_hello_{};
  SteadyClock::time_point acknowledged_{};  ///< the last time
  SteadyClock::time_point born_{SteadyClock::now()};
  bool greeted_{false};  ///< the relay has answered a hello
  bool told_{false};     ///< … and the user that it does not, or refuses us
};

}  // namespace waybill::transports
