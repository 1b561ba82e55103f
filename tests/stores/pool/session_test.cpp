// MysqlOutbox and MysqlInbox on a connection that gets another session. The client libraries differ in this.

#include <dlfcn.h>
#include <sys/socket.h>

#include <utility>

#include "support/catch.hpp"
#include "support/mysql_server.hpp"
#include "support/plain_client.hpp"
#include "support/store_calls.hpp"
#include "waybill/backends/mysql_outbox.hpp"

namespace waybill::test {
namespace {

std::function<void()> before_next_prepare;

class PooledConnection {
 protected:
  PooledConnection() {
    const bool yes = true;
    ::mysql_options(handle, MYSQL_OPT_RECONNECT, &yes);
  }

  void append(const std::string& number) {
    const AppendResult result = outbox.append(make_event(number));
    REQUIRE(result.status == AppendStatus::inserted);
  }
  void request(const std::string& number) {
    program.run("START TRANSACTION");
    append(number);
    CHECK(inbox.consume_once("mail", number));
    program.run("COMMIT");
  }
  /// Unlike after KILL, the very next write fails, which is when a library reconnects.
  void cut() const { REQUIRE(::shutdown(handle->net.fd, SHUT_RDWR) == 0); }
  /// In a transaction, a library reports the loss before it reconnects.
  void reconnect() const {
    for (int pings = 0; mysql_ping(handle) != 0; ++pings) REQUIRE(pings < 3);
  }
  void renew_session(const std::string& how) {
    const MysqlOptions& login = database.options();
    if (how == "reset") {
      REQUIRE(mysql_reset_connection(handle) == 0);
    } else if (how == "change of user") {
      REQUIRE_FALSE(mysql_change_user(handle, login.user.c_str(), login.password.c_str(), login.database.c_str()));
    } else {
      cut();
      reconnect();
    }
    program.run("SET NAMES utf8mb4");
  }
  std::string numbers_in(const std::string& table) {
    return database.value("SELECT GROUP_CONCAT(event_no ORDER BY event_no) FROM " + table);
  }
  /// The server's `Questions` are all commands but preparing and closing, and closing has no answer.
  int round_trips_of(const std::function<void()>& work) {
    const auto so_far = [&] {
      REQUIRE(mysql_query(handle, "SHOW SESSION STATUS WHERE Variable_name IN ('Questions', 'Com_stmt_prepare')") == 0);
      MYSQL_RES* result = mysql_store_result(handle);
      int sum = 0;
      while (const MYSQL_ROW row = mysql_fetch_row(result)) sum += std::stoi(row[1]);
      mysql_free_result(result);
      return sum;
    };
    program.run("START TRANSACTION");
    const int before = so_far();
    work();
    return so_far() - before - 1;
  }

  static const MysqlServer& each_server() {
    return mysql_servers()[GENERATE(range(std::size_t{0}, mysql_servers().size()))];
  }

  const MysqlServer& server{each_server()};
  MysqlDatabase database{server};
  PlainClient program{database.options()};
  MYSQL* handle{program.handle()};
  MysqlOutbox outbox{handle};
  MysqlInbox inbox{handle};
};

TEST_CASE_METHOD(PooledConnection,
                 "an outbox works at once after a session reset or reconnect, but never outside a transaction") {
  const std::string how = GENERATE("reset", "change of user", "reconnect");
  INFO(server.name << ": " << how);
  request("a");
  renew_session(how);
  request("b");
  program.run("START TRANSACTION");
  append("rolled back");
  renew_session(how);
  CHECK_THROWS_WITH(append("outside"), Catch::Contains("no transaction"));
  CHECK_THROWS_WITH(inbox.consume_once("mail", "outside"), Catch::Contains("no transaction"));
  CHECK(inbox.forget(SystemClock{}.now() + std::chrono::hours{1}, 10) == 2);
  request("c");
  CHECK(numbers_in("biz_outbox_event") == "a,b,c");
  CHECK(numbers_in("biz_event_inbox") == "c");
}

TEST_CASE_METHOD(PooledConnection, "after a reconnect an outbox closes no statement of the application's") {
  // MariaDB goes on counting statements in a thread that it uses again. Without a cache, both sessions begin at 1.
  const std::string cache_size = database.value("SELECT @@thread_cache_size");
  program.run("SET GLOBAL thread_cache_size = 0");
  (void)program.attempt("FLUSH THREADS");
  renew_session("reconnect");
  request("a");
  renew_session("reconnect");
  program.run("SET GLOBAL thread_cache_size = " + cache_size);
  std::vector<std::shared_ptr<MYSQL_STMT>> own;
  for (int count = 0; count < 20; ++count) {
    own.emplace_back(mysql_stmt_init(handle), mysql_stmt_close);
    REQUIRE(mysql_stmt_prepare(own.back().get(), "DO 1", 4) == 0);
  }
  request("b");
  for (const auto& statement : own) CHECK(mysql_stmt_execute(statement.get()) == 0);
}

TEST_CASE_METHOD(PooledConnection, "a new session with another character set is refused until that is mended") {
  if (GENERATE(false, true)) request("a");
  renew_session("reset");
  program.run("SET NAMES latin1");
  program.run("START TRANSACTION");
  CHECK_THROWS_WITH(append("é"), Catch::Contains("latin1"));
  CHECK_THROWS_WITH(inbox.consume_once("mail", "é"), Catch::Contains("latin1"));
  program.run("SET NAMES utf8mb4");
  request("é");
}

TEST_CASE_METHOD(PooledConnection, "an event goes to the database that the connection uses now") {
  MysqlDatabase other(server);
  request("a");
  program.run("USE " + other.options().database);
  request("b");
  REQUIRE(mysql_select_db(handle, "mysql") == 0);
  CHECK_THROWS_WITH(request("nowhere"), Catch::Contains("no waybill tables"));
  renew_session("change of user");
  request("c");
  CHECK(numbers_in("biz_outbox_event") == "a,c");
  CHECK(numbers_in("biz_event_inbox") == "a,c");
  CHECK(other.value("SELECT event_no FROM biz_outbox_event") == "b");
}

TEST_CASE_METHOD(PooledConnection,
                 "a user who may not read the store's metadata can append, with a reused and a new outbox") {
  const std::string& name = database.options().database;
  database.run("CREATE USER IF NOT EXISTS pooled_writer IDENTIFIED BY 'pooled'");
  for (const std::string right : {"SELECT, INSERT, DELETE ON biz_outbox_event", "SELECT ON biz_outbox_event_archive",
                                  "SELECT ON waybill_schema", "SELECT, INSERT, UPDATE ON waybill_lock"})
    database.run("GRANT " + right + " TO pooled_writer");
  request("a");
  REQUIRE_FALSE(mysql_change_user(handle, "pooled_writer", "pooled", name.c_str()));
  program.run("START TRANSACTION");
  append("b");
  (void)MysqlOutbox(handle).append(make_event("c"));
  program.run("COMMIT");
  database.run("DROP USER pooled_writer");
  CHECK(numbers_in("biz_outbox_event") == "a,b,c");
}

TEST_CASE_METHOD(PooledConnection, "after a lost connection, append refuses to go on until rolled_back() is called") {
  ::mysql_options(handle, MYSQL_INIT_COMMAND, "SET autocommit = 0");
  program.run("SET autocommit = 0");
  append("first half");
  cut();
  CHECK_THROWS_AS(append("second half"), StorageError);
  reconnect();
  CHECK_THROWS_WITH(append("second half"), Catch::Contains("rolled_back()"));
  outbox.rolled_back();
  request("a");
  CHECK(numbers_in("biz_outbox_event") == "a");
}

TEST_CASE_METHOD(PooledConnection, "a connection that breaks within a call commits nothing in a new session") {
  program.run("SET autocommit = 0");
  before_next_prepare = [&] { cut(); };
  SECTION("outbox") { CHECK_THROWS_AS(outbox.append(make_event("alone")), StorageError); }
  SECTION("inbox") { CHECK_THROWS_AS(inbox.consume_once("mail", "alone"), StorageError); }
  reconnect();
  outbox.rolled_back();
  request("a");
  CHECK(numbers_in("biz_outbox_event") == "a");
  CHECK(numbers_in("biz_event_inbox") == "a");
}

TEST_CASE_METHOD(PooledConnection, "an unread result fails an append, but leaves the transaction usable") {
  program.run("START TRANSACTION");
  REQUIRE(mysql_query(handle, "SELECT 1") == 0);
  MYSQL_RES* unread = mysql_use_result(handle);
  CHECK_THROWS_AS(outbox.append(make_event("a")), StorageError);
  mysql_free_result(unread);
  append("a");
}

TEST_CASE_METHOD(PooledConnection,
                 "an append takes 4 round trips, 11 after a session reset, and 13 with a new outbox") {
  request("first");
  CHECK(round_trips_of([&] { append("kept"); }) == 4);
  renew_session("reset");
  CHECK(round_trips_of([&] { append("reset"); }) == 11);
  CHECK(round_trips_of([&] { (void)MysqlOutbox(handle).append(make_event("new")); }) == 13);
}

}  // namespace
}  // namespace waybill::test

// The linker takes this before the client library's.
extern "C" int STDCALL mysql_stmt_prepare(MYSQL_STMT* statement, const char* text, unsigned long size) {
  static const auto prepare = reinterpret_cast<decltype(&mysql_stmt_prepare)>(::dlsym(RTLD_NEXT, "mysql_stmt_prepare"));
  if (const auto hook = std::exchange(waybill::test::before_next_prepare, nullptr)) hook();
  return prepare(statement, text, size);
}
