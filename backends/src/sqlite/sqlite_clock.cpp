// Leases and retry times of a file, for the watch over the clock.

#include "sqlite/sqlite_repository.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {

class SqliteRepository::Waits final : public backends::WaitRows {
 public:
  explicit Waits(SqliteRepository& store) : store_(store) {}

  Timestamp now() override { return store_.now(); }
  std::vector<ExpiredLease> run_out(std::size_t limit) override { return store_.run_out(limit); }

  std::vector<backends::StoredWait> read(Status status, Timestamp after, const backends::WaitPlace& below,
                                         std::size_t most) override {
    return store_.guarded("read waits", [&] {
      const Query rows(statement(sql::sqlite::waits, status));
      rows->bind(1, after).bind(2, below.end).bind(3, below.id).bind(4, static_cast<std::int64_t>(most));
      std::vector<backends::StoredWait> page;
      while (rows->step()) page.push_back(backends::read_wait(*rows, status));
      return page;
    });
  }

  std::size_t restart(std::span<const Restart> restarts) override {
    std::size_t count = 0;
    const auto step = [&](std::size_t most) { count += restart_at_once(restarts.first(most)); };
    while (!restarts.empty()) restarts = restarts.subspan(store_.fitting(restarts.size(), LastResort::none, step));
    return count;
  }

 private:
  std::size_t restart_at_once(std::span<const Restart> restarts) {
    return store_.write("restart waits", [&] {
      std::vector<std::int64_t> ids;
      for (const auto& [place, wait] : restarts) {
        Statement& row = statement(sql::sqlite::restart_wait, wait.status);
        row.bind(1, wait.end).bind(2, wait.changed).bind(3, wait.claimed).bind(4, place.id).bind(5, place.end);
        if (row.run() != 0) ids.push_back(place.id);
      }
      if (store_.adopted()) store_.adopted()->show(ids);
      store_.session_->scanner.start_over();
      store_.changed_ = true;
      return ids.size();
    });
  }

  Statement& statement(std::string_view text, Status status) {
    const bool lease = status == Status::in_progress;
    const char* index = lease ? "idx_outbox_lease" : status == Status::failed ? "idx_outbox_failed" : "idx_outbox_new";
    const std::string number = std::to_string(static_cast<int>(status));
    return store_.statements().get(
        text, index, {{"index", index}, {"status", number}, {"end", lease ? "lock_until" : "next_retry_time"}});
  }

  SqliteRepository& store_;
};

std::vector<ExpiredLease> SqliteRepository::expired(std::size_t limit) {
  if (options_.mode == OpenMode::read_only) return run_out(limit);
  Waits waits(*this);
  return clock_watch_.expired(waits, limit);
}

std::size_t SqliteRepository::waits_ahead() {
  Waits waits(*this);
  return backends::ClockWatch::count_ahead(waits);
}

}  // namespace waybill::sqlite
