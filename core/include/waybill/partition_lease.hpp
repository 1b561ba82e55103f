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
  bool renew(IEventRepository& store);
  void resign(IEventRepository& store);

  /// The result is valid for half of `length` from the start of the last renew() that succeeded.
  [[nodiscard]] Partitions held() const noexcept { return {held_.load()}; }

 private:
  std::string note_;
  std::string owner_;
  Duration length_;
  std::atomic<std::uint64_t> held_{0};
};

}  // namespace waybill
