// Leases and retry times on a server, for the watch over the clock.

#include "common/questions.hpp"
#include "common/stored_waits.hpp"
#include "mysql/mysql_delivery.hpp"

namespace waybill::mysql {
namespace {

class Waits final : public backends::StoredWaits {
 public:
  explicit Waits(Store& store) : StoredWaits(store), store_(store) {}

  Timestamp now() override {
    return store_.guarded("now", [&] {
      store_.connection().forget_time();
      return store_.connection().now();
    });
  }

  // Only waybill writes the history of attempts.
  bool believes(const backends::StoredWait& row, Timestamp now) override {
    if (!may_be_local_time(row.wait, now)) return true;
    return store_.read("attempts", [&] {
      if (!store_.table().traits().other_writers) return true;
      const std::vector<Attempt> attempts = attempts_of(store_.table(), row.place.id);
      return !attempts.empty() && row.wait.changed <= attempts.back().time;
    });
  }

 private:
  Statement& statement(std::string_view text, Status status) override {
    const bool seeds = store_.seed_index();
    const std::string number = std::to_string(static_cast<int>(status));
    return store_.rows().get(text, to_string(status).data(),
                             {{"status", number},
                              {"end", status == Status::in_progress ? "lock_until" : "next_retry_time"},
                              {"tries", seeds ? "retry_count" : "0"},
                              {"by_tries", seeds ? "retry_count DESC," : ""}});
  }

  Statement& add_place(Statement& look, const backends::WaitPlace& below) override {
    return look.add(below.end, below.end, below.tries, below.end, below.tries).add_id(below.id);
  }

  Store& store_;
};

}  // namespace

std::unique_ptr<backends::WaitRows> waits_of(Store& store) { return std::make_unique<Waits>(store); }

}  // namespace waybill::mysql
