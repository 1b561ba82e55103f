// Implements MemoryInbox. A number is held while its work runs, as a database locks the row of an open transaction.

#include "waybill/backends/memory_inbox.hpp"

#include <condition_variable>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <utility>

#include "common/requests.hpp"
#include "waybill/error.hpp"

namespace waybill {

struct MemoryInbox::Impl {
  using Key = std::pair<std::string, std::string>;  ///< The consumer and the event's number.

  /// Holds the key for this thread. Returns false if it is recorded, or if this thread is already doing its work.
  bool hold(const Key& key, const std::string& origin) {
    const std::thread::id self = std::this_thread::get_id();
    std::unique_lock lock(mutex);
    for (auto held = holders.find(key); held != holders.end(); held = holders.find(key)) {
      if (held->second == self) return false;
      if (waits_for(held->second, self))
        throw StorageError(ErrorCode::busy, "consume_once: deadlock; two threads each wait for the other's event");
      awaited[self] = key;
      released.wait(lock);
      awaited.erase(self);
    }
    return is_new(key, origin) && holders.emplace(key, self).second;
  }

  /// Follows record_in_inbox(): a number that came without an origin belongs to the first origin that shows it.
  bool is_new(const Key& key, const std::string& origin) {
    const auto known = origins.find(key);
    if (known == origins.end()) return true;
    if (origin.empty()) return false;
    if (known->second.empty()) known->second.insert(origin);
    return !known->second.contains(origin);
  }

  void release(const Key& key, const std::string& origin, bool is_done) {
    const std::lock_guard lock(mutex);
    holders.erase(key);
    released.notify_all();
    if (!is_done) return;
    std::set<std::string>& known = origins[key];
    if (!origin.empty()) known.insert(origin);
  }

  /// Follows the chain of waiting threads. It ends, because hold() refuses the wait that would close a circle.
  [[nodiscard]] bool waits_for(std::thread::id thread, std::thread::id other) const {
    while (thread != other) {
      const auto wait = awaited.find(thread);
      const auto held = wait == awaited.end() ? holders.end() : holders.find(wait->second);
      if (held == holders.end()) return false;
      thread = held->second;
    }
    return true;
  }

  std::mutex mutex;
  std::condition_variable released;
  std::map<Key, std::set<std::string>> origins;  ///< It has an entry for each number that is recorded.
  std::map<Key, std::thread::id> holders;
  std::map<std::thread::id, Key> awaited;
};

MemoryInbox::MemoryInbox() : impl_(std::make_unique<Impl>()) {}

MemoryInbox::~MemoryInbox() = default;

bool MemoryInbox::consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work) {
  backends::require_inbox_key(consumer, event.event_no);
  const Impl::Key key{consumer, event.event_no};
  const std::string origin{event.origin};
  if (!impl_->hold(key, origin)) return false;
  try {
    work();
  } catch (...) {
    impl_->release(key, origin, false);
    throw;
  }
  impl_->release(key, origin, true);
  return true;
}

}  // namespace waybill
