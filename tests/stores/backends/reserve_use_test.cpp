// The reserve on a file system without fallocate and beside a program that takes all free space, and what the operator
// and a writer of batches see of a store that is short of room.

#include <fcntl.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <fstream>
#include <set>

#include "backends/mounts.hpp"
#include "backends/sqlite_fixture.hpp"
#include "support/skip.hpp"
#include "waybill/appender.hpp"
#include "waybill/verdict.hpp"

namespace {
std::atomic<bool> lacks_fallocate{false};
}  // namespace

/// Takes the place of the C library's function in this program.
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" int fallocate(int file, int /*mode*/, off_t offset, off_t length) {
  const int error = lacks_fallocate ? EOPNOTSUPP : ::posix_fallocate(file, offset, length);
  if (error != 0) errno = error;
  return error == 0 ? 0 : -1;
}

namespace waybill::test {
namespace {

class WithoutFallocate {
 public:
  WithoutFallocate() { lacks_fallocate = true; }
  ~WithoutFallocate() { lacks_fallocate = false; }
  WithoutFallocate(const WithoutFallocate&) = delete;
  WithoutFallocate& operator=(const WithoutFallocate&) = delete;
};

void fill_disk_of(const StoreFile& file) {
  std::ofstream log(file.folder() / "log", std::ios::app);
  while (log << std::string(4096, 'x') && log.flush()) continue;
}

fs::path reserve_file_of(const StoreFile& file) { return file.options.path + "-reserve"; }

/// A store reads its clock within its transactions, so this one fills the disk at the worst moment.
class DiskFillingClock final : public IClock {
 public:
  explicit DiskFillingClock(const StoreFile& file) : file_(file) {}
  [[nodiscard]] Timestamp now() const override {
    fill_disk_of(file_);
    return kNow;
  }

 private:
  const StoreFile& file_;
};

TEST_CASE_METHOD(WithoutFallocate, "without fallocate, a disk that another file has filled is emptied by delivering") {
  const auto disk = SmallDisk::make("3m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  StoreFile file(disk->path());
  append_many(*file.create(), "E", 500);
  fill_disk_of(file);
  CHECK(deliver_all(*file.open()).size() == 500);
}

TEST_CASE_METHOD(WithoutFallocate, "without fallocate, the reserve can't be compressed, and is not written again") {
  StoreFile file;
  append_many(*file.create(), "E", 3000);
  const std::string reserve = read_file(reserve_file_of(file));
  REQUIRE(reserve.size() >= 1U << 20U);
  std::set<std::string> pieces;
  for (std::size_t at = 0; at + 4096 <= reserve.size(); at += 4096) pieces.insert(reserve.substr(at, 16));
  CHECK(pieces.size() == reserve.size() / 4096);
  // The WAL has gone with the last connection, and comes back with the next.
  require_works(*file.open(), "later");
  CHECK(read_file(reserve_file_of(file)).starts_with(reserve));
}

TEST_CASE("a program that takes all free space during each transaction does not get the reserve") {
  const auto disk = SmallDisk::make("3m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  StoreFile file(disk->path());
  append_many(*file.create(), "E", 500);
  file.options.clock = std::make_shared<DiskFillingClock>(file);
  CHECK(deliver_all(*file.open()).size() == 500);
}

TEST_CASE("a commit does not draw on the part of the reserve that its own checkpoint needs") {
  const auto disk = SmallDisk::make("2m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  StoreFile file(disk->path());
  const auto store = file.create();
  std::vector<NewEvent> events = make_events("E", 100);
  for (NewEvent& event : events) event.event_payload = '"' + std::string(9000, 'x') + '"';
  CHECK(code_of([&] { (void)store->append(events); }) == ErrorCode::full);
  require_works(*store, "small");
}

TEST_CASE("the verdict names a full disk, as critical once the reserve is gone too") {
  const auto disk = SmallDisk::make("3m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  StoreFile file(disk->path());
  const auto store = file.create();
  const auto verdict = [&] { return judge_health(*file.open(OpenMode::read_only), {}, {}, {}); };
  CHECK(verdict().delivery == HealthLevel::ok);
  fill_disk_of(file);
  CHECK(verdict().delivery == HealthLevel::warning);
  CHECK_THAT(verdict().summary(), Catch::Matchers::Contains("disk is full"));
  fs::remove(reserve_file_of(file));
  fill_disk_of(file);
  CHECK(verdict().delivery == HealthLevel::critical);
  fs::remove(file.folder() / "log");
  CHECK(verdict().delivery == HealthLevel::ok);
}

TEST_CASE("an appender stores a group that is too large for max_bytes in parts, and in order") {
  StoreFile file;
  file.options.max_bytes = 1U << 20U;
  std::vector<NewEvent> events = make_events("E", 40);
  Numbers numbers;
  for (NewEvent& event : events) {
    event.event_payload = '"' + std::string(4000, 'x') + '"';
    numbers.push_back(event.event_no);
  }
  REQUIRE(code_of([&] { (void)file.create()->append(events); }) == ErrorCode::full);
  std::vector<AppendAnswer> answers;
  REQUIRE(Appender(file.open()).try_submit(events, [&](std::vector<AppendAnswer> all) { answers = std::move(all); }));
  const auto is_result = [](const AppendAnswer& one) { return std::holds_alternative<AppendResult>(one); };
  CHECK(std::count_if(answers.begin(), answers.end(), is_result) == 40);
  CHECK(deliver_all(*file.open()) == numbers);
}

}  // namespace
}  // namespace waybill::test
