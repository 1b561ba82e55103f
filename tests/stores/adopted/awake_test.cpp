// The command neither sleeps nor ends a drain while an event is due, wherever its id puts it.

#include <algorithm>

#include "adopted/command.hpp"

namespace waybill::test {
namespace {

class Awake : public InShops {
 protected:
  Awake() : command(*shop) {}

  /// The process runs beside the test, and its standard output goes to the file `out`.
  [[nodiscard]] std::unique_ptr<Process> start(Words words, const std::string& query = {}) const {
    ProcessOptions options = command.words(std::move(words), query);
    options.output = command.path("out");
    options.errors = command.path("log");
    return std::make_unique<Process>(options);
  }
  [[nodiscard]] bool has_printed(std::ptrdiff_t lines) const {
    const std::string out = read_file(command.path("out"));
    return std::count(out.begin(), out.end(), '\n') == lines;
  }

  /// The first four are of one aggregate, and for the topics `even` and `odd` in turn. No route takes the rest.
  void put_alternating() const {
    constexpr int kOwn = 4;
    std::string lines;
    for (int at = 0; at < kOwn + 1100; ++at) {
      const char* turn = at % 2 == 0 ? "even" : "odd";
      const Json event{{"event_no", "E" + std::to_string(at)},
                       {"aggregate_type", "ORDER"},
                       {"aggregate_id", std::to_string(at < kOwn ? 0 : at)},
                       {"event_type", "T"},
                       {"topic", at < kOwn ? turn : "nobody"},
                       {"event_payload", Json::object()}};
      lines += event.dump() + '\n';
    }
    write_file(command.path("events"), lines);
    (void)command.ok({"put", "events"});
  }

  void adopt(const std::string& table) {
    if (table == "outbox") create_local_message_table(*shop);
    (void)command.ok({"init"}, "table=" + table);
  }
  void insert(const std::string& table, int key) {
    const std::string id = std::to_string(key);
    if (table == "outbox")
      shop->run("INSERT INTO outbox (id, business_id, message_type, payload) VALUES (" + id + ", 'B', 'T', '{}')");
    else
      shop->run(
          "INSERT INTO biz_message_event (id, event_no, event_type, biz_type, biz_id, event_source, event_payload) "
          "VALUES (" +
          id + ", 'M" + id + "', 'T', 'ORDER', 'B', 'shop', '{}')");
  }

  ShopCommand command;
};

TEST_CASE_METHOD(Awake, "an ordered aggregate that alternates between two routes is delivered despite a backlog") {
  put_alternating();
  Words words{"relay", "--to", "even=stdout:", "--to", "odd=stdout:", "--poll", "100ms"};
  SECTION("by a drain") {
    words.emplace_back("--drain");
    CHECK(start(words)->wait().exit_code == 0);
    CHECK(has_printed(4));
  }
  SECTION("by a relay that keeps running") {
    const auto relay = start(words);
    CHECK(eventually([&] { return has_printed(4); }));
  }
}

TEST_CASE_METHOD(Awake, "idle workers find a new row with a smaller key, even if nothing is committed after it") {
  const std::string table = GENERATE("biz_message_event", "outbox");
  adopt(table);
  const auto relay = start({"relay", "--to", "stdout:", "--workers", "3", "--poll", "100ms"}, "table=" + table);
  for (int count = 1; count <= 4; ++count) {
    insert(table, 100 - count);
    // Much longer, and the relay's own notes would wake it.
    REQUIRE(eventually([&] { return has_printed(count); }, scaled(10s)));
  }
}

TEST_CASE_METHOD(Awake, "a drain also delivers a row with a smaller key that is inserted during its last delivery") {
  const std::string table = GENERATE("biz_message_event", "outbox");
  adopt(table);
  insert(table, 100);
  write_file(command.path("job"), "echo >> runs; until test -e go; do sleep 0.01; done\n");
  const auto work = start({"work", "--drain", "--exec", "sh job"}, "table=" + table);
  CHECK(eventually([&] { return std::filesystem::exists(command.path("runs")); }));
  insert(table, 5);
  write_file(command.path("go"), "");
  CHECK(work->wait().exit_code == 0);
  CHECK(read_file(command.path("runs")) == "\n\n");
}

}  // namespace
}  // namespace waybill::test
