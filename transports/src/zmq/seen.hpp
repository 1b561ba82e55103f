#pragma once
// Which events were seen lately.

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace waybill::transports {

/// The keys (Place::key) of the last so many events. Thread-compatible.
class SeenEvents {
 public:
  [[nodiscard]] bool contains(std::uint64_t key) const { return slots_[slot_of(key)] != kFree; }
  /// The key must not be there already.
  void add(std::uint64_t key) {
    slots_[slot_of(key)] = key;
    if (ring_.size() == kMost) {
      remove(std::exchange(ring_[next_], key));
      next_ = (next_ + 1) % kMost;
      return;
    }
    ring_.push_back(key);
    if (2 * ring_.size() <= slots_.size()) return;
    slots_.assign(4 * slots_.size(), kFree);
    for (const std::uint64_t known : ring_) slots_[slot_of(known)] = known;
  }

 private:
  static constexpr std::size_t kMost = 100'000;
  static constexpr std::uint64_t kFree = 0;
  [[nodiscard]] std::size_t wrapped(std::uint64_t at) const {
    return static_cast<std::size_t>(at & (slots_.size() - 1));
  }
  /// Returns the slot that holds the key, or else the free one where it belongs.
  [[nodiscard]] std::size_t slot_of(std::uint64_t key) const {
    std::size_t at = wrapped(key);
    while (slots_[at] != kFree && slots_[at] != key) at = wrapped(at + 1);
    return at;
  }
  /// The keys behind it are placed again, because a search ends at the first free slot.
  void remove(std::uint64_t key) {
    std::size_t at = slot_of(key);
    slots_[at] = kFree;
    for (at = wrapped(at + 1); slots_[at] != kFree; at = wrapped(at + 1)) {
      const std::uint64_t moved = std::exchange(slots_[at], kFree);
      slots_[slot_of(moved)] = moved;
    }
  }

  /// A hash table with linear probing, at most half full. A node for each event was a subscriber's largest single cost.
  std::vector<std::uint64_t> slots_ = std::vector<std::uint64_t>(256, kFree);
  std::vector<std::uint64_t> ring_;
  std::size_t next_{0};  ///< the oldest, once the ring is full
};

}  // namespace waybill::transports
