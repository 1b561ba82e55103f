// How `init` and its script begin to copy a table without a status, while the application keeps writing.

#include "adopted/command.hpp"
#include "core/internal/store_services.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

class FirstCopies : public InAllShops {
 protected:
  FirstCopies() {
    shop->run("CREATE TABLE note (id VARCHAR(9) PRIMARY KEY, body TEXT, place INTEGER, kind VARCHAR(9))");
    model.table = "note";
    model.columns = {{"event_payload", "body"}};
  }
  void write(const std::string& key, int place = 0) {
    shop->run("INSERT INTO note VALUES ('" + key + "', '{}', " + std::to_string(place) + ", 'ours')");
  }
  void run_statements(std::string_view script) {
    if (shop->is_sqlite() || shop->is_postgres()) return shop->run(script);
    for (std::size_t end = 0; (end = script.find(";\n\n")) != std::string_view::npos; script.remove_prefix(end + 3))
      shop->run(script.substr(0, end));
  }

  TableModel model;
};

TEST_CASE_METHOD(FirstCopies, "init's script misses no row that is committed between its statements",
                 "[mariadb][postgres]") {
  model.skip_existing = GENERATE(false, true);
  write("old");
  ShopCommand command(*shop);
  command.configure(std::string("[table]\nname = 'note'\ncolumns = { event_payload = 'body' }\n") +
                    (model.skip_existing ? "existing = 'skip'\n" : ""));
  const std::string script = command.ok({"init", "--print-sql", "--dialect", "any"}) + "\n";
  // The shop has Waybill's own tables, so only the part for this table is run. It ends with a note.
  const std::size_t own = script.find("CREATE TABLE IF NOT EXISTS waybill_delivery ");
  const std::size_t first_copy = script.find("INSERT INTO waybill_delivery_copy");
  REQUIRE((own < first_copy && first_copy < script.size()));
  const std::size_t rest = script.find(";\n\n", first_copy) + 3;
  const std::size_t end = script.find(";\n\n", script.find("INSERT INTO waybill_note", rest)) + 3;
  run_statements(script.substr(own, rest - own));
  write("meanwhile");
  run_statements(script.substr(rest, end - rest));
  write("gone");
  shop->run("DELETE FROM note WHERE id = 'gone'");

  Numbers expected{"note:old", "note:meanwhile", "note:gone"};
  if (model.skip_existing) expected.erase(expected.begin());
  const auto store = shop->open(model);
  CHECK(store->services().writer_findings().empty());
  CHECK(deliver_all(*store) == expected);
}

// A trigger of the test's plays the writer, since it runs at the very moment. The steps are the same on the servers.
TEST_CASE_METHOD(FirstCopies,
                 "init misses no row that is inserted between copying the old rows and creating the trigger") {
  if (!shop->is_sqlite()) return;
  (void)shop->adopt(model);
  shop->run("DROP TRIGGER " +
            shop->value("SELECT name FROM sqlite_schema WHERE tbl_name = 'note' AND type = 'trigger'"));
  shop->run(
      "CREATE TRIGGER writer AFTER INSERT ON waybill_delivery_copy WHEN NEW.id = 'old' "
      "BEGIN INSERT INTO note VALUES ('meanwhile', '{}', 0, 'ours'); END");
  write("old");
  CHECK(deliver_all(*shop->adopt(model)) == Numbers{"note:old", "note:meanwhile"});
}

TEST_CASE_METHOD(FirstCopies, "rows from before init are delivered sorted by the mapped order column, then by key") {
  write("a", 2);
  write("c", 1);
  write("b", 1);
  model.order = "place";
  const auto store = shop->adopt(model);
  write("d", 0);
  CHECK(deliver_all(*store) == Numbers{"note:b", "note:c", "note:a", "note:d"});
}

TEST_CASE_METHOD(FirstCopies, "init with a changed mapping replaces its own trigger and keeps the application's") {
  if (!shop->is_sqlite()) return;
  shop->run("CREATE TRIGGER waybill_delivery_copy_ AFTER INSERT ON note BEGIN SELECT 1; END");
  (void)shop->adopt(model);
  shop->log.clear();
  (void)shop->adopt(model);
  CHECK_THAT(shop->log, !Contains("trigger"));
  model.columns["event_type"] = "kind";
  const auto store = shop->adopt(model);
  CHECK_THAT(shop->log, Contains("dropped the trigger"));
  CHECK(shop->value("SELECT count(*) FROM sqlite_schema WHERE tbl_name = 'note' AND type = 'trigger'") == "2");
  write("a");
  CHECK(deliver_all(*store) == Numbers{"note:a"});
}

}  // namespace
}  // namespace waybill::test
