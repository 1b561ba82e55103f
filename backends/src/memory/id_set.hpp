#pragma once
// Containers for the ids of a queue, which mostly follow each other. One node of a tree serves 64 neighbouring ids, so
// a batch allocates and rebalances 64 times less than in a std::set or std::map.

#include <array>
#include <bit>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <stdexcept>
#include <utility>

#include "waybill/time.hpp"

namespace waybill {
namespace id_blocks {

using TimedId = std::pair<Timestamp, std::int64_t>;

inline constexpr std::int64_t kLastIndexInBlock = 63;

[[nodiscard]] inline std::int64_t& id_of_key(std::int64_t& key) { return key; }
[[nodiscard]] inline std::int64_t& id_of_key(TimedId& key) { return key.second; }

/// Returns the first key of the block of 64 that contains `key`, and the index of `key` within that block.
template <class Key>
[[nodiscard]] std::pair<Key, int> locate(Key key) {
  const auto place = static_cast<int>(id_of_key(key) & kLastIndexInBlock);
  id_of_key(key) -= place;
  return {key, place};
}

/// An ordered set of ids, or of times with ids. It answers as a std::set does, but its iterators give copies, and
/// erase() may invalidate all of them.
template <class Key>
class Set {
  using Blocks = std::map<Key, std::uint64_t>;  ///< A block has a bit for each place, and is never empty.

 public:
  class Iterator {
   public:
    // NOLINTBEGIN(readability-identifier-naming): the standard library names them
    using iterator_category = std::bidirectional_iterator_tag;
    using value_type = Key;
    using difference_type = std::ptrdiff_t;
    using pointer = void;
    using reference = Key;
    // NOLINTEND(readability-identifier-naming)

    Iterator() = default;
    /// Points to the first key at or after the index `place` in `block`.
    Iterator(const Blocks& blocks, typename Blocks::const_iterator block, int place) : blocks_(&blocks), block_(block) {
      seek_next_id_from(place);
    }

    Key operator*() const {
      Key key = block_->first;
      id_of_key(key) += index_in_block_;
      return key;
    }
    Iterator& operator++() {
      seek_next_id_from(index_in_block_ + 1);
      return *this;
    }
    Iterator& operator--() {
      std::uint64_t before = index_in_block_ == 0 ? 0 : block_->second & ~(~std::uint64_t{0} << index_in_block_);
      if (before == 0) before = (--block_)->second;
      index_in_block_ = static_cast<int>(kLastIndexInBlock) - std::countl_zero(before);
      return *this;
    }
    bool operator==(const Iterator&) const = default;

   private:
    void seek_next_id_from(int place) {
      for (index_in_block_ = 0; block_ != blocks_->end(); ++block_, place = 0)
        if (const std::uint64_t rest = place > kLastIndexInBlock ? 0 : block_->second >> place; rest != 0) {
          index_in_block_ = place + std::countr_zero(rest);
          return;
        }
    }

    const Blocks* blocks_{nullptr};
    typename Blocks::const_iterator block_{};
    int index_in_block_{0};
  };

  /// Returns false if the key was there already.
  bool insert(Key key) {
    const auto [first, place] = locate(key);
    std::uint64_t& bits = blocks_.try_emplace(blocks_.end(), first)->second;
    if ((bits & bit(place)) != 0) return false;
    bits |= bit(place);
    ++size_;
    return true;
  }

  void erase(Key key) {
    const auto [first, place] = locate(key);
    const auto block = blocks_.find(first);
    if (block == blocks_.end() || (block->second & bit(place)) == 0) return;
    --size_;
    if ((block->second &= ~bit(place)) == 0) blocks_.erase(block);
  }

  [[nodiscard]] bool contains(Key key) const {
    const auto [first, place] = locate(key);
    const auto block = blocks_.find(first);
    return block != blocks_.end() && (block->second & bit(place)) != 0;
  }

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] bool empty() const noexcept { return size_ == 0; }
  [[nodiscard]] Iterator begin() const { return {blocks_, blocks_.begin(), 0}; }
  [[nodiscard]] Iterator end() const { return {blocks_, blocks_.end(), 0}; }
  [[nodiscard]] auto rbegin() const { return std::make_reverse_iterator(end()); }
  [[nodiscard]] auto rend() const { return std::make_reverse_iterator(begin()); }
  [[nodiscard]] Iterator lower_bound(Key key) const { return seek_from_key(key, 0); }
  [[nodiscard]] Iterator upper_bound(Key key) const { return seek_from_key(key, 1); }

 private:
  [[nodiscard]] static std::uint64_t bit(int place) { return std::uint64_t{1} << place; }

  [[nodiscard]] Iterator seek_from_key(Key key, int skipped) const {
    const auto [first, place] = locate(key);
    const auto block = blocks_.lower_bound(first);
    return {blocks_, block, block != blocks_.end() && block->first == first ? place + skipped : 0};
  }

  Blocks blocks_;
  std::size_t size_{0};
};

}  // namespace id_blocks

using IdSet = id_blocks::Set<std::int64_t>;
using IdsByTime = id_blocks::Set<id_blocks::TimedId>;

/// Owns a value for each of its ids. A value stays where it is until it is taken out.
template <class Value>
class IdMap {
 public:
  /// The id must be new.
  Value& insert(std::int64_t id, std::unique_ptr<Value> value) {
    const auto [first, place] = id_blocks::locate(id);
    Block& block = blocks_.try_emplace(blocks_.end(), first)->second;
    ids_.insert(id);
    ++block.count;
    return *(block.values[static_cast<std::size_t>(place)] = std::move(value));
  }

  /// The id must be there.
  std::unique_ptr<Value> take(std::int64_t id) {
    const auto [first, place] = id_blocks::locate(id);
    const auto block = blocks_.find(first);
    std::unique_ptr<Value> value = std::move(block->second.values[static_cast<std::size_t>(place)]);
    ids_.erase(id);
    if (--block->second.count == 0) blocks_.erase(block);
    return value;
  }

  /// Returns null for an id that is not there.
  [[nodiscard]] Value* find(std::int64_t id) const {
    const auto [first, place] = id_blocks::locate(id);
    const auto block = blocks_.find(first);
    return block == blocks_.end() ? nullptr : block->second.values[static_cast<std::size_t>(place)].get();
  }

  [[nodiscard]] Value& at(std::int64_t id) const {
    Value* value = find(id);
    if (value == nullptr) throw std::out_of_range("no row has the id " + std::to_string(id));
    return *value;
  }

  [[nodiscard]] const IdSet& ids() const noexcept { return ids_; }

 private:
  struct Block {
    std::size_t count{0};
    std::array<std::unique_ptr<Value>, id_blocks::kLastIndexInBlock + 1> values{};
  };

  IdSet ids_;
  std::map<std::int64_t, Block> blocks_;
};

}  // namespace waybill
