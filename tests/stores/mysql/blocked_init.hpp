#pragma once
// An `init` that has to wait for the application's transaction.

#include <future>

#include "mysql/mysql_fixture.hpp"

namespace waybill::test {

/// Makes `init` wait for `application`, whose transaction stays open, and returns its error. The wait is stopped,
/// because it would last half a minute.
inline std::optional<StorageError> error_of_blocked_init(MysqlOptions options, PlainClient& application) {
  PlainClient administrator(options);
  application.run("ROLLBACK");
  if (!administrator.value("SHOW INDEX FROM biz_outbox_event WHERE Key_name = 'idx_aggregate'").empty())
    administrator.run("ALTER TABLE biz_outbox_event DROP KEY idx_aggregate");
  application.run("BEGIN");
  application.run("SELECT COUNT(*) FROM biz_outbox_event");
  options.mode = OpenMode::create;
  auto error = std::async(std::launch::async, [&] { return error_of([&] { (void)open_mysql(options); }); });
  const auto waits = [](const MysqlSession& one) { return one.runs("ALTER") && one.state.ends_with("metadata lock"); };
  CHECK(eventually([&] {
    for (const std::string& id : administrator.other_sessions(waits)) (void)administrator.attempt("KILL QUERY " + id);
    return error.wait_for(0s) == std::future_status::ready;
  }));
  return error.get();
}

}  // namespace waybill::test
