#pragma once
// The work that both sides of a benchmark do, Waybill and the hand-written baseline: append events, claim them, and
// record them as delivered.

#include <cstddef>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "waybill/event.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/url.hpp"
#include "waybill/write_once.hpp"

namespace waybill::bench {

class DatabaseServer;

inline constexpr std::size_t kClaimBatchSize = 100;  ///< The events of one claim, the smallest default of a relay.

/// A connection to one store, which the destructor closes.
class OutboxLoop {
 public:
  virtual ~OutboxLoop() = default;
  /// Appends the events in one transaction.
  virtual void append(std::span<const NewEvent> events) = 0;
  /// Runs one step of a relay whose transport accepts everything, and returns the number of claimed events.
  virtual std::size_t relay_batch(std::size_t limit) = 0;
  /// Settles what the last relay_batch() claimed and has not settled yet.
  virtual void finish() = 0;
};

/// The store under test. Like Relay, it settles the last batch and claims the next in one call. Like the baselines, it
/// claims without order.
class WaybillLoop final : public OutboxLoop {
 public:
  explicit WaybillLoop(std::unique_ptr<IEventRepository> repository, Ordering ordering = Ordering::none)
      : repository_(std::move(repository)), ordering_(ordering) {}
  void append(std::span<const NewEvent> events) override;
  std::size_t relay_batch(std::size_t limit) override;
  void finish() override;
  [[nodiscard]] IEventRepository& repository() noexcept { return *repository_; }

 private:
  std::unique_ptr<IEventRepository> repository_;
  Ordering ordering_;
  std::vector<Settlement> pending_settlements_;
};

/// Creates and opens stores that have the options of one URL, each in its own file, database or schema.
class BenchStoreFactory {
 public:
  explicit BenchStoreFactory(Url url);
  [[nodiscard]] bool is_sqlite() const { return url_.scheme == "sqlite"; }
  /// Returns nullptr for a store that has no server.
  [[nodiscard]] DatabaseServer* server() const noexcept { return server_.get(); }
  [[nodiscard]] std::string url_of(const std::filesystem::path& file) const;
  /// Creates the store as `waybill init` does.
  void create(const std::filesystem::path& file) const;
  void remove(const std::filesystem::path& file) const noexcept;
  [[nodiscard]] std::unique_ptr<IEventRepository> open(const std::filesystem::path& file) const;
  /// Returns a copy for one relay on one file, whose connections write each row once if `write_once` is set.
  /// For `purge` see WriteOnceOptions.
  [[nodiscard]] BenchStoreFactory with_write_once(bool write_once, bool purge = false) const;
  [[nodiscard]] const Url& url() const noexcept { return url_; }

 private:
  Url url_;
  std::shared_ptr<DatabaseServer> server_;
  std::optional<WriteOnce> write_once_;
};

/// Claims without order, as the hand-written baselines do.
[[nodiscard]] ClaimRequest unordered_claim_request(std::size_t limit);
/// Claims in order by aggregate, as a relay does by default.
[[nodiscard]] ClaimRequest ordered_claim_request(std::size_t limit);
/// Returns settlements that record all the events as delivered.
[[nodiscard]] std::vector<Settlement> delivered_settlements(std::span<const Event> events);
/// Claims and settles exactly `events` events. Throws std::runtime_error if the backlog has fewer.
void deliver_event_count(OutboxLoop& loop, std::size_t events, std::size_t batch);
/// Returns `url` with the option set to `value`, in place of any value that it had.
[[nodiscard]] Url with_option(Url url, const std::string& name, const std::string& value);

}  // namespace waybill::bench
