#pragma once
// A relay of zmq+ack without a store, and subscribers that acknowledge.

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "support/catch.hpp"
#include "support/process.hpp"
#include "support/temp_dir.hpp"
#include "transports/sample_events.hpp"
#include "waybill/transports/subscriber.hpp"
#include "waybill/transports/zmq.hpp"

namespace waybill::test {

/// A subscriber in a thread of its own, until it is destroyed.
class Member {
 public:
  using Take = std::function<void(const ReceivedEvent&)>;

  Member(const std::string& url, const std::string& name, Take take = {}) {
    SubscriberOptions options;
    options.name = name;
    SubscriberCallbacks callbacks;
    callbacks.event = [this, take = std::move(take)](const ReceivedEvent& event) {
      if (take) take(event);
      const std::lock_guard lock(mutex_);
      numbers_.push_back(event.event_no);
    };
    subscriber_ = make_subscriber(url, options, callbacks);
    thread_ = std::thread([this] {
      while (!subscriber_->stopped()) {
        try {
          subscriber_->poll(std::chrono::milliseconds{20});
        } catch (const std::exception&) {
          ++refused;
        }
      }
    });
  }
  ~Member() {
    subscriber_->stop();
    thread_.join();
  }
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  [[nodiscard]] std::vector<std::string> numbers() {
    const std::lock_guard lock(mutex_);
    return numbers_;
  }
  std::atomic<int> refused{0};

 private:
  std::mutex mutex_;
  std::vector<std::string> numbers_;
  std::unique_ptr<Subscriber> subscriber_;
  std::thread thread_;
};

class AckBed {
 public:
  explicit AckBed(std::vector<std::string> required, std::size_t quorum = 0, ZmqAckOptions options = hasty()) {
    options.endpoint = "ipc://" + (dir_.path() / "ack").string();
    options.required = std::move(required);
    options.quorum = quorum;
    transport = make_zmq_ack_transport(options);
  }
  [[nodiscard]] static ZmqAckOptions hasty() {
    ZmqAckOptions options;
    options.resend = std::chrono::milliseconds{100};
    return options;
  }
  [[nodiscard]] std::string url() const { return "zmq+ack+ipc://" + (dir_.path() / "ack").string(); }
  /// Delivers until it is not for want of a subscriber: they need a moment to connect.
  std::vector<Outcome> deliver(const std::vector<Event>& events, Duration budget = kBudget) {
    std::vector<Outcome> outcomes;
    const bool there = eventually([&] {
      outcomes = transport->deliver(events, budget);
      return outcomes.front().kind != Outcome::Kind::unavailable;
    });
    REQUIRE(there);
    return outcomes;
  }

  void wait_for_members() { (void)deliver({sample_event("hello", "hello")}); }

  std::unique_ptr<ITransport> transport;

 private:
  TempDir dir_{"waybill-ack"};
};

}  // namespace waybill::test
