// Parses the next events of a file on a second thread while the caller stores the previous ones (double buffering).

#include "waybill/transports/detail/read_ahead.hpp"

#include <optional>
#include <system_error>
#include <utility>

#include "waybill/detail/threads.hpp"

namespace waybill::input {

ReadAhead::ReadAhead(EventReader& reader, std::size_t bytes, std::function<void(Item&)> prepare)
    : reader_(reader), bytes_(bytes), prepare_(std::move(prepare)) {}

ReadAhead::~ReadAhead() {
  if (thread_.joinable()) thread_.join();
}

void ReadAhead::read_part() noexcept {
  try {
    for (std::size_t bytes = 0; bytes <= bytes_;) {
      std::optional<Item> item = reader_.next();
      ahead_.is_last = !item;
      if (!item) return;
      prepare_(*item);
      bytes += sizeof(Item) + item->bytes;
      ahead_.items.push_back(std::move(*item));
    }
  } catch (...) {
    ahead_.error = std::current_exception();
  }
}

// A thread for each part costs little beside the part's hundreds of events, and needs no locks.
void ReadAhead::take_part() {
  current_.items.clear();
  taken_ = 0;
  if (thread_.joinable())
    thread_.join();
  else
    read_part();
  std::swap(current_, ahead_);
  if (bytes_ == 0 || current_.is_last || current_.error) return;
  try {
    thread_ = detail::start_thread([this] { read_part(); });
  } catch (const std::system_error&) {
    bytes_ = 0;  // The process may have no more threads, so the caller reads the rest.
  }
}

Item* ReadAhead::next() {
  while (taken_ == current_.items.size()) {
    if (current_.error) std::rethrow_exception(current_.error);
    if (current_.is_last) return nullptr;
    take_part();
  }
  return &current_.items[taken_++];
}

}  // namespace waybill::input
