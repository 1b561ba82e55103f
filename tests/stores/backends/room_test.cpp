// One rule makes room in a bounded store, for every way of appending: measure, purge finished events, and only then
// drop or refuse. WAYBILL_TEST_SEED=N repeats a run.

#include <fstream>
#include <optional>
#include <random>

#include "backends/fault_vfs.hpp"
#include "backends/mounts.hpp"
#include "backends/sqlite_fixture.hpp"
#include "backends/without_dbstat.hpp"
#include "core/internal/store_services.hpp"
#include "support/patience.hpp"
#include "support/rounds.hpp"
#include "support/seed.hpp"
#include "support/skip.hpp"

namespace waybill::test {
namespace {

constexpr std::int64_t kKiB = 1024;

/// After `plain_sql` the file is looked after, as by a relay.
enum class Way { store, outbox, plain_sql };

std::uint64_t drops_in(const LogLines& log) {
  constexpr std::string_view kBegin = "the buffer is full: ";
  std::uint64_t sum = 0;
  for (const std::string& line : log.lines())
    if (line.starts_with(kBegin)) sum += std::stoull(line.substr(kBegin.size()));
  return sum;
}

/// A bounded store in the file of an application, which has a table of its own.
class BoundedDevice {
 public:
  explicit BoundedDevice(const std::string& query, const fs::path& root = quick_root()) : file(root) {
    file.options = sqlite_options(Url::parse(file.url("synchronous=normal&" + query)),
                                  {.mode = OpenMode::create, .clock = file.clock, .log = file.log.sink()});
    store = file.create();
    application.emplace(file.other_program());
    SqliteOutbox::configure(application->getHandle());
    application->exec("PRAGMA synchronous = OFF; CREATE TABLE samples (bytes)");
    outbox_.emplace(application->getHandle(), SqliteOutbox::Options{.max_events = file.options.max_events,
                                                                    .max_bytes = file.options.max_bytes,
                                                                    .on_full = file.options.on_full,
                                                                    .clock = file.clock,
                                                                    .log = file.log.sink()});
  }

  std::vector<NewEvent> next_events(std::size_t count, std::size_t bytes) {
    std::vector<NewEvent> events;
    while (events.size() < count) {
      events.push_back(make_event("E" + std::to_string(made_++)));
      events.back().topic.reset();  // The job queue's table has none.
      events.back().event_payload = '"' + std::string(bytes, 'x') + '"';
    }
    return events;
  }

  /// Returns false if the events are refused.
  bool add(Way way, std::size_t count, std::size_t bytes) {
    const std::vector<NewEvent> events = next_events(count, bytes);
    try {
      if (way == Way::store)
        (void)store->append(events);
      else
        commit(way, events);
      accepted += count;
      return true;
    } catch (const StorageError& error) {
      REQUIRE(error.code() == ErrorCode::full);
      refusal = error.what();
      (void)application->tryExec("ROLLBACK");
      return false;
    }
  }

  void insert(const NewEvent& event) {
    if (application->tryExec("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, "
                             "event_source, publish_channel, event_payload) VALUES ('" +
                             event.event_no + "', 'A', '1', 'T', 's', 'MQ', '" + event.event_payload + "')") != 0)
      throw StorageError(ErrorCode::full, application->getErrorMsg());
  }

  void add_samples(std::int64_t bytes) {
    application->exec("INSERT INTO samples VALUES (zeroblob(" + std::to_string(bytes) + "))");
  }
  [[nodiscard]] std::int64_t number(const std::string& sql) { return number_of(*application, sql); }
  [[nodiscard]] Stats stats() const { return store->stats({}); }

  StoreFile file;
  std::unique_ptr<IEventRepository> store;
  std::optional<SQLite::Database> application;
  std::uint64_t accepted{0};
  std::string refusal;

 private:
  void commit(Way way, const std::vector<NewEvent>& events) {
    application->exec("BEGIN IMMEDIATE");
    if (way == Way::outbox) (void)outbox_->append(events);
    if (way == Way::plain_sql)
      for (const NewEvent& event : events) insert(event);
    if (application->tryExec("COMMIT") != 0) throw StorageError(ErrorCode::full, application->getErrorMsg());
    if (way == Way::plain_sql) store->services().tend_file();
  }

  std::optional<SqliteOutbox> outbox_;
  std::size_t made_{0};
};

/// Plays a device's life by chance, and judges each append by the figures of docs/reference/sqlite.md.
class RandomDevice {
 public:
  explicit RandomDevice(std::uint64_t seed)
      : chance_(seed),
        drops_(seed % 2 == 0),
        device_(std::string("max_bytes=2MiB&on_full=") + (drops_ ? "drop_oldest" : "reject") +
                (seed / 2 % 2 == 0 ? "&profile=device" : "")) {}

  void play(SQLite::Database& auditor) {
    auditor_ = &auditor;
    for (int phase = 0; phase < 6; ++phase) {
      const bool is_link_up = one_of({0, 0, 1}) != 0;
      const std::int64_t trend = one_of({0, 8 * kKiB, 40 * kKiB, -1});
      for (int step = 0; step < 30; ++step) {
        if (trend > 0) device_.add_samples(trend);
        if (trend < 0) device_.application->exec("DELETE FROM samples WHERE rowid % 7 = " + std::to_string(step));
        meddle(one_of({0, 1, 2, 3}), step);
        if (is_link_up && step % 5 == 0) deliver_all(*device_.store);
        append_and_judge();
      }
    }
    CHECK(drops_in(device_.file.log) == device_.stats().dropped);
  }
  [[nodiscard]] const StoreFile& file() const { return device_.file; }

 private:
  static constexpr std::int64_t kMaxBytes = 2048 * kKiB;
  static constexpr std::int64_t kShare = kMaxBytes / 4 * 3;
  /// Waybill may make so much room ahead, and it removes ten events at a time.
  static constexpr std::int64_t kAhead = 96 * kKiB + kMaxBytes / 64 + 10 * (4 * kKiB);

  struct Sizes {
    std::int64_t file;
    std::int64_t events;
    std::int64_t application;
    [[nodiscard]] std::int64_t room() const { return std::max(kShare - application, kShare / 2) - events; }
  };

  std::int64_t one_of(const std::vector<std::int64_t>& values) { return values[chance_() % values.size()]; }

  Sizes measure() {
    const std::int64_t page = number_of(*auditor_, "PRAGMA page_size");
    const std::int64_t file = number_of(*auditor_, "PRAGMA page_count") * page;
    const std::int64_t events = number_of(*auditor_,
                                          "SELECT sum(pgsize) FROM sqlite_schema s CROSS JOIN dbstat('main', 1) d "
                                          "USING (name) WHERE s.name <> 'samples'");
    return {file, events, file - number_of(*auditor_, "PRAGMA freelist_count") * page - events};
  }

  /// Others take events away, or shorten the file, behind the back of those who append.
  void meddle(std::int64_t how, int step) {
    if (step % 10 != 9) return;
    if (how == 0) (void)device_.store->purge(device_.file.clock->now() + 1h, 200);
    if (how == 1) device_.application->exec("DELETE FROM biz_outbox_event WHERE id % 3 = 1");
    if (how == 2) (void)device_.store->archive(device_.file.clock->now() + 1h, 50);
  }

  void append_and_judge() {
    const auto way = static_cast<Way>(one_of({0, 0, 1, 1, 2}));
    const std::int64_t count = one_of({1, 10, 40});
    const std::int64_t bytes = one_of({10, 700, 2500});
    const Sizes before = measure();
    const Stats earlier = device_.stats();
    const bool is_taken = device_.add(way, static_cast<std::size_t>(count), static_cast<std::size_t>(bytes));
    const Sizes after = measure();
    const Stats stats = device_.stats();
    CAPTURE(way, count, bytes, before.events, before.application, after.events, after.application, device_.refusal);
    const bool has_dropped = stats.dropped != earlier.dropped;
    if (has_dropped || stats.purged != earlier.purged) REQUIRE(after.room() < kAhead);
    if (has_dropped) REQUIRE((drops_ && stats.of(Status::succeeded) + stats.archived == 0));
    if (!is_taken) {
      const std::int64_t history = device_.number(
          "SELECT total(length(event_payload)) FROM (SELECT event_payload FROM biz_outbox_event WHERE publish_status "
          "= 2 UNION ALL SELECT event_payload FROM biz_outbox_event_archive)");
      REQUIRE_FALSE(drops_);
      REQUIRE(before.room() + history / 2 < 96 * kKiB + 2 * count * (bytes + 300));
    }
    const std::int64_t largest = std::max(kShare, after.application + kShare / 2);
    if (way != Way::plain_sql) REQUIRE(after.file <= std::max(before.file, largest + kMaxBytes / 16));
  }

  std::mt19937_64 chance_;
  bool drops_;
  BoundedDevice device_;
  SQLite::Database* auditor_{nullptr};
};

TEST_CASE("room: nothing is purged, dropped or refused while there is room, however the application's tables change",
          "[slow]") {
  const std::uint64_t first = test_seed();
  for (std::uint64_t seed = first; seed < first + static_cast<std::uint64_t>(test_rounds(4)); ++seed) {
    INFO("repeat with WAYBILL_TEST_SEED=" << seed);
    std::optional<WithoutDbstat> without_dbstat;
    if (seed % 3 == 0) without_dbstat.emplace();
    RandomDevice life(seed);
    without_dbstat.reset();
    SQLite::Database auditor = life.file().other_program();
    life.play(auditor);
  }
}

TEST_CASE("room: the application's own rows in the same transaction do not count towards max_bytes") {
  std::optional<WithoutDbstat> without_dbstat;
  if (GENERATE(false, true)) without_dbstat.emplace();
  BoundedDevice device("preset=device&max_bytes=2MiB");
  REQUIRE(device.add(Way::store, 50, 1000));
  device.application->exec("BEGIN IMMEDIATE");
  device.add_samples(3000 * kKiB);
  (void)SqliteOutbox(device.application->getHandle()).append(device.next_events(1, 10));
  device.application->exec("COMMIT");
  CHECK(device.stats().of(Status::pending) == 51);
}

TEST_CASE("room: the file does not outgrow max_bytes for tables that the application has emptied") {
  BoundedDevice device("max_bytes=4MiB&on_full=drop_oldest");
  device.add_samples(3500 * kKiB);
  REQUIRE(device.add(Way::store, 1, 10));
  device.application->exec("DELETE FROM samples; PRAGMA incremental_vacuum");
  while (device.stats().dropped == 0) REQUIRE(device.add(Way::store, 20, 2000));
  CHECK(device.number("PRAGMA page_count") * device.number("PRAGMA page_size") <= 3072 * kKiB);
}

TEST_CASE("room: the application's tables do not reduce the space that a source may fill with events") {
  BoundedDevice device("max_bytes=2MiB");
  REQUIRE(device.add(Way::store, 10, 10));
  device.add_samples(3000 * kKiB);
  CHECK(device.store->services().room(100) > 100);
  while (device.add(Way::store, 1, 5000)) continue;
  CHECK(device.store->services().room(5000) == 0);
}

TEST_CASE("room: max_bytes in the job table biz_message_event purges delivered jobs and logs each dropped one") {
  BoundedDevice device("table=biz_message_event&max_bytes=2MiB&on_full=drop_oldest");
  for (int round = 0; round < 40; ++round) {
    device.add_samples(100 * kKiB);
    REQUIRE(device.add(Way::store, 40, 1000));
    REQUIRE(deliver_all(*device.store).size() == 40);
  }
  CHECK(device.stats().purged > 0);
  for (int round = 0; round < 30; ++round) REQUIRE(device.add(Way::store, 40, 1000));
  const Stats stats = device.stats();
  CHECK(stats.of(Status::pending) + stats.dropped == 1200);
  CHECK(stats.dropped > 0);
  CHECK(drops_in(device.file.log) == stats.dropped);
}

TEST_CASE("room: each drop at max_events is logged, by every way of appending") {
  BoundedDevice device("max_events=3&on_full=drop_oldest");
  REQUIRE(device.add(Way::store, 4, 10));
  REQUIRE(device.add(Way::outbox, 2, 10));
  device.store->services().append_dead(device.next_events(1, 10), Numbers{"unreadable"});
  CHECK(device.stats().dropped == 4);
  CHECK(drops_in(device.file.log) == 4);

  LogLines log;
  OpenContext context;
  context.log = log.sink();
  BackendRegistry backends("store");
  register_builtin_backends(backends);
  (void)backends.open("memory:?max_events=3&on_full=drop_oldest", context)->append(make_events("M", 5));
  CHECK(log.has({"2 undelivered events dropped", "max_events"}));
}

// --- A disk that is full before the limit is reached ---

constexpr const char* kDiskSize = "4m";

void fill_disk(const fs::path& folder) {
  std::ofstream other(folder / "other", std::ios::app);
  while (other << std::string(4096, 'x') && other.flush()) continue;
}

TEST_CASE("room: on a full disk, delivered events go first, and then the oldest are dropped or new ones refused",
          "[slow]") {
  const auto disk = SmallDisk::make(kDiskSize);
  if (disk == nullptr) return skip("mounting is not allowed here");
  const Way way = GENERATE(Way::store, Way::outbox, Way::plain_sql);
  const std::string query = GENERATE("max_bytes=64MiB&on_full=drop_oldest&profile=device", "max_bytes=64MiB",
                                     "max_events=100000&on_full=drop_oldest", "max_bytes=64MiB&reserve=0");
  BoundedDevice device(query, disk->path());
  const bool drops = device.file.options.on_full == OnFull::drop_oldest;
  CAPTURE(way, query);
  for (int round = 0; round < 150; ++round) {
    const bool is_taken = device.add(way, 5, 8000);
    INFO(round << ": " << device.refusal);
    REQUIRE(is_taken);
    if (round % 10 == 9) REQUIRE(deliver_all(*device.store).size() == 50);
  }
  CHECK(device.stats().dropped == 0);
  CHECK(device.stats().of(Status::succeeded) > 150);

  int rounds = 0;
  while (rounds < 150 && device.add(way, 5, 8000)) ++rounds;
  INFO(device.refusal);
  const Stats stats = device.stats();
  CHECK((rounds == 150) == drops);
  CHECK(stats.of(Status::succeeded) < 10);  // A refused append takes back its last purge.
  CHECK(stats.of(Status::pending) > 200);
  CHECK(stats.of(Status::succeeded) + stats.of(Status::pending) + stats.purged + stats.dropped == device.accepted);
  CHECK(drops_in(device.file.log) == stats.dropped);
  CHECK(device.file.log.has({"dropped", "no room on the disk"}) == drops);
  if (device.file.options.reserve == 0) return;  // Nothing has kept any room for delivery.

  CHECK(deliver_all(*device.store).size() == stats.of(Status::pending));
  device.store->services().tend_file();
  CHECK(device.add(way, 5, 8000));
}

TEST_CASE("room: when another file fills the disk, only as many events are dropped as are appended") {
  const auto disk = SmallDisk::make(kDiskSize);
  if (disk == nullptr) return skip("mounting is not allowed here");
  BoundedDevice device("max_bytes=64MiB&on_full=drop_oldest", disk->path());
  for (int round = 0; round < 100; ++round) REQUIRE(device.add(Way::store, 5, 8000));
  const std::uint64_t waiting = device.stats().of(Status::pending);
  device.store->services().work_in_background();
  for (int round = 0; round < 20; ++round) {
    fill_disk(device.file.folder());
    const bool is_taken = device.add(Way::store, 1, 8000);
    INFO(round << ": " << device.refusal);
    REQUIRE(is_taken);
    device.store->services().tend_file();
    (void)device.store->services().return_space(1000);
  }
  CHECK(device.stats().of(Status::pending) > waiting * 2 / 3);
}

TEST_CASE("room: on a full disk, delivered events also make room for the WAL of a large batch") {
  const auto disk = SmallDisk::make("8m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  BoundedDevice device("max_bytes=64MiB", disk->path());
  while (device.stats().purged == 0) {
    REQUIRE(device.add(Way::store, 10, 8000));
    deliver_all(*device.store);
  }
  const std::uint64_t purged = device.stats().purged;
  CHECK_FALSE(device.add(Way::store, 500, 8000));
  CHECK(device.stats().purged == purged);
  CHECK(device.add(Way::store, 200, 8000));
}

TEST_CASE("room: a running relay keeps room on a full disk for a program that runs no checkpoints") {
  const auto disk = SmallDisk::make(kDiskSize);
  if (disk == nullptr) return skip("mounting is not allowed here");
  BoundedDevice device("max_bytes=64MiB&on_full=drop_oldest", disk->path());
  device.application->exec("PRAGMA wal_autocheckpoint = 0");
  const std::shared_ptr<void> watch = device.store->services().watch_file();
  for (const NewEvent& event : device.next_events(300, 30'000))
    // On a busy machine the relay's thread may be late, so the program waits for it.
    REQUIRE(eventually([&] {
      try {
        device.insert(event);
        return true;
      } catch (const StorageError&) {
        return false;
      }
    }));
  CHECK(device.stats().of(Status::pending) > 40);
}

// On a busy machine, the program may get the write lock whenever Waybill releases it. Here it gets the lock at each
// release, or at every other one, and fills the disk.
TEST_CASE("room: a program that inserts whenever the write lock is free does not jam a store on a full disk") {
  const auto disk = SmallDisk::make(kDiskSize);
  if (disk == nullptr) return skip("mounting is not allowed here");
  const std::string profile = GENERATE("", "&profile=device");
  const std::size_t bytes = GENERATE(8000U, 50'000U);
  const int unlocks_per_turn = GENERATE(1, 2);
  CAPTURE(profile, bytes, unlocks_per_turn);
  FaultVfs files;
  BoundedDevice device("max_bytes=64MiB&on_full=drop_oldest" + profile, disk->path());
  device.application->exec("PRAGMA wal_autocheckpoint = 0");
  std::size_t inserted = 0;
  bool is_inserting = false;
  const auto insert_until_full = [&] {
    is_inserting = true;
    (void)code_of([&] {
      for (;; ++inserted) device.insert(device.next_events(1, bytes).front());
    });
    is_inserting = false;
  };
  int unlocks = 0;
  files.on_write_unlock([&] {
    if (is_inserting) return;
    // Whatever the program writes into the free space, the reserve has the room to move it into the file.
    CHECK(fs::file_size(device.file.path().string() + "-reserve") >= fs::space(disk->path()).available);
    if (++unlocks % unlocks_per_turn == 0) insert_until_full();
  });
  while (inserted * bytes < 12'000'000) {  // That is three times the disk.
    const std::size_t before = inserted;
    device.store->services().tend_file();
    insert_until_full();
    REQUIRE(inserted > before);
  }
  files.on_write_unlock(nullptr);
  const Stats stats = device.stats();
  CHECK(stats.of(Status::pending) + stats.dropped == inserted);
  CHECK(deliver_all(*device.store).size() == stats.of(Status::pending));
}

TEST_CASE("room: a store without a limit keeps its delivered events on a full disk") {
  const auto disk = SmallDisk::make("2m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  BoundedDevice device("preset=device", disk->path());
  REQUIRE(device.add(Way::store, 10, 8000));
  deliver_all(*device.store);
  while (device.add(Way::store, 1, 8000)) continue;
  CHECK(device.stats().of(Status::succeeded) + device.stats().of(Status::pending) == device.accepted);
}

}  // namespace
}  // namespace waybill::test
