// A server becomes read-only while a relay has nothing to write.

#include "mysql/mysql_fixture.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

TEST_CASE_METHOD(OnPrivateServers, "a relay that waits for events gets an error when the server becomes read-only",
                 "[failover]") {
  const MysqlOptions user = user_with("SELECT, INSERT, UPDATE, DELETE");
  const auto of_routes = open_mysql(user);
  const auto of_subscriptions = open_mysql(user);
  const auto wait_for_routes = [&] { (void)of_routes->wait_for_work(10ms); };
  const auto wait_for_subscriptions = [&] { of_subscriptions->subscription_tables()->wait(10ms); };
  const auto is_told = [](const auto& wait) {
    std::optional<StorageError> error;
    return eventually([&] { return (error = error_of(wait)).has_value(); }) &&
           is(error, ErrorCode::unavailable, {"read-only"});
  };
  {
    const GlobalSetting read_only(server, "read_only", "1");
    CHECK(is_told(wait_for_routes));
    CHECK(is_told(wait_for_subscriptions));
    CHECK(of_routes->backlog().depth() == 0);
  }
  CHECK_FALSE(error_of(wait_for_routes));
  CHECK_FALSE(error_of(wait_for_subscriptions));
}

// A session that began read-only stays so, as an old primary does, while new connections may write.
TEST_CASE_METHOD(OnPrivateServers, "a connection that was opened read-only reconnects once it can write, and logs that",
                 "[failover]") {
  std::string log;
  options.log = [&](LogLevel, std::string_view line) { log.append(line).append("\n"); };
  const auto store = [&] {
    const GlobalSetting read_only(server, server.is_mariadb() ? "tx_read_only" : "transaction_read_only", "1");
    return open();
  }();
  PlainClient administrator(options);
  const std::vector<std::string> before = administrator.other_sessions(&MysqlSession::in_same_database);
  REQUIRE_FALSE(before.empty());
  CHECK(eventually([&] {
    (void)store->note("paused");
    return administrator.other_sessions([&](const MysqlSession& one) { return one.id == before.back(); }).empty();
  }));
  CHECK_THAT(log, Contains("is read-only") && Contains("takes writes again"));
}

}  // namespace
}  // namespace waybill::test
