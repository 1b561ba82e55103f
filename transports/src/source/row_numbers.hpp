#pragma once
// Different rows are different events, even if their keys are equal. A row keeps its number unless the store has that
// for another row. It then gets a suffix, which is the same whenever it is read.

#include <mutex>

#include "waybill/change_log.hpp"
#include "waybill/detail/checked_event.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Where an event's row was read.
struct RowOrigin {
  std::string home{};  ///< As LogEvent::home. If it is empty, the number alone names the event.
  bool is_logged{false};
};

/// Thread-confined. Throws the StorageError of the store.
class RowNumbers {
 public:
  /// The home of a row that is told from others by its content only.
  static constexpr const char* kUnknownHome = "?";

  explicit RowNumbers(IEventRepository& store);

  /// Hold this from assign() until the events are stored, so that no other source of the process takes their numbers.
  [[nodiscard]] std::unique_lock<std::mutex> lock() const { return std::unique_lock(mutex_); }
  /// Gives the events from `first` on, one for each origin, their numbers, and records their homes. Returns for each
  /// whether its number was still free.
  std::vector<bool> assign(detail::CheckedBatch& batch, std::size_t first, std::span<const RowOrigin> origins);
  /// Returns whether it is the first home that the store has had. Its events need no header to say so.
  [[nodiscard]] bool is_first(const std::string& home);

 private:
  [[nodiscard]] std::string home_of(const Event& stored) const;

  IEventRepository& store_;
  std::mutex& mutex_;
  std::string first_home_;
  std::int64_t last_unknown_{INT64_MAX};  ///< The events up to this id were stored before any home was recorded.
};

}  // namespace waybill::input
