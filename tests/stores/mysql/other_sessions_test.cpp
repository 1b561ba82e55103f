// What a store says of sessions that are in its way.

#include "mysql/blocked_init.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(OnPrivateServers, "an init that gives up on a lock names the connection that holds it", "[schema]") {
  PlainClient application(options);
  const std::string holder = "connection " + application.value("SELECT CONNECTION_ID()") + " (";
  CHECK(is(error_of_blocked_init(options, application), ErrorCode::busy, {holder}));
  CHECK(is(error_of_blocked_init(user_with("ALL"), application), ErrorCode::busy, {"may not see"}));
}

TEST_CASE_METHOD(OnPrivateServers, "a store refuses to open for writing while a COMMIT is stuck", "[session]") {
  options.timeout = 1s;
  PlainClient earlier(options);
  const std::string stuck = "connection " + earlier.value("SELECT CONNECTION_ID()") + ",";
  earlier.run("BEGIN");
  earlier.run("INSERT INTO waybill_note (name, value) VALUES ('stuck', '')");
  std::future<unsigned> commit;
  {
    PlainClient backup(options);
    backup.run("FLUSH TABLES WITH READ LOCK");  // A commit waits for this as it does for a replica.
    commit = std::async(std::launch::async, [&] { return earlier.attempt("COMMIT"); });
    const auto refusal = [&] { return error_of([&] { (void)open(); }); };
    CHECK(eventually([&] { return refusal().has_value(); }));
    CHECK(is(refusal(), ErrorCode::unavailable, {stuck}));
    MysqlOptions reading = options;
    reading.mode = OpenMode::read_only;
    CHECK_NOTHROW(open_mysql(reading));
  }
  CHECK(commit.get() == 0);
  deliver_one(*open(), "e1");
}

}  // namespace
}  // namespace waybill::test
