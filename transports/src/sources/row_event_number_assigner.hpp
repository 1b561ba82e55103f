#pragma once
// Gives different rows different event numbers, even if their keys are equal.
//
// An event number that is only a row's key is not unique. Another table may have the same key, and so may the same
// table after a TRUNCATE. The store would drop the second row as a repetition, or refuse it as a conflict. So each such
// row has a table epoch, or "home" (LogEvent::home), which identifies its table and the time since that was emptied.
//
// A stored event is the same row only if its content and its home match. A row keeps its number unless the store has
// that number for another row. It then gets a suffix that is derived from its content and its home, so that a
// repetition of the row gets the same suffix.
//
// A number that the application has chosen can recur in another shard too. Its home is the table alone, within which
// the store decides as for any writer whether a second row is a repetition or a conflict.

#include <array>
#include <mutex>
#include <string>
#include <vector>

#include "core/internal/checked_event.hpp"
#include "waybill/change_log.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Where an event's row was read.
struct RowOrigin {
  std::string table_epoch{};  ///< As LogEvent::home. If it is empty, the number alone names the event.
  bool is_from_log{false};    ///< The row was read from the log, and not from the table.
};

/// Assigns those numbers for one store. Thread-confined. Throws the StorageError of the store.
class RowEventNumberAssigner {
 public:
  /// The home of a row that is told from others by its content only.
  static constexpr const char* kUnknownTableEpoch = "?";

  explicit RowEventNumberAssigner(IEventRepository& store);

  /// Hold this from assign() until the events are stored, so that no other source of the process takes their numbers.
  [[nodiscard]] std::unique_lock<std::mutex> lock() const { return std::unique_lock(mutex_); }
  /// Gives the events from `first` on, one for each origin, their numbers, and records their homes. Returns for each
  /// whether its number was still free.
  std::vector<bool> assign(detail::CheckedBatch& batch, std::size_t first, std::span<const RowOrigin> origins);
  /// Returns the keys under which an inbox may have recorded a row of this home, whose event has the key `key`. The
  /// first one is that under which it is to be recorded.
  [[nodiscard]] std::vector<std::string> inbox_keys(const std::string& key, const std::string& home);

 private:
  /// The first home of its kind that the store has had, which a note records. Events of that home need no
  /// header to name it, so a source with a single table adds none.
  struct FirstHome {
    std::string home;
    std::int64_t last_id_before{INT64_MAX};  ///< The events up to this id were stored before it was recorded.
  };

  [[nodiscard]] const FirstHome& first_home_like(const std::string& home);
  [[nodiscard]] std::string home_of(const Event& stored, const std::string& like);

  IEventRepository& store_;
  std::mutex& mutex_;
  std::array<FirstHome, 2> first_homes_;  ///< For keys, and for chosen numbers.
};

}  // namespace waybill::input
