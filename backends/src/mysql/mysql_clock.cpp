// Leases and retry times on a server, for the watch over the clock.

#include "mysql/mysql_repository.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {

class MysqlRepository::Waits final : public backends::WaitRows {
 public:
  explicit Waits(MysqlRepository& store) : store_(store) {}

  Timestamp now() override {
    return store_.guarded("now", [&] {
      store_.session_->connection.forget_time();
      return store_.session_->connection.now();
    });
  }

  std::vector<ExpiredLease> run_out(std::size_t limit) override { return store_.run_out(limit); }

  std::vector<backends::StoredWait> read(Status status, Timestamp after, const backends::WaitPlace& below,
                                         std::size_t most) override {
    return store_.read("read waits", [&] {
      Statement& look = statement(sql::mysql::waits, status);
      look.add(after).add(below.end).add(below.end).add(below.tries).add(below.end).add(below.tries).add_id(below.id);
      const Query rows(look.add(static_cast<std::int64_t>(most)));
      std::vector<backends::StoredWait> page;
      while (rows->next()) page.push_back(backends::read_wait(*rows, status));
      return page;
    });
  }

  // Only waybill writes the table beside an adopted one, and the history of attempts.
  bool believes(const backends::StoredWait& row, Timestamp now) override {
    if (store_.options_.table || !may_be_local_time(row.wait, now)) return true;
    const std::vector<Attempt> attempts = store_.attempts(row.place.id);
    return !attempts.empty() && row.wait.changed <= attempts.back().time;
  }

  std::size_t restart(std::span<const Restart> restarts) override {
    return store_.write("restart waits", [&] {
      std::vector<std::int64_t> ids;
      for (const auto& [place, wait] : restarts) {
        Statement& row = statement(sql::mysql::restart_wait, wait.status);
        row.add(wait.end).add(wait.changed).add(wait.claimed).add_id(place.id).add(place.end);
        if (row.run() != 0) ids.push_back(place.id);
      }
      if (store_.adopted()) store_.adopted()->show(ids);
      store_.session_->scanner.start_over();
      store_.signs_.reset();
      return ids.size();
    });
  }

 private:
  Statement& statement(std::string_view text, Status status) {
    const bool seeds = store_.session_->seed_index;
    const std::string number = std::to_string(static_cast<int>(status));
    return store_.statements().get(text, to_string(status).data(),
                                   {{"status", number},
                                    {"end", status == Status::in_progress ? "lock_until" : "next_retry_time"},
                                    {"tries", seeds ? "retry_count" : "0"},
                                    {"by_tries", seeds ? "retry_count DESC," : ""}});
  }

  MysqlRepository& store_;
};

std::vector<ExpiredLease> MysqlRepository::expired(std::size_t limit) {
  if (options_.mode == OpenMode::read_only) return run_out(limit);
  Waits waits(*this);
  return clock_watch_.expired(waits, limit);
}

std::size_t MysqlRepository::waits_ahead() {
  Waits waits(*this);
  return backends::ClockWatch::count_ahead(waits);
}

}  // namespace waybill::mysql
