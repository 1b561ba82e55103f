#pragma once
// An in-memory store whose calls a test can count, delay and make fail.

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "core/internal/store_services.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "support/store_calls.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/error.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/store.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {

using namespace std::chrono_literals;

/// The calls of all watched connections to one store. Thread-safe.
///
/// A call goes by the name of its method, or is `connect`. Notes are `read` and `write`, alone and as in `read routes`.
/// `has read NAME` comes when the store has answered and the caller does not know the answer yet.
class StoreCalls {
 public:
  [[nodiscard]] int count(const std::string& call) const;
  void reset_counts();
  /// `action` runs before each such call, on the caller's thread. An empty one ends that.
  void on(const std::string& call, std::function<void()> action);
  /// The same for the next such call only.
  void once(const std::string& call, std::function<void()> action);
  void fail(const std::string& call, ErrorCode code);
  void reach(const std::string& call);

 private:
  mutable std::mutex mutex_;
  std::map<std::string, int> counts_;
  std::map<std::string, std::function<void()>> actions_;
};

/// A connection that says other things of its store than the rest do.
class ConnectionWithTraits final : public ForwardingRepository {
 public:
  ConnectionWithTraits(std::unique_ptr<IEventRepository> connection, StoreTraits own)
      : ForwardingRepository(std::move(connection)), own_(std::move(own)) {}

  [[nodiscard]] StoreTraits store_traits() const override { return own_; }

 private:
  StoreTraits own_;
};

/// Returns the text of the ConfigError that the call throws, or `accepted`.
[[nodiscard]] std::string refusal_of(const std::function<void()>& call);

/// Use with TEST_CASE_METHOD. The helpers work on `plain`, so only the calls of the code under test are counted.
class WatchedStore {
 public:
  WatchedStore();

  void append(const NewEvent& event);
  void append_numbered(const Numbers& numbers);
  /// Appends an event and lets its first attempt end so. No other event may be due.
  void attempt(const NewEvent& event, Command command, const std::string& reason = {});
  /// Adds a subscription to all later events.
  void subscribe(const std::string& name);
  /// Queues the new events for the subscription, and lets it refuse them for good.
  void reject_deliveries(const std::string& name, const std::string& reason);
  /// Records routes with these patterns and the URL `test:`, as a relay does.
  void record_routes(const std::vector<std::string>& patterns);
  /// Adds a relay to the store's list. `members` are further ones of its JSON object, each after a comma.
  void list_relay(const std::string& owner, const std::string& pattern, const std::string& members = {});
  [[nodiscard]] Status status_of(const std::string& number);

  std::shared_ptr<ManualClock> clock{std::make_shared<ManualClock>()};
  std::shared_ptr<MemoryDatabase> database;
  StoreCalls calls;
  StoreTraits traits;                    ///< What the watched connections say of the store.
  detail::StoreServices* care{nullptr};  ///< If it is set, it answers their questions of maintenance and of news.
  Store watched;
  std::unique_ptr<IEventRepository> store;  ///< A watched connection.
  std::unique_ptr<IEventRepository> plain;  ///< A connection that is not watched.

 private:
  std::string relays_;
  int relay_ids_{0};
};

}  // namespace waybill::test
