#pragma once
// Relays divide the partitions among themselves (docs/scale.md). This header is internal and not meant for users.

#include <atomic>
#include <string>
#include <string_view>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Keeps one relay's lease on its share of the partitions in a note of the store. It has no clock or thread of its own.
/// Thread-compatible, but any thread may call held().
///
/// A relay takes only partitions that their holder has given up or whose lease has run out. So no partition has two
/// holders, and a new relay waits until the others have renewed.
class PartitionLease {
 public:
  /// All relays of one `group` must deliver the same events, and each must have its own `owner`.
  PartitionLease(std::string_view group, std::string owner, Duration length);

  /// Call it several times per `length`; it writes only if needed. Returns whether the relay holds its whole share.
  /// Partitions that are `busy` leave held() like others, but no other relay gets them until a later call.
  bool renew(IEventRepository& store, Partitions busy = Partitions{0});
  void resign(IEventRepository& store);

  /// Returns the partitions that the last renew() has taken and that others may have held since this relay did.
  [[nodiscard]] Partitions gained() const noexcept { return gained_; }
  /// Returns held() and the busy partitions that it has kept.
  [[nodiscard]] Partitions kept() const noexcept { return {kept_}; }
  /// Returns the name of the note. The next two functions interpret its text.
  [[nodiscard]] const std::string& note_name() const noexcept { return note_; }
  /// Returns the partitions that no other relay has taken from this one, even if the lease has run out.
  [[nodiscard]] Partitions own_in(std::string_view note) const;
  [[nodiscard]] bool has_others_in(std::string_view note, Timestamp now) const;

  /// The result is valid for half of `length` from the start of the last renew() that succeeded.
  [[nodiscard]] Partitions held() const noexcept { return {held_.load()}; }

 private:
  std::string note_;
  std::string owner_;
  Duration length_;
  std::atomic<std::uint64_t> held_{0};
  std::uint64_t kept_{0};  ///< The partitions in the note after the last renew().
  Partitions gained_{0};
};

}  // namespace waybill
