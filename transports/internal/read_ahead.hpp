#pragma once
// Speeds up an import by double buffering: a second thread parses the next part of the input while the caller stores
// the events of the previous part.

#include <condition_variable>
#include <cstddef>
#include <exception>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "transports/internal/event_reader.hpp"

namespace waybill::input {

/// Returns a reader's items, and throws its exceptions, in the order in which the reader would. Thread-confined.
/// Nobody else may use the reader or its source until this object is destroyed.
class ReadAhead {
 public:
  /// Reads about `bytes` of memory ahead on another thread, and at least one item. The destructor waits for that, so
  /// pass 0, which reads nothing ahead, for a source that may block. `prepare` is called for each item in turn, on
  /// either thread.
  ReadAhead(EventReader& reader, std::size_t bytes, std::function<void(Item&)> prepare);
  ~ReadAhead();
  ReadAhead(const ReadAhead&) = delete;
  ReadAhead& operator=(const ReadAhead&) = delete;

  /// Returns nullptr at the end. The item is valid until the next call, and may be moved from.
  [[nodiscard]] Item* next();

 private:
  struct ItemBatch {
    std::vector<Item> items;
    bool is_last{false};
    std::exception_ptr error;  ///< The error was thrown behind the items.
  };

  void read_batch() noexcept;
  void read_batches_on_request() noexcept;
  void take_next_batch();

  EventReader& reader_;
  std::size_t bytes_per_batch_;
  std::function<void(Item&)> prepare_item_;
  ItemBatch current_batch_;
  std::size_t next_item_index_{0};  ///< The number of current items that next() has returned.
  ItemBatch next_batch_;            ///< It belongs to the thread while `is_reading_` is set.
  std::mutex mutex_;                ///< It guards the two flags.
  std::condition_variable changed_;
  bool is_reading_{false};
  bool is_closing_{false};
  std::thread thread_;
};

}  // namespace waybill::input
