// Sets of GTIDs, the text in which a reader's position is stored, and the times that rows hold.

#include <random>

#include "features/log/log_position.hpp"
#include "features/log/log_times.hpp"
#include "scripted_binlog.hpp"
#include "support/seed.hpp"

namespace waybill::test::formats {

TEST_CASE("binlog: GTIDs join into the same ranges in whatever order they come") {
  const std::string uuid = kServerUuid;
  std::vector<std::uint64_t> numbers{1, 2, 2, 3, 5, 6};
  do {
    mysql::GtidSet set = mysql::GtidSet::parse(uuid + ":8-9");
    for (const std::uint64_t number : numbers) set.add({uuid, number});
    REQUIRE(set.text() == uuid + ":1-3:5-6:8-9");
    for (const std::uint64_t number : {7U, 4U}) set.add({uuid, number});
    REQUIRE(set.text() == uuid + ":1-9");
  } while (std::next_permutation(numbers.begin(), numbers.end()));
}

TEST_CASE("binlog: a GTID set is parsed from MySQL's and MariaDB's text, and encoded for MySQL's protocol") {
  using mysql::GtidSet;
  const std::string uuid = kServerUuid;
  const std::string other = "ffffffff-0405-0607-0809-0a0b0c0d0e0f";
  const GtidSet both = GtidSet::parse(other + ":7,\n" + uuid + ":1-5:9:eu:2-3");
  CHECK(both.text() == uuid + ":1-5:9-9," + uuid + ":eu:2-3," + other + ":7-7");
  CHECK(GtidSet::parse(both.text()).text() == both.text());
  CHECK(both.shares_source_with(GtidSet::parse(other + ":100")));
  CHECK_FALSE(GtidSet::parse(uuid + ":7").shares_source_with(GtidSet::parse(other + ":7")));

  const std::string id = hex(kServerUuidDigits);
  const auto range = [](std::uint64_t first, std::uint64_t end) { return little(first, 8) + little(end, 8); };
  CHECK(GtidSet{}.encoded() == little(0, 8));
  CHECK(GtidSet::parse(uuid + ":1-5:9").encoded() == little(1, 8) + id + little(2, 8) + range(1, 6) + range(9, 10));
  CHECK(GtidSet::parse(uuid + ":1:eu:2-3").encoded() == hex("01 020000000000 01") + id + hex("00") + little(1, 8) +
                                                            range(1, 2) + id + hex("04") + "eu" + little(1, 8) +
                                                            range(2, 4));

  GtidSet domains = GtidSet::parse("0-1-10, 1-1-20,12-1-30");
  domains.add({"1-2", 21});
  CHECK(domains.text() == "0-1-10,1-2-21,12-1-30");
}

TEST_CASE("log: the stored text of a position is parsed and written back unchanged") {
  const std::string at = "gtid 0-1-10 4000000000 1700000000 my log.000007";
  const mysql::BinlogPosition place = mysql::BinlogPosition::parse(at);
  CHECK(place.has_gtids);
  CHECK(place.gtids.text() == "0-1-10");
  CHECK(place.offset == 4'000'000'000);
  CHECK(place.file_created_unix_seconds == 1'700'000'000);
  CHECK(place.file == "my log.000007");
  CHECK(place.text() == at);
  CHECK(mysql::BinlogPosition::parse("file  4 0 log.000001").text() == "file  4 0 log.000001");

  const std::string lines = "server a b\nat " + at + "\ntransaction 0-1:11\nrows 3\ngeneration @5\n";
  for (const char* more :
       {"", "existing\n", "altered\n", "column the id\t\tint unsigned\ncolumn b\t COLLATE c\ttext\n"})
    CHECK(logs::LogPosition::parse(lines + "unknown line\n" + more).text() == lines + more);
  CHECK(logs::LogPosition::parse("existing\n").reads_existing_rows);
  CHECK(logs::LogPosition::parse("altered\n").table_shapes.at("").may_have_reordered_columns);
  CHECK(logs::LogPosition::parse("column a\tb\tc\n").table_shapes.at("").columns.at(0).type == "c");
}

TEST_CASE("log: an unrelated file is not mistaken for a position file") {
  CHECK(logs::LogPosition::is_position(logs::LogPosition{}.text()));
  CHECK(logs::LogPosition::is_position("server 77 timeline 1\nat 0/16B3748\ntransaction \nrows 0\ngeneration \n"));
  for (const char* text : {"secret\n", "server db.example\nport 5432\n", "servers\nat\ntransaction\n"})
    CHECK_FALSE(logs::LogPosition::is_position(text));
}

TEST_CASE("log: a position survives serialisation, and tables with equal columns are stored once") {
  logs::LogPosition position{
      .reader_run_id = "a b", .fencing_token = 2, .store_origin = "s", .written_at = Timestamp{Duration{3}}};
  position.has_slot_survived_restart = position.was_drained_at_stop = position.fills_gap = true;
  position.rows_read_summary.add({7, UINT64_MAX});
  const logs::TableShape shape{{{.name = "id", .type = "int", .collation = {}}}};
  position.table_shapes = {{"shop.a b", shape}, {"shop.c", shape}, {"shop.d", {shape.columns, true}}};
  const std::string text = position.text();
  CHECK_THAT(
      text,
      Contains("reader a b\nturn 2\nstore s\nwritten 3\ncomplete\noutlasted\ngap\nseen 7 7:1:ffffffffffffffff\n"));
  CHECK_THAT(text, Contains("tables =shop.a%20b =shop.c\ncolumn id\t\tint\ntables =shop.d\nextended\ncolumn id"));
  CHECK(logs::LogPosition::parse(text).text() == text);
  for (const std::optional<std::string>& value : {std::optional<std::string>{}, {""}, {std::string("% \n\0\xFF", 5)}})
    CHECK(logs::decode_word(logs::encode_word(value)) == value);
}

TEST_CASE("log: after a gap in the log, all missed rows are found in the table with few repeats") {
  const std::uint64_t first_cancelled = GENERATE(std::uint64_t{0}, UINT64_MAX);
  std::mt19937_64 chance(test_seed());
  std::vector<logs::RankedFingerprint> rows;
  for (std::uint64_t count = 0; count < 100'000; ++count) rows.push_back({1000 + count + chance() % 50, chance()});
  const std::size_t first_missed = rows.size() - 100;
  logs::ReadRowsSummary seen;
  for (std::size_t at = 0; at < first_missed; ++at) seen.add(rows[at]);
  CHECK(seen.text().size() < 1200);
  std::size_t most_repeated = 1000;
  SECTION("the table is as it was written") {}
  SECTION("a commit in the gap has an old key") { rows.back().rank -= 3000, most_repeated = 3000; }
  SECTION("its key is lower than all") { rows.back().rank = 1; }
  SECTION("a restore has given a key again") {
    rows[first_missed - 1] = rows.back() = {rows[first_missed - 1].rank, 1};
  }
  logs::ReadRowsSummary::Comparison comparison(logs::ReadRowsSummary::parse(seen.text()));
  for (const logs::RankedFingerprint& row : rows)
    comparison.add_row(row, row.fingerprint < first_cancelled || row.rank % 9 != 0);
  const auto is_read = [&](logs::RankedFingerprint row) { return comparison.may_be_missed(row); };
  CHECK(std::all_of(rows.end() - 100, rows.end(), is_read));
  CHECK(static_cast<std::size_t>(std::count_if(rows.begin(), rows.end() - 100, is_read)) <= most_repeated);

  seen = comparison.without_differing_ranges();
  for (const logs::RankedFingerprint& row : rows)
    if (is_read(row)) seen.add(row);
  logs::ReadRowsSummary::Comparison next(seen);
  for (const logs::RankedFingerprint& row : rows) next.add_row(row, true);
  CHECK(std::none_of(rows.begin(), rows.end(), [&](logs::RankedFingerprint row) { return next.may_be_missed(row); }));
}

TEST_CASE("log: times are parsed from Unix counts of any unit, dates, and times with or without a zone") {
  const auto check = [](const char* given, const std::string& expected) {
    INFO(given);
    const std::optional<logs::ParsedColumnTime> read = logs::parse_column_time(given);
    CHECK((read ? format_time(read->time) + (read->is_local ? " local" : "") : "none") == expected);
  };
  check("1700000000", "2023-11-14T22:13:20.000000Z");
  check("1700000000.25", "2023-11-14T22:13:20.250000Z");
  check("1700000000123.5", "2023-11-14T22:13:20.123500Z");
  check("1700000000123456", "2023-11-14T22:13:20.123456Z");
  check("1700000000123456789", "2023-11-14T22:13:20.123456Z");
  check("99999999999", "5138-11-16T09:46:39.000000Z");
  check("100000000000", "1973-03-03T09:46:40.000000Z");
  check("99999999999999", "5138-11-16T09:46:39.999000Z");
  check("100000000000000", "1973-03-03T09:46:40.000000Z");
  check("253402300799999999", "9999-12-31T23:59:59.999999Z");
  check("253402300800000000", "1978-01-11T21:31:40.800000Z");
  check("0.5", "1970-01-01T00:00:00.500000Z");
  check("-1", "1970-01-01T00:00:00.000000Z");
  check("2026-05-06", "2026-05-06T00:00:00.000000Z local");
  check("2026-05-06 07:08", "2026-05-06T07:08:00.000000Z local");
  check("2026-05-06 07:08:09.123", "2026-05-06T07:08:09.123000Z local");
  check("2026-05-06T07:08Z", "2026-05-06T07:08:00.000000Z");
  check("2026-05-06 07:08:09+02", "2026-05-06T05:08:09.000000Z");
  check("2026-05-06T07:08:09-03:30", "2026-05-06T10:38:09.000000Z");
  for (const char* never : {"infinity", "12026-05-06 07:08:09"}) check(never, "9999-12-31T23:59:59.999999Z");
  for (const char* wrong : {"", "soon", "1.x", "2026-13-06", "0000-00-00 00:00:00"}) check(wrong, "none");

  const Timestamp first = std::chrono::sys_days{std::chrono::year{1000} / 1 / 1};
  CHECK(logs::storable_time(first) == first);
  CHECK_FALSE(logs::storable_time(first - Duration{1}).has_value());
  CHECK(logs::storable_time(Timestamp::max()) == logs::kLastEventTime);
}

}  // namespace waybill::test::formats
