// Whether a position holds on a PostgreSQL server, with answers that the tests give for that server.

#include "features/log/postgres/wal_history.hpp"

#include "support/catch.hpp"

namespace waybill::test::formats {
namespace {

/// A reader is at 0x300, and its last transaction was committed at 0x200. At first nothing has happened to the server.
struct WalCase {
  static constexpr std::int64_t kCommitTime = 1000;

  /// Returns `KNOWN RESUME` in units of 0x100, and says if the history has diverged.
  [[nodiscard]] std::string verdict() const {
    const postgres::SharedHistory shared = postgres::shared_history(
        position, server, {[&] { return history; }, [&] { return slot; }, [&](postgres::Lsn) { return first; }});
    return std::to_string(shared.fully_read_lsn / 0x100) + ' ' + std::to_string(shared.safe_resume_lsn / 0x100) +
           (shared.has_diverged ? " diverged" : "");
  }

  logs::LogPosition position{
      .server_identity = "77 timeline 2",
      .server_instance = "monday",
      .log_coordinate = "0/300",
      .last_transaction = "0/200",
      .last_commit_time = Timestamp{std::chrono::sys_days{std::chrono::year{2000} / 1 / 1}} + Duration{kCommitTime}};
  postgres::ServerIdentity server{"77", 2, 0x900, "monday"};
  postgres::ReplicationSlot::State slot{.has_slot = true, .confirmed_flush_lsn = 0x100};
  std::optional<postgres::BeginMessage> first;
  std::string history;
};

}  // namespace

TEST_CASE_METHOD(WalCase, "wal: a position is valid on a server that has not restarted since") {
  server.flushed_lsn = GENERATE(0x300U, 0x900U);
  if (GENERATE(false, true)) position.server_instance.clear();  // Version 0.2 did not record it.
  CHECK(verdict() == "3 3");
}

TEST_CASE_METHOD(WalCase, "wal: a log that ends before the last transaction read is detected as diverged") {
  server.postmaster_start_time = GENERATE("monday", "tuesday");
  server.flushed_lsn = GENERATE(0x100U, 0x200U);
  slot.has_slot = false;
  CHECK(verdict() == "0 0 diverged");
}

TEST_CASE_METHOD(WalCase,
                 "wal: after a server restart, a position is valid only if its commit is found with the same time") {
  server.postmaster_start_time = "tuesday";
  slot.confirmed_flush_lsn = GENERATE(0x100U, 0x200U);
  CHECK(verdict() == "0 0 diverged");
  first = {0x200, kCommitTime + 1, 5};
  CHECK(verdict() == "0 0 diverged");
  first = {0x280, kCommitTime, 5};
  CHECK(verdict() == "0 0 diverged");
  first = {0x200, kCommitTime, 5};
  CHECK(verdict() == "3 2");
}

TEST_CASE_METHOD(WalCase,
                 "wal: if the slot can't confirm the last transaction, nothing after the slot's position is skipped") {
  server.postmaster_start_time = "tuesday";
  SECTION("it is gone") { slot.has_slot = false; }
  SECTION("it is invalid") { slot.is_invalidated = true; }
  SECTION("it has passed it") { slot.confirmed_flush_lsn = 0x201; }
  SECTION("the position has no time") { position.last_commit_time = {}; }
  CHECK(verdict() == "3 0");
}

TEST_CASE_METHOD(WalCase, "wal: a position is valid on a later timeline up to the point where that branched off") {
  server.timeline = 4;
  const auto branched_at = [&](const std::string& place) {
    history = "1\t0/80\tno recovery target\n\n2\t" + place + "\tno recovery target\n\n3\t0/800\tpromoted\n";
    return verdict();
  };
  CHECK(branched_at("0/400") == "3 3");
  CHECK(branched_at("0/201") == "2 2");
  CHECK(branched_at("0/200") == "2 2 diverged");
  CHECK(branched_at("0/100") == "1 1 diverged");
  server.timeline = 1;
  CHECK(branched_at("0/400") == "0 0 diverged");
  server.timeline = 3;
  history = "1\t0/800\tno recovery target\n";
  CHECK(verdict() == "0 0 diverged");
}

TEST_CASE_METHOD(WalCase,
                 "wal: a slot is not advanced to a position from before a restart, or during the initial table read") {
  logs::LogPosition other = position;
  CHECK(postgres::may_advance_slot(position, other, 0x300));
  CHECK_FALSE(postgres::may_advance_slot(position, other, 0x301));
  GENERATE(false, true) ? void(other.reads_existing_rows = true) : void(other.server_instance = "tuesday");
  CHECK_FALSE(postgres::may_advance_slot(position, other, 0));
  CHECK_FALSE(postgres::may_advance_slot(other, position, 0));
}

}  // namespace waybill::test::formats
