#pragma once
// Gives ClockWatch (core/internal/clock_watch.hpp) access to the leases and retry times of an in-memory database, so
// that it can restart them when the clock is set.

#include "core/internal/clock_watch.hpp"
#include "core/internal/store_requests.hpp"
#include "memory_database.hpp"

namespace waybill {

/// Holds the database's mutex while it lives.
class MemoryWaits final : public WaitRows {
 public:
  explicit MemoryWaits(MemoryDatabase& db) : db_(db), lock_(db.mutex) {}

  Timestamp now() override { return db_.options.clock->now(); }

  std::vector<StoredWait> read(Status status, Timestamp after, const WaitIndexPosition& below,
                               std::size_t most) override {
    const IdsByTime& index = status == Status::in_progress ? db_.table.leases()
                             : status == Status::failed    ? db_.table.retries()
                                                           : db_.table.scheduled();
    std::vector<StoredWait> page;
    for (auto next = std::make_reverse_iterator(index.lower_bound({below.ends_at, below.id}));
         next != index.rend() && page.size() < most; ++next) {
      const auto [end, id] = *next;
      if (end <= after) break;
      page.push_back({{end, 0, id}, wait_of(db_.table.at(id)).value()});
    }
    return page;
  }

  std::size_t restart(std::span<const StoredWait> restarts) override {
    for (const StoredWait& one : restarts)
      db_.table.update(one.index_position.id, [&](Event& event) {
        set_wait(event, one.wait);
        return true;
      });
    db_.announce();
    return restarts.size();
  }

  std::vector<ExpiredLease> list_expired_leases(std::size_t limit) override {
    const Timestamp at = now();
    std::vector<ExpiredLease> leases;
    for (const auto [until, id] : db_.table.leases()) {
      if (until > at || leases.size() >= limit) break;
      leases.push_back(expired_lease_of(db_.table.at(id)));
    }
    return leases;
  }

 private:
  MemoryDatabase& db_;
  std::lock_guard<std::mutex> lock_;
};

}  // namespace waybill
