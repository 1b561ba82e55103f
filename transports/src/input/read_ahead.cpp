// Parses the next events of a file on a second thread while the caller stores the previous ones (double buffering).
//
// A "part" is a run of parsed items of about `bytes_per_part_` bytes. The caller takes items from `current_part_`,
// while the thread fills `next_part_`, which belongs to it as long as `is_reading_` is set. take_part() swaps the two.
// The caller reads the first part itself, so a small input starts no thread.

#include "waybill/transports/detail/read_ahead.hpp"

#include <optional>
#include <system_error>
#include <utility>

#include "waybill/detail/threads.hpp"

namespace waybill::input {

ReadAhead::ReadAhead(EventReader& reader, std::size_t bytes, std::function<void(Item&)> prepare)
    : reader_(reader), bytes_per_part_(bytes), prepare_item_(std::move(prepare)) {}

ReadAhead::~ReadAhead() {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    is_closing_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

void ReadAhead::read_part() noexcept {
  try {
    for (std::size_t bytes = 0; bytes <= bytes_per_part_;) {
      std::optional<Item> item = reader_.next();
      next_part_.is_last = !item;
      if (!item) return;
      prepare_item_(*item);
      bytes += sizeof(Item) + item->bytes;
      next_part_.items.push_back(std::move(*item));
    }
  } catch (...) {
    next_part_.error = std::current_exception();
  }
}

// One thread reads all parts. A new thread for each would need no lock, but Linux may start it on the caller's core,
// and it ends before it is moved to another.
void ReadAhead::read_parts_on_request() noexcept {
  for (std::unique_lock lock(mutex_);;) {
    changed_.wait(lock, [this] { return is_reading_ || is_closing_; });
    if (is_closing_) return;
    lock.unlock();
    read_part();
    lock.lock();
    is_reading_ = false;
    changed_.notify_one();
  }
}

void ReadAhead::take_part() {
  current_part_.items.clear();
  if (!thread_.joinable()) read_part();
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return !is_reading_; });
  std::swap(current_part_, next_part_);
  next_item_index_ = 0;
  if (bytes_per_part_ == 0 || current_part_.is_last || current_part_.error) return;
  try {
    if (!thread_.joinable()) thread_ = detail::start_thread([this] { read_parts_on_request(); });
    is_reading_ = true;
    changed_.notify_one();
  } catch (const std::system_error&) {
    bytes_per_part_ = 0;  // The process may have no more threads, so the caller reads the rest.
  }
}

Item* ReadAhead::next() {
  while (next_item_index_ == current_part_.items.size()) {
    if (current_part_.error) std::rethrow_exception(current_part_.error);
    if (current_part_.is_last) return nullptr;
    take_part();
  }
  return &current_part_.items[next_item_index_++];
}

}  // namespace waybill::input
