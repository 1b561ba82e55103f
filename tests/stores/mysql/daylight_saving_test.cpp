// A store in a zone whose clocks change, from the library.

#include <unistd.h>

#include "support/manual_clock.hpp"
#include "support/mysql_server.hpp"
#include "support/plain_client.hpp"
#include "support/store_calls.hpp"
#include "waybill/backends/mysql_outbox.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// A database of its own, since the shared ones stay in UTC.
class InBerlin {
 public:
  explicit InBerlin(const MysqlServer& server) : options(mysql_options(server.url, {})), admin_(options) {
    options.database = "waybill_berlin_" + std::to_string(::getpid());
    admin_.run("CREATE DATABASE " + options.database);
    options.full_indexes = false;
    MysqlOptions init = options;
    init.mode = OpenMode::create;
    init.time_zone = "Europe/Berlin";
    (void)open_mysql(init);
  }
  ~InBerlin() { (void)admin_.attempt("DROP DATABASE " + options.database); }
  InBerlin(const InBerlin&) = delete;
  InBerlin& operator=(const InBerlin&) = delete;

  MysqlOptions options;

 private:
  PlainClient admin_;
};

/// A lease, its renewal and a retry delay, each of which may span the change.
void wait_for_each_delay(IEventRepository& store, ManualClock& clock) {
  const std::string number = format_time(clock.now());
  INFO(number);
  (void)store.append(std::vector{make_event(number)});
  ClaimRequest request = claim_request();
  request.lease = 10min;
  const Event event = store.claim(request).events.at(0);
  CHECK(format_time(event.create_time) == number);
  clock.advance(9min);
  CHECK(store.expired(10).empty());
  (void)store.extend(std::vector{token_of(event)}, 10min);
  clock.advance(10min - 1s);
  CHECK(store.expired(10).empty());
  clock.advance(1s);
  CHECK(store.expired(10).size() == 1);
  Settlement failure = settlement_of(event, Command::fail);
  failure.next_retry_time = clock.now() + 10min;
  REQUIRE(settle(store, failure) == SettleStatus::applied);
  CHECK(format_time(store.attempts(event.id).at(0).time) == format_time(clock.now()));
  clock.advance(10min - 1s);
  CHECK(store.claim(request).events.empty());
  clock.advance(1s);
  (void)succeed(store, store.claim(request).events.at(0));
}

TEST_CASE("leases and retry delays keep their length while the clocks of the store's zone change") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    InBerlin database(server);
    const auto clock = std::make_shared<ManualClock>();
    database.options.clock = clock;
    for (const char* night : {"2027-03-28T01:00:00Z", "2027-10-31T01:00:00Z"})
      for (const Duration before : {5min, 15min, 25min}) {
        clock->set(*parse_time(night) - 87min - before);
        const auto store = open_mysql(database.options);
        for (int round = 0; round < 7; ++round) wait_for_each_delay(*store, *clock);
        value_of(database.options, "DELETE FROM biz_outbox_event");
      }
  }
}

TEST_CASE("MysqlOutbox writes times in the store's time zone without being given that zone") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    InBerlin database(server);
    PlainClient program(database.options);
    MysqlOutbox outbox(program.handle());
    NewEvent event = make_event("E1");
    event.next_retry_time = parse_time("2040-07-01T10:00:00Z");
    program.run("START TRANSACTION");
    REQUIRE(outbox.append(event).status == AppendStatus::inserted);
    CHECK(outbox.append(event).status == AppendStatus::duplicate);
    program.run("COMMIT");
    CHECK(program.value("SELECT next_retry_time FROM biz_outbox_event") == "2040-07-01 12:00:00.000000");
    const auto store = open_mysql(database.options);
    CHECK(std::chrono::abs(store->find("E1")->create_time - store->now()) < 10min);
  }
}

}  // namespace
}  // namespace waybill::test
