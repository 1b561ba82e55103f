// Months of a gateway whose flash goes bad each day: 1,020 seeded damages with WAYBILL_TEST_PERCENT=100.

#include <sqlite3.h>

#include <filesystem>
#include <fstream>

#include "gateway/gateway.hpp"
#include "support/catch.hpp"
#include "support/patience.hpp"
#include "support/rounds.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/new_event.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

void overwrite(const std::string& path, std::int64_t at, const std::string& bytes) {
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  file.seekp(at);
  REQUIRE((file << bytes).flush());
}

std::int64_t bytes_of(const std::string& path) {
  std::error_code error;
  const std::uintmax_t size = std::filesystem::file_size(path, error);
  return error ? 0 : static_cast<std::int64_t>(size);
}

class Month {
 public:
  explicit Month(std::uint64_t seed) : chance_(seed), options_(choose_options()), gateway_(options_) {
    gateway_.work(chance_, 150);
  }

  void live(int days) {
    for (int day = 1; day <= days; ++day) {
      INFO("day " << day << " of " << gateway_.url() << (options_.is_own_file ? ", the application's file" : "")
                  << (options_.relay_runs_always ? "" : ", a relay from a timer"));
      INFO("the day before " << damage_ << "\n" << log_);
      if (chance_.percent(15)) gateway_.is_link_down = !gateway_.is_link_down;
      gateway_.work(chance_, 12);
      gateway_.run_timer();
      suffer();
    }
    gateway_.work(chance_, 12);
  }

  int losses{0};

 private:
  GatewayOptions choose_options() {
    return {.query = std::string("recover=salvage&max_bytes=8MiB&on_full=drop_oldest") +
                     (chance_.percent(50) ? "&profile=device" : ""),
            .is_own_file = chance_.percent(40),
            .deletes_securely = chance_.percent(40),
            .relay_runs_always = chance_.percent(50)};
  }

  /// Overwrites a sector or a block below `end` with zeros, ones or noise. Every third one lies at the file's start.
  void spoil(const std::string& path, std::int64_t end) {
    const int size = std::array{512, 512, 4096, 4096, 65536}[static_cast<std::size_t>(chance_.between(0, 4))];
    const auto blocks = static_cast<int>((chance_.percent(33) ? std::min<std::int64_t>(end, 131072) : end) / size);
    if (blocks == 0) return;
    const int fill = chance_.between(0, 2);
    std::string bytes(static_cast<std::size_t>(size), fill == 0 ? '\0' : '\xff');
    for (char& byte : bytes) byte = fill == 2 ? static_cast<char>(chance_.between(0, 255)) : byte;
    const std::int64_t at = std::int64_t{size} * chance_.between(0, blocks - 1);
    damage_ += " " + std::to_string(size) + " bytes of kind " + std::to_string(fill) + " at " + std::to_string(at) +
               " of " + path;
    // Frames are not aligned with blocks, and SQLite has no checksum for a page that is only partly bad.
    leaves_pages_whole_ = size < page_size_ || path.ends_with("-wal");
    may_garble_rows_ = may_garble_rows_ || leaves_pages_whole_;
    overwrite(path, at, bytes);
  }

  void suffer() {
    const Tables before = gateway_.tables();
    for (const auto& [table, tags] : before) ever_[table].insert(tags.begin(), tags.end());
    page_size_ = gateway_.database().execAndGet("PRAGMA page_size").getInt();
    const std::string wal = gateway_.path() + "-wal";
    // Only two commits behind it tell damage from a power cut during a commit. The first frame behind it is no proof if
    // its header lies in two sectors, so three idle commits follow.
    const std::int64_t wal_end = wal_in_use();
    gateway_.idle();
    const int way = chance_.between(0, 2);
    const bool in_wal = way != 0 && chance_.percent(40);
    damage_ = std::array{"at rest:", "after a power cut:", "while it runs:"}[static_cast<std::size_t>(way)];
    if (way == 0) gateway_.stop();
    if (way == 1) gateway_.lose_power();
    if (way == 2) gateway_.database().exec("BEGIN IMMEDIATE");  // No checkpoint is under way.
    spoil(in_wal ? wal : gateway_.path(), in_wal ? std::min(wal_end, bytes_of(wal)) : bytes_of(gateway_.path()));
    INFO(damage_);
    if (way == 2) gateway_.database().exec("ROLLBACK");
    way == 2 ? gateway_.recover() : gateway_.start();
    judge(before, log_ = gateway_.take_log());
    if (std::exchange(leaves_pages_whole_, false)) gateway_.mend_own_indexes();
    for (const auto& file : std::filesystem::directory_iterator(std::filesystem::path(wal).parent_path()))
      if (file.path().string().find(".corrupt-") != std::string::npos) std::filesystem::remove(file);
  }

  /// Returns the end of the frames that have the header's salt.
  std::int64_t wal_in_use() const {
    std::ifstream wal(gateway_.path() + "-wal", std::ios::binary);
    std::string head(32, '\0');
    std::int64_t end = 0;
    wal.read(head.data(), std::ssize(head));
    for (std::string frame(static_cast<std::size_t>(24 + page_size_), '\0');
         wal.read(frame.data(), std::ssize(frame)) && frame.compare(8, 8, head, 16, 8) == 0;)
      end = wal.tellg();
    return end;
  }

  void judge(const Tables& before, const std::string& log) {
    INFO(log);
    const auto says = [&](const std::string& words) { return log.find(words) != std::string::npos; };
    const bool is_set_back = says("the WAL was damaged");  // The file is then as it was at an earlier commit.
    losses += says("damaged") ? 1 : 0;
    for (const auto& [table, tags] : gateway_.tables()) {
      const Tags& allowed = is_set_back ? ever_[table] : before.at(table);
      std::size_t garbled = 0;
      for (const std::string& tag : tags) {
        if (allowed.contains(tag)) continue;
        INFO(table << " has " << tag);
        // A row that was written and deleted between two looks is not among those that were ever seen.
        if (is_set_back && tag.starts_with(table + ":")) continue;
        REQUIRE((may_garble_rows_ && !Gateway::is_tag(tag)));
        ++garbled;
      }
      const auto is_gone = [&, &now = tags](const std::string& tag) { return !now.contains(tag); };
      const auto gone =
          static_cast<std::size_t>(std::count_if(before.at(table).begin(), before.at(table).end(), is_gone));
      INFO(table << " has lost " << gone << " rows");
      REQUIRE((gone <= garbled || is_set_back || says(table) || says("more table") || says("definitions")));
    }
  }

  Chance chance_;
  GatewayOptions options_;
  Gateway gateway_;
  Tables ever_;
  int page_size_{0};
  bool may_garble_rows_{false};
  bool leaves_pages_whole_{false};  ///< The last damage may have done so.
  std::string damage_;
  std::string log_;
};

void live_months(int months, int days) {
  const Chance seeds("a gateway's month");
  int losses = 0;
  for (int number = 0; number < months; ++number) {
    const std::uint64_t seed = seeds.seed() + static_cast<std::uint64_t>(number);
    INFO("this month alone: WAYBILL_TEST_SEED=" << seed);
    Month month(seed);
    month.live(days);
    losses += month.losses;
  }
  std::cout << months * days << " damages on SQLite " << sqlite3_libversion() << "; the log named " << losses
            << std::endl;
}

TEST_CASE("a week of daily file damage misplaces and revives no row, is logged, and does not stop the program",
          "[slow]") {
  live_months(3, 7);
}

TEST_CASE("months of daily file damage misplace and revive no row, are logged, and do not stop the program", "[slow]") {
  live_months(test_rounds(34), 30);
}

void zero_root_of(Gateway& gateway, const std::string& tree) {
  SQLite::Database& database = gateway.database();
  const std::int64_t root =
      database.execAndGet("SELECT rootpage FROM sqlite_schema WHERE name = '" + tree + "'").getInt64();
  const int size = database.execAndGet("PRAGMA page_size").getInt();
  gateway.stop();
  overwrite(gateway.path(), (root - 1) * size, std::string(static_cast<std::size_t>(size), '\0'));
}

TEST_CASE("a salvage restores the rows of two look-alike tables only if the pointer map tells them apart") {
  Chance chance(1);
  const bool is_own_file = GENERATE(false, true);
  Gateway gateway({.query = "recover=salvage", .is_own_file = is_own_file});
  gateway.work(chance, 100);
  const Tables before = gateway.tables();
  const std::int64_t other =
      gateway.database().execAndGet("SELECT rootpage FROM sqlite_schema WHERE name = 'allowed'").getInt64();
  gateway.database().exec("ALTER TABLE blocked ADD COLUMN reason TEXT");
  zero_root_of(gateway, "blocked");
  overwrite(gateway.path(), (other - 1) * 4096, std::string(4096, '\0'));
  gateway.start();
  for (const char* table : {"allowed", "blocked"})
    CHECK((gateway.tables()[table] == (is_own_file ? Tags{} : before.at(table))));
  if (is_own_file) CHECK_THAT(gateway.take_log(), Contains("waybill_lost_and_found_2 holds"));
}

TEST_CASE("a salvage rebuilds a damaged full-text index, logs broken foreign keys, and runs only once") {
  Chance chance(1);
  Gateway gateway({.query = "recover=salvage"});
  gateway.work(chance, 5);
  const std::string tree = GENERATE("memo_data", "memo_content", "memo_config", "orders");
  zero_root_of(gateway, tree);
  gateway.start();
  CHECK_THAT(gateway.take_log(),
             Contains(tree == "orders" ? "line has 20 references to rows that orders lacks" : "memo was rebuilt"));
  gateway.work(chance, 5);
  gateway.recover();
  CHECK(gateway.take_log().empty());
}

TEST_CASE("damage that only the application's appends run into is salvaged or reported by the relay") {
  Chance chance(1);
  const bool salvages = GENERATE(true, false);
  Gateway gateway({.query = salvages ? "recover=salvage" : "recover=none", .relay_runs_always = true});
  gateway.work(chance, 5);
  SQLite::Database& database = gateway.database();
  const auto undelivered = [&] {
    return database.execAndGet("SELECT count(*) FROM biz_outbox_event WHERE publish_status < 2").getInt();
  };
  REQUIRE(eventually([&] { return undelivered() == 0; }));
  const std::int64_t root =
      database.execAndGet("SELECT rootpage FROM sqlite_schema WHERE name = 'uk_event_no'").getInt64();
  REQUIRE(eventually([&] { return database.execAndGet("PRAGMA wal_checkpoint(TRUNCATE)").getInt() == 0; }));
  overwrite(gateway.path(), (root - 1) * 4096, std::string(4096, '\0'));
  SQLite::Database other(gateway.path(), SQLite::OPEN_READWRITE, patience_in_ms());
  const auto appends = [&] {
    try {
      SQLite::Transaction transaction(other, SQLite::TransactionBehavior::IMMEDIATE);
      (void)SqliteOutbox(other.getHandle()).append(new_event({"SENSOR", "7"}, "MEASURED", "{}"));
      transaction.commit();
      return true;
    } catch (const StorageError&) {
      return false;
    }
  };
  REQUIRE_FALSE(appends());
  std::string log;
  REQUIRE(eventually(
      [&] { return (log += gateway.take_log()).find(salvages ? "is salvaged" : "is damaged") != std::string::npos; }));
  CHECK(appends() == salvages);
  if (!salvages) CHECK(writer_findings(*open_store(gateway.url()).connect()).at(0).name == "damage");
}

TEST_CASE("a schema that needs a newer SQLite is not treated as damage, but a garbled schema is") {
  Gateway gateway({.query = "recover=salvage"});
  const bool is_garbled = GENERATE(false, true);
  gateway.database().exec(
      std::string("PRAGMA writable_schema = ON; INSERT INTO sqlite_schema VALUES ('view', 'v', 'v', 0, "
                  "'CREATE VIEW v AS SELECT 1 OF THE FUTURE' || ") +
      (is_garbled ? "zeroblob(512))" : "x'ffff')"));
  gateway.stop();
  if (!is_garbled) CHECK_THROWS_WITH(gateway.recover(), Contains("newer") && !Contains("damaged"));
  if (is_garbled) gateway.recover();
  CHECK(std::filesystem::exists(gateway.path() + ".corrupt-1") == is_garbled);
}

}  // namespace
}  // namespace waybill::test
