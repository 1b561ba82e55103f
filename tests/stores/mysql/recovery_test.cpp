// What the servers read when very many leases have run out.

#include "mysql/mysql_fixture.hpp"

namespace waybill::test {
namespace {

class ManyLeases : protected OnPrivateServers {
 protected:
  static constexpr std::int64_t kLeases = 5000;

  /// Adds kLeases events in progress, whose leases end so many seconds from now.
  void add_leases(const std::string& seconds) {
    (void)value(
        "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload, publish_status, locked_by, lock_until) "
        "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99) "
        "SELECT UUID(), 'ORDER', '1', 'PAID', 'plain', 'MQ', '{}', 1, 'gone', UTC_TIMESTAMP(6) + INTERVAL " +
        seconds + " SECOND FROM n a, n b WHERE b.i < 50");
  }
  [[nodiscard]] std::int64_t rows_read() const {
    const std::string status = server.is_mariadb() ? "information_schema" : "performance_schema";
    return std::stoll(
        value("SELECT SUM(variable_value) FROM " + status + ".global_status WHERE variable_name LIKE 'Handler_read%'"));
  }
};

TEST_CASE_METHOD(ManyLeases, "recovering expired leases reads a bounded number of rows per lease", "[recovery]") {
  add_leases("3600");
  add_leases("-1 - a.i");
  const auto store = open();
  const std::int64_t before = rows_read();
  std::int64_t recovered = 0;
  for (std::vector<ExpiredLease> leases; !(leases = store->expired(50)).empty();) {
    std::vector<Settlement> expiries;
    for (const ExpiredLease& lease : leases) expiries.push_back({lease.token, Command::expire, std::nullopt, "over"});
    for (const SettleStatus status : store->settle(expiries)) recovered += status == SettleStatus::applied ? 1 : 0;
  }
  CHECK(recovered == kLeases);
  // Of the 100 looks, each that reads all events in progress adds 1 or 2 to this.
  CHECK((rows_read() - before) / kLeases < 70);
}

}  // namespace
}  // namespace waybill::test
