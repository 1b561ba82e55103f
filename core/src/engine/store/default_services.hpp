#pragma once
// The services of a store that implements only the eleven functions of IEventRepository.

#include <condition_variable>
#include <mutex>

#include "core/internal/ages.hpp"
#include "core/internal/clock_watch.hpp"
#include "core/internal/store_services.hpp"

namespace waybill::detail {

/// Adds to StoreServices what the built-in stores do within their own transactions: it records what a purge removes,
/// and corrects times after the clock was set. Thread-confined, except for wake().
class DefaultServices final : public StoreServices {
 public:
  using StoreServices::StoreServices;

  // These four are the default bodies of IEventRepository's functions.
  [[nodiscard]] std::vector<ExpiredLease> expired(std::size_t limit);
  [[nodiscard]] PublishedPage published(const PublishedRequest& request);
  bool wait_for_work(Duration timeout);
  void wake() noexcept;

  std::size_t waits_ahead() override;
  std::size_t purge_through(IEventRepository& outer, PurgeRequest request) override;
  std::size_t count_due(Removal removal, Timestamp before, std::size_t most) override;
  Timestamp position_time(Timestamp now) override;
  bool has_undated() override { return !wrong_times_.ended_ranges(repository_.now()).empty(); }

 private:
  void learn_past_times(Timestamp now);
  void start_ages();

  ClockWatch clock_watch_{nullptr};
  WrongTimesLog wrong_times_{repository_};
  std::optional<Timestamp> last_recovery_;
  std::optional<Timestamp> last_position_;  ///< It is set once this connection knows that the store is replayed.

  std::mutex wake_mutex_;
  std::condition_variable woken_;
  bool is_woken_{false};
};

}  // namespace waybill::detail
