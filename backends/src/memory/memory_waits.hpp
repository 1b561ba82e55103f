#pragma once
// Gives ClockWatch (common/times/clock_watch.hpp) access to the leases and retry times of an in-memory database, so
// that it can restart them when the clock is set.

#include "common/times/clock_watch.hpp"
#include "memory_database.hpp"

namespace waybill {

/// Holds the database's mutex while it lives.
class MemoryWaits final : public backends::WaitRows {
 public:
  explicit MemoryWaits(MemoryDatabase& db) : db_(db), lock_(db.mutex) {}

  Timestamp now() override { return db_.options.clock->now(); }

  std::vector<backends::StoredWait> read(Status status, Timestamp after, const backends::WaitIndexPosition& below,
                                         std::size_t most) override {
    const IdsByTime& index = status == Status::in_progress ? db_.table.leases()
                             : status == Status::failed    ? db_.table.retries()
                                                           : db_.table.scheduled();
    std::vector<backends::StoredWait> page;
    for (auto next = std::make_reverse_iterator(index.lower_bound({below.ends_at, below.id}));
         next != index.rend() && page.size() < most; ++next) {
      const auto [end, id] = *next;
      if (end <= after) break;
      const Event& event = db_.table.at(id);
      page.push_back(
          {{end, 0, id}, {status, end, event.update_time, event.last_publish_time, event.fail_reason.has_value()}});
    }
    return page;
  }

  std::size_t restart(std::span<const backends::StoredWait> restarts) override {
    for (const backends::StoredWait& one : restarts) db_.table.restart_wait(one.index_position.id, one.wait);
    db_.announce();
    return restarts.size();
  }

  std::vector<ExpiredLease> list_expired_leases(std::size_t limit) override {
    const Timestamp at = now();
    std::vector<ExpiredLease> leases;
    for (const auto [until, id] : db_.table.leases()) {
      if (until > at || leases.size() >= limit) break;
      const Event& event = db_.table.at(id);
      leases.push_back({token_of(event), event.event_type, event.retry_count, event.max_retry_count,
                        event.publish_channel, event.topic});
    }
    return leases;
  }

 private:
  MemoryDatabase& db_;
  std::lock_guard<std::mutex> lock_;
};

}  // namespace waybill
