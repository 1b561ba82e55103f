#pragma once
// A RelayService on a watched store, with destinations and a source that tests play, in virtual time.

#include <atomic>

#include "relay_service/watched_store.hpp"
#include "support/in_virtual_time.hpp"
#include "support/patience.hpp"
#include "support/text.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::test {

/// Lines that several threads add. Thread-safe.
class SharedLines {
 public:
  void add(std::string_view line);
  /// Returns how many lines contain `part`.
  [[nodiscard]] int count(std::string_view part = {}) const;

 private:
  mutable std::mutex mutex_;
  std::vector<std::string> lines_;
};

/// Holds a thread at one place until the test lets it go on. Thread-safe.
class Hold {
 public:
  void wait() {
    reached_ = true;
    (void)eventually([this] { return released_.load(); });
  }
  /// Waits until a thread is held.
  [[nodiscard]] bool is_reached() const {
    return eventually([this] { return reached_.load(); });
  }
  void release() { released_ = true; }

 private:
  std::atomic<bool> reached_{false};
  std::atomic<bool> released_{false};
};

/// Returns a source that brings no events. It asks `status`, unless that is empty, how it is doing.
[[nodiscard]] Source idle_source(std::function<SourceStatus()> status = {});

/// Use with TEST_CASE_METHOD. At first the store has one route for all events, and no URL leads outside the test.
class ServiceFixture : InVirtualTime, public WatchedStore {
 public:
  ServiceFixture();

  [[nodiscard]] ServedStore& served() { return options.stores.front(); }
  /// Lets the service deliver to subscriptions too. They answer as the routes do.
  void serve_subscriptions();
  ServiceReport drain() { return RelayService(options, connectors).drain(); }
  /// Starts a service and waits until it has taken its first look at the store, which ends with the history.
  void start_and_settle(RelayService& service);
  static void stop_and_wait(RelayService& service);
  /// Waits until the destinations have taken so many events.
  [[nodiscard]] bool has_delivered(int events) const;

  ServiceOptions options;
  Connectors connectors;
  std::function<Outcome(const Event&)> answer;  ///< If it is empty, all is delivered.
  std::string gone_for_good;                    ///< ITransport::finished(), once an event has been delivered.
  SharedLines delivered;                        ///< Each line is an event's number.
  SharedLines log;
};

}  // namespace waybill::test
