#pragma once
// Finds the events for which a cancel comes too late. A claim shows in the row, which then can't be cancelled. But a
// write-once relay and a subscription take events without changing their rows.

#include <map>
#include <span>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Watches the steps of one cancel, of events or of the deliveries to `subscription`. Thread-confined.
class CancelWatch {
 public:
  struct Late {
    std::string event_no;
    std::string why;
    bool is_counted;  ///< It was among the ids of after().
  };

  CancelWatch(IEventRepository& store, std::string subscription)
      : store_(store), subscription_(std::move(subscription)) {}

  /// Call it before the events with these ids are cancelled. It moves the deliveries that a relay has taken from `ids`
  /// to the result.
  [[nodiscard]] std::vector<std::int64_t> before(std::vector<std::int64_t>& ids);
  /// Call it when some of them have been cancelled.
  void after(std::span<const std::int64_t> ids);
  /// If a write-once relay may have read one of the events, it first waits until that relay must have noticed.
  [[nodiscard]] std::vector<Late> finish();

 private:
  /// The ids of the events that relays have taken for subscriptions, each with the name of one of these.
  using Taken = std::map<std::int64_t, std::string>;

  [[nodiscard]] Taken taken_deliveries() const;
  void add_taken(std::int64_t id, bool is_counted);
  void wait_for_relays() const;

  IEventRepository& store_;
  const std::string subscription_;
  Taken taken_;
  bool was_leased_{false};
  std::vector<std::int64_t> maybe_read_;
  Duration cancelled_at_{0};  ///< The last of those was cancelled at this steady time.
  std::map<std::int64_t, Late> late_;
};

}  // namespace waybill
