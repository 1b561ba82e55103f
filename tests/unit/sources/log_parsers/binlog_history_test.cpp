// Whether a position holds in the files of a MySQL or MariaDB server, with answers that the tests give for that server.

#include "features/log/mysql/binlog_history.hpp"

#include "support/catch.hpp"

namespace waybill::test::formats {
namespace {

using mysql::FileMatch;

/// At first the server is as the reader has left it.
struct BinlogCase {
  [[nodiscard]] FileMatch verdict() const {
    return mysql::match_position_by_file(position, place,
                                         {uuid, node, [&] { return files; }, [&](const std::string&) { return begun; },
                                          [&](const mysql::GtidSet&) { return has_executed; }});
  }

  logs::LogPosition position{.server_identity = "uuid", .server_instance = "1 db:3306"};
  mysql::BinlogPosition place{.file = "log.999999", .offset = 500, .file_created_unix_seconds = 1000};
  std::string uuid{"uuid"};
  std::string node{"1 db:3306"};
  std::vector<mysql::BinlogServer::File> files{{"log.999998", 900}, {"log.999999", 500}};
  std::uint32_t begun{1000};
  bool has_executed{true};
};

}  // namespace

TEST_CASE_METHOD(BinlogCase,
                 "binlog: a position is valid in the file that it was read from, even under another host name") {
  place.has_gtids = GENERATE(false, true);
  CHECK(verdict() == FileMatch::matches);
  node = "1 other:3306";
  place.file_created_unix_seconds = 0;  // It is not known.
  CHECK(verdict() == FileMatch::matches);
}

TEST_CASE_METHOD(BinlogCase,
                 "binlog: a file with the same name but another size, start time or GTIDs is detected as diverged") {
  place.has_gtids = GENERATE(false, true);
  SECTION("it is shorter") { files.back().size = 499; }
  SECTION("it was begun at another time") { begun = GENERATE(999U, 1001U); }
  SECTION("the log has not come so far") { files.pop_back(); }
  SECTION("transactions are missing") { place.has_gtids = true, has_executed = false; }
  CHECK(verdict() == FileMatch::diverged);
}

TEST_CASE_METHOD(BinlogCase, "binlog: a position from another server's files has to be found by GTIDs") {
  SECTION("its UUID differs") { uuid = "other"; }
  SECTION("its id differs") { node = "2 db:3306"; }
  SECTION("the position was found by GTIDs") { place.offset = 0; }
  CHECK(verdict() == FileMatch::needs_gtids);
}

TEST_CASE_METHOD(BinlogCase, "binlog: a purged file is not taken for divergence, and GTIDs show what is missing") {
  files = {{GENERATE("log.1000000", "new.000001"), 900}};
  CHECK(verdict() == FileMatch::matches);
  place.has_gtids = true;
  CHECK(verdict() == FileMatch::needs_gtids);
}

TEST_CASE_METHOD(BinlogCase, "binlog: a position from version 0.2, without a server id, is checked by its file") {
  position = {};
  uuid.clear();
  place.has_gtids = true;
  CHECK(verdict() == FileMatch::matches);
  begun = 1001;
  CHECK(verdict() == FileMatch::needs_gtids);
}

}  // namespace waybill::test::formats
