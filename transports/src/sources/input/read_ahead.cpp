// Parses the next events of a file on a second thread while the caller stores the previous ones (double buffering).
//
// A batch has parsed items of about `bytes_per_batch_` bytes. The caller takes items from `current_batch_`,
// while the thread fills `next_batch_`, which belongs to it as long as `is_reading_` is set. take_next_batch() swaps
// the two. The caller reads the first batch itself, so a small input starts no thread.

#include "transports/internal/read_ahead.hpp"

#include <optional>
#include <system_error>
#include <utility>

#include "core/internal/threads.hpp"

namespace waybill::input {

ReadAhead::ReadAhead(EventReader& reader, std::size_t bytes, std::function<void(Item&)> prepare)
    : reader_(reader), bytes_per_batch_(bytes), prepare_item_(std::move(prepare)) {}

ReadAhead::~ReadAhead() {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    is_closing_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

void ReadAhead::read_batch() noexcept {
  try {
    for (std::size_t bytes = 0; bytes <= bytes_per_batch_;) {
      std::optional<Item> item = reader_.next();
      next_batch_.is_last = !item;
      if (!item) return;
      prepare_item_(*item);
      bytes += sizeof(Item) + item->bytes;
      next_batch_.items.push_back(std::move(*item));
    }
  } catch (...) {
    next_batch_.error = std::current_exception();
  }
}

// One thread reads all parts. A new thread for each would need no lock, but Linux may start it on the caller's core,
// and it ends before it is moved to another.
void ReadAhead::read_batches_on_request() noexcept {
  for (std::unique_lock lock(mutex_);;) {
    changed_.wait(lock, [this] { return is_reading_ || is_closing_; });
    if (is_closing_) return;
    lock.unlock();
    read_batch();
    lock.lock();
    is_reading_ = false;
    changed_.notify_one();
  }
}

void ReadAhead::take_next_batch() {
  current_batch_.items.clear();
  if (!thread_.joinable()) read_batch();
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return !is_reading_; });
  std::swap(current_batch_, next_batch_);
  next_item_index_ = 0;
  if (bytes_per_batch_ == 0 || current_batch_.is_last || current_batch_.error) return;
  try {
    if (!thread_.joinable()) thread_ = detail::start_thread([this] { read_batches_on_request(); });
    is_reading_ = true;
    changed_.notify_one();
  } catch (const std::system_error&) {
    bytes_per_batch_ = 0;  // The process may have no more threads, so the caller reads the rest.
  }
}

Item* ReadAhead::next() {
  while (next_item_index_ == current_batch_.items.size()) {
    if (current_batch_.error) std::rethrow_exception(current_batch_.error);
    if (current_batch_.is_last) return nullptr;
    take_next_batch();
  }
  return &current_batch_.items[next_item_index_++];
}

}  // namespace waybill::input
