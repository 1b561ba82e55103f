// Gives ClockWatch (common/times/clock_watch.hpp) access to the leases and retry times of a SQLite store, so that it
// can restart them when the clock is set.

#include "sql/times/stored_waits.hpp"
#include "sqlite/sqlite_operations.hpp"

namespace waybill::sqlite {
namespace {

class SqliteWaitRows final : public backends::StoredWaits {
 public:
  explicit SqliteWaitRows(Store& store) : StoredWaits(store), store_(store) {}

  Timestamp now() override { return store_.now(); }

  std::size_t restart(std::span<const StoredWait> restarts) override {
    std::size_t count = 0;
    const auto step = [&](std::size_t most) { count += StoredWaits::restart(restarts.first(most)); };
    while (!restarts.empty()) restarts = restarts.subspan(store_.fitting(restarts.size(), nullptr, step));
    return count;
  }

  std::vector<ExpiredLease> list_expired_leases(std::size_t limit) override {
    return store_.guarded("expired",
                          [&] { return rows_of(store_.rows().named("expired").add_now().add(limit), read_lease); });
  }

 private:
  Statement& statement(std::string_view text, Status status) override {
    const bool lease = status == Status::in_progress;
    const char* index = lease ? "idx_outbox_lease" : status == Status::failed ? "idx_outbox_failed" : "idx_outbox_new";
    const std::string number = std::to_string(static_cast<int>(status));
    return store_.rows().get(text, index,
                             {{"index", index}, {"status", number}, {"end", lease ? "lock_until" : "next_retry_time"}});
  }

  Statement& bind_resume_position(Statement& query, const WaitIndexPosition& below) override {
    return query.add(below.ends_at, below.id);
  }

  Store& store_;
};

}  // namespace

std::unique_ptr<WaitRows> waits_of(Store& store) { return std::make_unique<SqliteWaitRows>(store); }

}  // namespace waybill::sqlite
