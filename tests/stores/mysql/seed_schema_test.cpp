// The tables of `waybill init` beside those that the seed's own text makes.

#include <array>

#include "adopted/seed_statements.hpp"
#include "mysql/mysql_fixture.hpp"
#include "mysql/seed_statements.hpp"
#include "support/text.hpp"

namespace waybill::test {
namespace {

/// What the seed says, and what we say instead.
struct Difference {
  std::string_view seed;
  std::string_view ours;
};

/// All there are, but for the comments, the hidden column, and for columns that compare byte by byte.
constexpr std::array<Difference, 9> kDifferences{{
    {"id BIGINT UNSIGNED NOT NULL", "id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT"},  // an INSERT may leave it out
    {"DATETIME", "DATETIME(6)"},                                                    // times have microseconds,
    {"ON UPDATE CURRENT_TIMESTAMP", "ON UPDATE CURRENT_TIMESTAMP(6)"},
    {"DEFAULT CURRENT_TIMESTAMP", "DEFAULT (UTC_TIMESTAMP(6))"},  // and are UTC whatever the session's zone is
    {" JSON ", " LONGTEXT "},                                     // keeps a payload's bytes
    {"DEFAULT 5 ", "DEFAULT 40 "},                                // stands for "not set"
    {"DEFAULT 3 ", "DEFAULT 40 "},
    {"(aggregate_type, aggregate_id)", "(aggregate_type, aggregate_id, publish_status)"},  // finds the head of one
    {"ADD KEY idx_topic_create_time",  // counts all that is not deleted
     "ADD KEY idx_deleted_create_time (deleted, create_time), ADD KEY idx_topic_create_time"},
}};

/// Names, types, defaults, indexes and collation as the server sees them.
std::string shape_of(MysqlDatabase& database, const std::string& table) {
  const std::string where = " WHERE table_schema = DATABASE() AND table_name = '" + table + "'";
  database.run("SET SESSION group_concat_max_len = 1000000");
  return database.value(
             "SELECT GROUP_CONCAT(CONCAT_WS(' ', column_name, column_type, is_nullable, column_default, extra) "
             "ORDER BY ordinal_position SEPARATOR '\n') FROM information_schema.columns" +
             where) +
         "\n" +
         database.value(
             "SELECT GROUP_CONCAT(CONCAT_WS(' ', index_name, seq_in_index, column_name, non_unique) "
             "ORDER BY index_name, seq_in_index SEPARATOR '\n') FROM information_schema.statistics" +
             where) +
         "\n" + database.value("SELECT table_collation FROM information_schema.tables" + where);
}

TEST_CASE("the tables are the seed's, but for a few differences that are meant", "[schema]") {
  for (const MysqlServer& server : mysql_servers()) {
    MysqlDatabase database(server, true);
    for (const auto& [name, create, indexes] :
         {std::array{std::string_view("outbox_event"), seed::kOutboxTable, seed::kOutboxIndexes},
          std::array{std::string_view("message_event"), seed::kMessageTable, seed::kMessageIndexes}}) {
      INFO(server.name << ": " << name);
      const std::string table = "seed_" + std::string(name);
      database.run("DROP TABLE IF EXISTS " + table);
      for (std::string text : {seed::text_for(server.name == "mariadb", create), std::string(indexes)}) {
        for (const auto& [theirs, ours] : kDifferences) text = replaced(std::move(text), theirs, ours);
        database.run(replaced(std::move(text), "TABLE biz_", "TABLE seed_"));
      }
      CHECK(shape_of(database, "biz_" + std::string(name)) == shape_of(database, table));
      database.run("DROP TABLE " + table);
    }
  }
}

}  // namespace
}  // namespace waybill::test
