// Servers that are not there, or say nothing.

#include "mysql/mysql_fixture.hpp"
#include "mysql/proxy.hpp"

namespace waybill::test {
namespace {

/// What a call may take beyond its time-outs: less than any further one.
constexpr std::chrono::milliseconds kSlack{900};

class Outages : protected OnSharedServers {
 protected:
  Outages() : proxy(database.options().port) {}
  /// With both time-outs from the URL.
  [[nodiscard]] MysqlOptions options(std::chrono::seconds timeout = brief_patience()) const {
    return by_url(options_by(proxy.port()), "connect_timeout=" + std::to_string(brief_patience().count()) +
                                                "s&timeout=" + std::to_string(timeout.count()) + "s");
  }
  /// Connects the store, and makes the server fall silent at this statement.
  void fall_silent_at(IEventRepository& store, const std::string& statement) {
    proxy.let_through();
    REQUIRE(eventually([&] { return !error_of([&] { (void)store.backlog(); }); }));
    proxy.prepare(Proxy::Fault::go_silent, statement);
  }
  /// Returns what the call throws after `prepare`. One time-out too many would show in every try, so one try that ends
  /// in time is enough.
  template <class Prepare, class Call>
  std::optional<StorageError> in_time(int timeouts, Prepare prepare, Call call) {
    std::optional<StorageError> error;
    CHECK(eventually([&] {
      prepare();
      return time_of([&] { error = error_of(call); }) < timeouts * brief_patience() + kSlack;
    }));
    return error;
  }

  Proxy proxy;
};

TEST_CASE("where no server listens, the text says where that is and what to do", "[outage]") {
  MysqlOptions options;
  options.host = "127.0.0.1";
  options.port = Proxy(1).port();  // free again
  options.user = "somebody";
  options.password = "s3cret of it";
  options.database = "shop";
  const auto error = error_of([&] { (void)open_mysql(options); });
  CHECK(is(error, ErrorCode::unavailable, {"127.0.0.1:" + std::to_string(options.port), "check that it runs"}));
  options.socket = "/nowhere/socket";
  CHECK(is(error_of([&] { (void)open_mysql(options); }), ErrorCode::unavailable, {"/nowhere/socket"}));
  options.socket.clear();
  options.host = "no-such-host.invalid";
  CHECK(is(error_of([&] { (void)open_mysql(options); }), ErrorCode::unavailable, {"no-such-host.invalid"}));
}

TEST_CASE_METHOD(Outages, "a server that accepts and says nothing is given up after connect_timeout", "[outage]") {
  const auto silence = [&] { proxy.go_silent(); };
  const auto error = in_time(1, silence, [&] { (void)open_mysql(options(kForever)); });
  CHECK(is(error, ErrorCode::unavailable, {"127.0.0.1:" + std::to_string(proxy.port())}));
}

TEST_CASE_METHOD(Outages, "a server that falls silent is given up after the time-out, and found again", "[outage]") {
  const auto store = open_mysql(options());
  const NewEvent event = make_event("e1");
  const auto silence_at_begin = [&] { fall_silent_at(*store, "BEGIN"); };
  const auto error = in_time(1, silence_at_begin, [&] { (void)store->append({&event, 1}); });
  CHECK(is(error, ErrorCode::unavailable));
  const auto silence = [&] { proxy.go_silent(); };
  CHECK(is(in_time(1, silence, [&] { (void)store->claim(claim_request()); }), ErrorCode::unavailable,
           {"127.0.0.1:" + std::to_string(proxy.port())}));
  proxy.let_through();
  deliver_one(*store, "e1");
}

TEST_CASE_METHOD(Outages, "a server that falls silent at COMMIT leaves the outcome unknown", "[outage]") {
  const auto store = open_mysql(options());
  const NewEvent event = make_event("e1");
  const auto silence_at_commit = [&] { fall_silent_at(*store, "COMMIT"); };
  const auto error = in_time(2, silence_at_commit, [&] { (void)store->append({&event, 1}); });
  CHECK(is(error, ErrorCode::outcome_unknown));
  proxy.let_through();
  REQUIRE_FALSE(store->find("e1").has_value());
  deliver_one(*store, "e1");
}

}  // namespace
}  // namespace waybill::test
