#pragma once
// Reads and restarts the leases and retry times of an SQL store, for ClockWatch (clock_watch.hpp).

#include "core/internal/clock_watch.hpp"
#include "sql/open_store.hpp"

namespace waybill::backends {

/// The part of WaitRows that all SQL stores share. Each database adds the statements and the search for expired leases.
class StoredWaits : public WaitRows {
 public:
  explicit StoredWaits(OpenStore& store) : open_store_(store) {}

  std::vector<StoredWait> read(Status status, Timestamp after, const WaitIndexPosition& below, std::size_t most) final {
    return open_store_.guarded("read waits", [&] {
      Statement& query = bind_resume_position(statement(open_store_.rows().text("waits"), status).add(after), below);
      return rows_of(query.add(most), [&](const Statement& row) {
        return StoredWait{{row.time(0), row.integer(1), row.integer(2)},
                          {status, row.time(0), row.optional_time(3), row.optional_time(4), row.integer(5) != 0}};
      });
    });
  }

  std::size_t restart(std::span<const StoredWait> restarts) override {
    return open_store_.write("restart waits", [&] {
      std::vector<std::int64_t> ids;
      for (const StoredWait& one : restarts) ids.push_back(one.index_position.id);
      const std::set<std::int64_t> locked = open_store_.table().try_lock_rows(ids);  // A later check retries these.
      ids.clear();
      for (const auto& [place, wait] : restarts) {
        if (locked.contains(place.id)) continue;
        Statement& row = statement(open_store_.rows().text("restart_wait"), wait.status);
        row.add(wait.end, wait.changed, wait.claimed).add_id(place.id).add(place.ends_at);
        if (row.run() != 0) ids.push_back(place.id);
      }
      open_store_.table().show(ids);
      open_store_.reset_claim_cursors();
      return ids.size();
    });
  }

 protected:
  static ExpiredLease read_lease(const Statement& row) {
    const auto small = [&](int column) { return static_cast<std::int32_t>(row.integer(column)); };
    const auto text = [&](int column) { return std::string(row.text(column)); };
    return {Token{row.integer(0), small(1), text(2)},
            text(3),
            small(4),
            small(5),
            text(6),
            row.optional_text(7),
            row.is_null(8) ? std::optional(row.time(9)) : std::nullopt,
            row.integer(10) != 0};
  }

 private:
  /// Prepares the query `waits` or `restart_wait` for the events of that status.
  virtual Statement& statement(std::string_view text, Status status) = 0;
  /// Adds the parameters that tell the query `waits` where to continue.
  virtual Statement& bind_resume_position(Statement& query, const WaitIndexPosition& below) = 0;

  OpenStore& open_store_;
};

}  // namespace waybill::backends
