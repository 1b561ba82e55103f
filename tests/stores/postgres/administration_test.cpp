// URLs, `init`, `doctor` and backups.

#include <algorithm>
#include <filesystem>

#include "support/catch.hpp"
#include "support/postgres_server.hpp"
#include "support/store_calls.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/backup.hpp"
#include "waybill/backends/schema_tools.hpp"

namespace waybill::test {
namespace {

Finding finding_named(IEventRepository& store, const std::string& name) {
  const std::vector<Finding> all = store.diagnose();
  const auto found = std::find_if(all.begin(), all.end(), [&](const Finding& one) { return one.name == name; });
  return found != all.end() ? *found : Finding{Finding::Level::ok, name, "", ""};
}

TEST_CASE("a PostgreSQL URL is converted to a libpq connection string", "[url]") {
  const auto connection = [](const char* url) { return postgres_options(Url::parse(url), {}).connection; };
  CHECK(connection("postgresql://") == "");
  CHECK(connection("postgres://app:it's%5C@db:5433/shop?sslmode=require&schema=x") ==
        R"(host='db' port='5433' user='app' password='it\'s\\' dbname='shop' sslmode='require' )");
  CHECK(connection("postgres://a,[::1]:6432/shop") == "host='a,::1' port='5432,6432' dbname='shop' ");
  CHECK(connection("postgres://%2Frun%2Fpostgresql/shop") == "host='/run/postgresql' dbname='shop' ");
  CHECK(connection("postgres:///shop?host=/run/postgresql") == "dbname='shop' host='/run/postgresql' ");
  CHECK_THROWS_WITH(connection("postgres://db/shop?sslmod=require"), Catch::Contains("sslmode"));
  CHECK(Url::parse("postgres://app:secret@a:1,b:2/shop").redacted() == "postgres://app:***@a:1,b:2/shop");
}

TEST_CASE_METHOD(PostgresSchema,
                 "after the printed schema is applied init has nothing to do, and it recreates a dropped index",
                 "[init]") {
  CHECK_THAT(postgres_init_plan(options()), Catch::VectorContains(std::string("create table biz_outbox_event")));
  // A migration tool sends what stands before each empty line by itself.
  const std::string script = postgres_schema_sql(options());
  for (std::size_t at = 0, end = 0; at < script.size(); at = end + 2) {
    end = std::min(script.find("\n\n", at), script.size());
    run(script.substr(at, end - at));
  }
  CHECK(postgres_init_plan(options()).empty());
  const auto store = open_postgres(options());
  CHECK(finding_named(*store, "indexes").level == Finding::Level::ok);
  run("DROP INDEX idx_outbox_new; DROP TRIGGER waybill_notify ON biz_outbox_event");
  CHECK(postgres_init_plan(options()) == std::vector<std::string>{"create index idx_outbox_new of biz_outbox_event",
                                                                  "create trigger waybill_notify of biz_outbox_event"});
  CHECK_THAT(finding_named(*store, "indexes").detail, Catch::Contains("idx_outbox_new"));
  (void)init();
  CHECK(postgres_init_plan(options()).empty());
}

TEST_CASE_METHOD(PostgresSchema, "doctor reports an open snapshot, table bloat and a cached sequence", "[doctor]") {
  const auto store = init();
  for (const Finding& finding : store->diagnose()) {
    INFO(finding.name << ": " << finding.detail);
    CHECK(finding.level != Finding::Level::error);
  }
  CHECK_THAT(finding_named(*store, "bloat").detail, Catch::Contains("dead ones"));
  run("ALTER TABLE biz_outbox_event ALTER id SET CACHE 20");
  CHECK_THAT(finding_named(*store, "sequence").advice, Catch::Contains("CACHE 1"));
  run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
  CHECK_THAT(finding_named(*store, "snapshot").detail, Catch::Contains("the oldest belongs to process"));
}

TEST_CASE_METHOD(PostgresSchema, "a backup restores to another schema, where new ids continue after the restored ones",
                 "[backup]") {
  const TempDir folder("waybill-postgres");
  const BackupFile file{(folder.path() / "outbox.sql").string()};
  std::vector<NewEvent> events{make_event("COPY \\."), make_event("DELETE FROM x;")};
  events.front().event_payload = "{\n\t\"a\": \"\\\\ é\"\r\n}";
  const auto store = init();
  (void)store->append(events);
  CHECK(back_up(options(), file).events == 2);

  const PostgresSchema other;
  CHECK(restore(other.options(), file).events == 2);
  const auto restored = open_postgres(other.options());
  for (const NewEvent& event : events) CHECK(restored->find(event.event_no) == store->find(event.event_no));
  const NewEvent later = make_event("later");
  CHECK(restored->append({&later, 1}).front().id == 3);
  CHECK_THROWS_WITH(restore(other.options(), file), Catch::Contains("--force"));
  CHECK(restore(other.options(), {file.path, true}).events == 2);
  CHECK(restored->append({&later, 1}).front().id == 4);
  std::filesystem::resize_file(file.path, std::filesystem::file_size(file.path) - 5);
  CHECK_THROWS_WITH(restore(other.options(), {file.path, true}), Catch::Contains("damaged"));
  CHECK(restored->find("later").has_value());
}

}  // namespace
}  // namespace waybill::test
