// Which rows of a binary log count, when they do, and where a reader may go on.

#include "scripted_binlog.hpp"

namespace waybill::test::formats {
namespace {

constexpr unsigned kStandalone = 1;
constexpr unsigned kPreparedXa = 64;

/// Two such rows are more than a parser keeps in memory.
std::string large_row(const std::string& name) { return name + std::string(300'000, ' '); }

class XaBinlog : public ScriptedBinlog {
 protected:
  void prepare(std::uint64_t number, const std::string& xid, const std::vector<std::string>& rows) {
    begin(number, kPreparedXa);
    for (const std::string& row : rows) insert(row);
    query("XA END " + xid);
    write(38, hex("00"));
  }
  void decide(std::uint64_t number, const std::string& sql) {
    begin(number, kStandalone);
    query(sql);
  }
};

/// Returns a zstd frame whose blocks hold the bytes as they are.
std::string zstd_frame(std::string_view plain) {
  std::string frame = hex("28b52ffd 00 58");
  while (!plain.empty()) {
    const std::string_view block = plain.substr(0, 100'000);
    plain.remove_prefix(block.size());
    frame.append(little(block.size() << 3U | (plain.empty() ? 1U : 0U), 3)).append(block);
  }
  return frame;
}

}  // namespace

TEST_CASE_METHOD(ScriptedBinlog,
                 "binlog: rows are emitted at their commit with its GTID and time, and the position advances") {
  describe_format(GENERATE(false, true));
  begin(0x100000007);
  ++seconds;
  insert("a");
  write_row("b", kTableId);
  CHECK(read().empty());
  CHECK(parser->is_in_transaction());
  CHECK(parser->resume_position().offset == 4);
  SECTION("InnoDB's commit") { commit(); }
  SECTION("that of an engine without transactions") { query("COMMIT"); }
  CHECK(read() == "a b");
  CHECK(transaction == "0-5:4294967303");
  CHECK(committed == Timestamp{std::chrono::seconds{1'700'000'000}});
  CHECK_FALSE(parser->is_in_transaction());
  CHECK(parser->resume_position().offset == offset);
  CHECK(parser->resume_position().has_gtids);
  CHECK(gtids() == "0-5-4294967303");
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: the position passes a transaction only after all its rows are emitted") {
  commit_row(1, "a");
  while (transaction.empty()) REQUIRE(parser->advance({}));
  CHECK(parser->resume_position().offset == 4);
  CHECK(gtids().empty());
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: each form of an insert gives rows, and no update or delete does") {
  begin(1);
  for (const unsigned type : {23U, 24U, 25U, 30U, 31U, 32U, 166U, 167U, 168U, 169U, 170U, 171U})
    insert(std::to_string(type), type);
  commit();
  CHECK(read() == "23 30 166 169");
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: other tables give no rows, even with an id that the followed one had") {
  begin(1);
  map_table("shop", "outbox", kTableId);
  for (const auto& [database, table] : {std::pair{"other", "outbox"}, {"shop", "outbox2"}, {"shop", "OUTBOX"}}) {
    map_table(database, table, 7);
    write_row(table, 7);
  }
  write_row("ours", kTableId);
  map_table("shop", "orders", kTableId);
  write_row("order", kTableId);
  map_table("shop", "outbox", 9);
  write_row("reopened", 9);
  commit();
  CHECK(read() == "ours reopened");
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: a MySQL transaction gets its GTID and a commit time in microseconds") {
  name_transaction(3, std::string(17, 'p') + little(1'700'000'000'123'456 | std::uint64_t{1} << 55U, 7));
  query("BEGIN");
  query("UPDATE orders SET paid = 1");
  insert("a", 30);
  commit();
  CHECK(read() == "a");
  CHECK(transaction == kServerUuid + std::string(":3"));
  CHECK(committed == Timestamp{Duration{1'700'000'000'123'456}});

  name_transaction(4, std::string(17, 'p'));  // MySQL 5.7 has only the second.
  query("TRUNCATE outbox");
  CHECK(read() == "(empties)");
  CHECK(committed == Timestamp{std::chrono::seconds{seconds}});
  CHECK(gtids() == kServerUuid + std::string(":3-4"));
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: a MySQL tagged GTID is parsed, and an invalid tag is refused") {
  const std::string front = hex("02 78 00 00 00 02 00020406080a0c0e10121416181a1c1e 04");
  const auto name_of = [&](const std::string& number, const std::string& tag) {
    write(42, front + number + hex("06") + little(2 * tag.size(), 1) + tag);
    query("DROP TABLE outbox");
    (void)read();
    return transaction.substr(36);
  };
  CHECK(name_of(hex("0c"), "eu_1") == ":eu_1:3");
  CHECK(name_of(little(2000U << 2U | 1U, 2), "z") == ":z:1000");
  CHECK(name_of(hex("ff") + little(std::uint64_t{1} << 61U, 8), "z") == ":z:1152921504606846976");
  CHECK(transaction.starts_with(kServerUuid));
  for (const char* tag : {"", "a,b"}) CHECK_THAT(refusal([&] { name_of(hex("0c"), tag); }), Contains("no valid tag"));
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: without GTIDs, a transaction is identified by its file, offset and time") {
  const auto next_name = [&] {
    name_transaction(0);
    query("BEGIN");
    insert("a");
    commit();
    REQUIRE(read() == "a");
    return transaction;
  };
  const std::string first = next_name();
  CHECK_FALSE(parser->resume_position().has_gtids);
  CHECK(gtids().empty());
  CHECK(next_name() != first);
  rotate("log.000002");
  CHECK(next_name() != first);
  rotate("log.000001");
  CHECK(next_name() == first);
  rotate("log.000001");
  ++seconds;
  CHECK(next_name() != first);
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: rows that are rolled back, or cut off by a crash, are not emitted") {
  begin(1);
  insert("undone");
  query("ROLLBACK");
  CHECK(read().empty());
  CHECK(parser->resume_position().offset == offset);
  begin(2);
  insert("torn");
  rotate("log.000002");
  CHECK(read().empty());
  CHECK_FALSE(parser->is_in_transaction());
  CHECK(gtids() == "0-5-1");
  commit_row(2, "whole");
  CHECK(read() == "whole");
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: ROLLBACK TO takes back the rows since the last savepoint of its name") {
  const bool is_large = GENERATE(false, true);
  const auto add = [&](const std::string& name) { insert(is_large ? large_row(name) : name); };
  begin(1);
  add("a");
  query("SAVEPOINT `one`");
  add("b");
  query("SAVEPOINT `one`");
  add("c");
  query("SAVEPOINT `two`");
  for (const char* name : {"d", "e", "f", "g"}) add(name);
  const auto [name, kept] = GENERATE(std::pair<std::string, std::string>{"`one`", "a b"},
                                     std::pair<std::string, std::string>{"\"TWO\"", "a b c"},
                                     std::pair<std::string, std::string>{"`unknown`", "a b c d e f g"});
  query("ROLLBACK TO " + name);
  for (const char* later : {"x", "y", "z"}) add(later);
  CHECK(read().empty());
  commit();
  CHECK(read() == kept + " x y z");
}

TEST_CASE_METHOD(ScriptedBinlog,
                 "binlog: rows of a large transaction are emitted early, but the position waits for the commit") {
  begin(1);
  insert(large_row("a"));
  CHECK(read().empty());
  insert(large_row("b"));
  CHECK(read() == "a b");
  CHECK(parser->is_in_transaction());
  CHECK(parser->resume_position().offset == 4);
  insert("c");
  commit();
  CHECK(read() == "c");
  CHECK(parser->resume_position().offset == offset);
}

TEST_CASE_METHOD(XaBinlog, "binlog: the position stays before the oldest undecided XA transaction") {
  commit_row(1, "plain");
  const std::uint32_t before_first = offset;
  prepare(2, "X'01'", {"first"});
  const std::uint32_t before_second = offset;
  prepare(3, "X'02'", {"second"});
  prepare(4, "X'03'", {"third"});
  commit_row(5, "later");
  CHECK(read() == "plain later");
  CHECK(parser->resume_position().offset == before_first);
  CHECK(gtids() == "0-5-1");

  decide(6, "XA COMMIT X'03'");
  CHECK(read() == "third");
  CHECK(transaction == "0-5:6");
  CHECK(parser->resume_position().offset == before_first);
  decide(7, "XA ROLLBACK X'01'");
  decide(8, "XA COMMIT X'99'");
  CHECK(read().empty());
  CHECK(parser->resume_position().offset == before_second);
  CHECK(gtids() == "0-5-2");
  decide(9, "XA COMMIT X'02'");
  CHECK(read() == "second");
  CHECK(parser->resume_position().offset == offset);
  CHECK(gtids() == "0-5-9");
}

TEST_CASE_METHOD(XaBinlog,
                 "binlog: an XA transaction of any size waits for its commit, and one on other tables blocks nothing") {
  prepare(1, "X'01'", {});
  CHECK(read().empty());
  CHECK(parser->resume_position().offset == offset);
  prepare(2, "X'02'", {large_row("a"), large_row("b"), large_row("c"), "d"});
  rotate("log.000002");
  CHECK(read().empty());
  CHECK(parser->resume_position().file == "log.000001");
  decide(3, "XA COMMIT X'02'");
  CHECK(read() == "a b c d");
  CHECK(parser->resume_position().file == "log.000002");
}

TEST_CASE_METHOD(ScriptedBinlog,
                 "binlog: rows of MySQL's XA transaction are emitted at its one-phase or two-phase commit") {
  name_transaction(1);
  query("XA START X'01'");
  query("UPDATE orders SET paid = 1");
  insert(large_row("a"));
  insert(large_row("b"));
  query("XA END X'01'");
  const bool is_one_phase = GENERATE(false, true);
  if (!is_one_phase) {
    write(38, hex("00"));
    name_transaction(2);
  }
  CHECK(read().empty());
  is_one_phase ? write(38, hex("01")) : query("XA COMMIT X'01'");
  CHECK(read() == "a b");
  CHECK(parser->resume_position().offset == offset);
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: ALTER and LOAD DATA on the outbox are reported, and ALTER is a transaction") {
  begin(1, kStandalone);
  query("ALTER TABLE outbox ADD note TEXT", GENERATE(2U, 165U));
  CHECK(read() == "(alters)");
  CHECK(transaction == "0-5:1");
  CHECK(parser->resume_position().offset == offset);
  begin(2);
  query("INSERT INTO orders VALUES (1)");
  query("LOAD DATA INFILE 'f' INTO TABLE outbox", 18);
  CHECK(read() == "(inserts)");
  CHECK(parser->is_in_transaction());
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: an incident event is reported as missing rows, and the position passes it") {
  if (GENERATE(false, true)) begin(1);
  write(26, hex("0100"));
  CHECK(read() == "(inserts)");
  CHECK_THAT(transaction, Contains("log.000001"));
  CHECK_FALSE(parser->is_in_transaction());
  CHECK(parser->resume_position().offset == offset);
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: the checksum setting is read again for each file") {
  for (const bool with_checksums : {true, false, true}) {
    describe_format(with_checksums);
    commit_row(1, "a");
    rotate("log.000002", 120);
    CHECK(read() == "a");
    CHECK(parser->resume_position().file == "log.000002");
    CHECK(parser->resume_position().offset == 120);
  }
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: a position given by GTIDs has no file offset until a transaction ends") {
  follow({.has_gtids = true, .gtids = mysql::GtidSet::parse("0-5-1")}, {"log.000009", 4});
  rotate("log.000002");
  CHECK(read().empty());
  CHECK(parser->resume_position().offset == 0);
  commit_row(2, "a");
  CHECK(read() == "a");
  CHECK(parser->resume_position().offset == offset);
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: the position includes the creation time of its file") {
  describe_format(false);
  (void)read();
  CHECK(parser->resume_position().file_created_unix_seconds == seconds++);
  rotate("log.000002");
  (void)read();
  CHECK(parser->resume_position().file_created_unix_seconds == 0);
  describe_format(false);
  (void)read();
  CHECK(parser->resume_position().file_created_unix_seconds == seconds);
}

TEST_CASE_METHOD(ScriptedBinlog,
                 "binlog: a reader has caught up when it reaches the log's earlier end outside a transaction") {
  const auto is_at_end = [&](const std::string& file, std::uint32_t at) {
    follow({}, {"log.999999", 500});
    rotate(file, at);
    (void)read();
    return parser->has_caught_up();
  };
  CHECK_FALSE(is_at_end("log.999998", 900));
  CHECK_FALSE(is_at_end("log.999999", 499));
  CHECK(is_at_end("log.999999", 500));
  CHECK(is_at_end("log.1000000", 4));
  begin(1);
  (void)read();
  CHECK_FALSE(parser->has_caught_up());

  const auto at_gtid = [](const char* gtid, bool counts) {
    return mysql::BinlogPosition{"log.000001", 4, 0, counts, mysql::GtidSet::parse(gtid)};
  };
  follow(at_gtid("0-5-7", true), at_gtid("0-5-7", true));
  CHECK(parser->has_caught_up());
  follow(at_gtid("0-5-6", true), at_gtid("0-5-7", true));
  CHECK_FALSE(parser->has_caught_up());
  follow(at_gtid("", false), at_gtid("", false));
  CHECK_FALSE(parser->has_caught_up());
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: the position does not advance to an offset past 4 GiB") {
  rotate("log.000001", UINT32_MAX - 50);
  commit_row(1, "a");
  commit_row(2, "b");
  CHECK(read() == "a b");
  CHECK(parser->resume_position().offset == UINT32_MAX - 50);
  rotate("log.000002");
  commit_row(3, "c");
  CHECK(read() == "c");
  CHECK(parser->resume_position().offset == offset);
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: rows within MySQL's compressed transactions are emitted like others") {
  describe_format(true);
  name_transaction(1);
  payload.emplace();
  query("BEGIN");
  insert("a", 30);
  insert("b" + std::string(1'200'000, ' '), 30);
  commit();
  const std::string events = std::exchange(payload, std::nullopt).value();
  const auto send_payload = [&](const char* method, const std::string& bytes) {
    write(40, hex("01 01 09 02") + with_length(hex(method)) + hex("03 01 09 00") + bytes);
  };
  const auto refused = [&](const char* method, const std::string& bytes) {
    send_payload(method, bytes);
    return refusal([&] { (void)read(); });
  };
  SECTION("whole") {
    GENERATE(false, true) ? send_payload("00", zstd_frame(events)) : send_payload("fcff00", events);
    CHECK(read() == "a b");
    CHECK(parser->resume_position().offset == offset);
  }
  SECTION("cut") { CHECK_THAT(refused("00", zstd_frame(events.substr(0, events.size() - 1))), Contains("too early")); }
  SECTION("damaged") { CHECK_THAT(refused("00", events), Contains("is damaged")); }
  SECTION("of another method") { CHECK_THAT(refused("01", events), Contains("unknown method")); }
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: a truncated event and rows outside a transaction are refused") {
  insert("a");
  query("INSERT INTO outbox VALUES (1)");
  for (int event = 0; event < 3; ++event)
    CHECK_THAT(refusal([&] { (void)read(); }), Contains("outside of a transaction"));
  describe_format(true);
  write(27, "");
  CHECK(read().empty());
  send(std::string(22, '\0'));
  CHECK_THAT(refusal([&] { (void)read(); }), Contains("is cut"));
}

TEST_CASE_METHOD(ScriptedBinlog,
                 "binlog: rows without a table map, a known type or a commit are an error, and the position stays") {
  commit_row(1, "a");
  REQUIRE(read() == "a");
  begin(2);
  std::string reason;
  SECTION("without a table map") {
    write_row("b", kTableId, GENERATE(23U, 169U));
    reason = "no table map";
  }
  SECTION("in an unknown event") {
    write(GENERATE(20U, 43U, 172U), "b");
    reason = "unknown type";
  }
  SECTION("without an end") {
    insert("b");
    begin(3);
    reason = "no end";
  }
  commit();
  CHECK_THAT(refusal([&] { (void)read(); }), Contains(reason));
  CHECK(gtids() == "0-5-1");
}

TEST_CASE_METHOD(ScriptedBinlog, "binlog: an unknown event that the server marks as ignorable is passed over") {
  send(little(seconds, 4) + little(100, 1) + little(5, 4) + little(19, 4) + little(0, 4) + little(0x80, 2));
  commit_row(1, "a");
  CHECK(read() == "a");
}

TEST_CASE("binlog: a logged statement affects the outbox only if it alters, truncates or inserts into that table") {
  using enum mysql::StatementEffect;
  const auto check = [](mysql::StatementEffect effect, std::initializer_list<const char*> statements) {
    for (const char* sql : statements) {
      INFO(sql);
      CHECK(mysql::effect_on({"shop", "outbox"}, "shop", sql).kind == effect);
    }
  };
  check(inserts,
        {"INSERT INTO outbox VALUES (1)", "insert low_priority ignore `shop` . `outbox` SET a = 1",
         "REPLACE DELAYED outbox VALUES (1)", "INSERT HIGH_PRIORITY INTO \"outbox\"(a) VALUES (1)",
         "LOAD DATA INFILE 'orders' REPLACE INTO TABLE outbox", "/* a */ -- b\n# c\n INSERT outbox SET a = 1"});
  check(truncates, {"TRUNCATE outbox", "truncate table shop.outbox", "/*!50100 TRUNCATE */ outbox",
                    "/*M!100100 TRUNCATE outbox */"});
  check(replaces, {"CREATE OR REPLACE TABLE outbox (a INT)", "DROP TABLE IF EXISTS orders, outbox"});
  check(
      reorders_columns,
      {"RENAME TABLE new TO outbox", "ALTER TABLE new RENAME outbox", "ALTER TABLE outbox ADD a INT FIRST",
       "ALTER TABLE outbox MODIFY a INT AFTER b", "ALTER TABLE outbox CHANGE a b INT", "ALTER TABLE outbox DROP `key`",
       "ALTER ONLINE TABLE outbox DROP INDEX i, DROP COLUMN a", "ALTER TABLE outbox RENAME COLUMN a TO b"});
  check(alters,
        {"ALTER TABLE outbox ADD `first` INT COMMENT 'after'", "ALTER TABLE outbox DROP INDEX i, RENAME KEY a TO b",
         "CREATE TABLE IF NOT EXISTS outbox (a INT)", "CREATE INDEX i ON outbox (a)", "DROP INDEX i ON outbox",
         "CREATE TABLE copy LIKE outbox", "ALTER TABLE a ADD b INT REFERENCES outbox (id) FIRST"});
  check(none, {"", "UPDATE outbox SET a = 1", "DELETE FROM outbox", "INSERT INTO orders SELECT * FROM outbox",
               "TRUNCATE other.outbox", "TRUNCATE outbox.orders", "TRUNCATE OUTBOX", "TRUNCATE outbox_2",
               "TRUNCATE outbox$", "TRUNCATE outbox2", "TRUNCATE outbox\u00e9", "TRUNCATE /* outbox */ orders",
               "TRUNCATE orders -- outbox", "INSERT INTO `table` SELECT * FROM outbox", "/* TRUNCATE outbox"});
  const mysql::FollowedTable shards{"shop_*", "outbox_?", false, true};
  CHECK(mysql::effect_on(shards, "shop_1", "DROP TABLE outbox_1, outbox_10, shop_2.outbox_2, shop.outbox_3").tables ==
        std::vector<std::string>{"shop_1.outbox_1", "shop_2.outbox_2"});
  CHECK(mysql::effect_on(shards, "shop_1", "CREATE TABLE outbox_2 LIKE outbox_1").tables.size() == 1);
  CHECK(mysql::effect_on({"shop", "outbox"}, "other", "TRUNCATE outbox").kind == none);
  CHECK(mysql::effect_on({"shop", "table"}, "other", "TRUNCATE TABLE shop.`table`").kind == truncates);
  CHECK(mysql::effect_on({"shop", "table"}, "shop", "TRUNCATE TABLE `table`").kind == truncates);
  CHECK(mysql::effect_on({"Shop", "Outbox", true}, "SHOP", "TRUNCATE OUTBOX").kind == truncates);
  CHECK(mysql::effect_on({"Shop", "Outbox", true}, "other", "TRUNCATE OUTBOX").kind == none);
}

}  // namespace waybill::test::formats
