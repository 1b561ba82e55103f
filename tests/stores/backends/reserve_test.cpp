// A full disk can be emptied by delivering, whoever filled it. WAYBILL_TEST_SEED=N repeats a run.

#include <atomic>
#include <fstream>
#include <optional>
#include <random>
#include <set>
#include <thread>

#include "backends/mounts.hpp"
#include "backends/sqlite_fixture.hpp"
#include "support/seed.hpp"
#include "support/skip.hpp"

namespace waybill::test {
namespace {

enum class Filler { store, program, other_file };

class FilledStore {
 public:
  FilledStore(const SmallDisk& disk, std::uint64_t seed) : file_(disk.path()), chance_(seed) { (void)file_.create(); }

  void fill(Filler filler) {
    const std::size_t bytes = one_of({1, 200, 1900, 9000, 40'000});
    for (const std::size_t batch : {one_of({10, 100}), std::size_t{1}}) {
      const auto store = filler == Filler::program ? nullptr : file_.open();
      REQUIRE(code_of([&] {
                for (;; accepted_ += batch) {
                  if (store)
                    (void)store->append(next_events(batch, bytes));
                  else
                    append_as_program(next_events(batch, bytes));
                }
              }) == ErrorCode::full);
    }
    REQUIRE(accepted_ > 5);
    if (one_of({0, 1}) == 0) program_.reset();
    greedy_ = filler == Filler::other_file;
    take_what_is_free();
  }

  /// Each event once; some only at the second attempt.
  void deliver() {
    const auto store = file_.open();
    const bool ordered = one_of({0, 1}) == 0;
    const std::size_t failing = one_of({0, 10, 100});
    const std::size_t limit = one_of({100, 1000});
    const ClaimRequest request = ordered ? ordered_request(limit) : claim_request(limit);
    CAPTURE(accepted_, ordered, failing, limit);
    std::set<std::string> delivered;
    std::vector<Settlement> outcomes;
    for (bool more = true; more;) {
      take_what_is_free();
      const ExchangeResult result = store->exchange(outcomes, request);
      REQUIRE(result.settled == std::vector(outcomes.size(), SettleStatus::applied));
      outcomes.clear();
      for (const Event& event : result.claimed.events) {
        const bool fails = event.retry_count == 0 && chance_() % 100 < failing;
        outcomes.push_back(
            {token_of(event), fails ? Command::fail : Command::succeed, store->now(), std::string(400, 'r'), false});
        if (!fails && !delivered.insert(event.event_no).second) FAIL(event.event_no << " came twice");
      }
      more = !outcomes.empty() || result.claimed.more;
    }
    REQUIRE(delivered.size() == accepted_);
    if (failing == 0) CHECK(store->stats({}).purged == 0);
  }

  void give_up() {
    const auto store = file_.open();
    const std::vector<Event> claimed = store->claim(claim_request(5)).events;
    for (const Event& event : claimed) settle(*store, settlement_of(event, Command::reject));
    take_what_is_free();
    REQUIRE(store->requeue({}, 100) == claimed.size());
    REQUIRE(store->cancel({}, std::string(400, 'r'), 100'000) == accepted_);
  }

  void clear() {
    take_what_is_free();
    const Stats stats = file_.open(OpenMode::read_only)->stats({});
    const auto store = file_.open();
    const Timestamp later = store->now() + 1h;
    if (stats.purged == 0) REQUIRE(store->archive(later, 5) == 5);
    while (store->purge(later, 1000) != 0) continue;
    REQUIRE(store->stats({}).purged == accepted_);
    require_works(*store, "after");
    SQLite::Database database = file_.other_program();
    REQUIRE(is_sound(database));
  }

 private:
  std::size_t one_of(const std::vector<std::size_t>& values) { return values[chance_() % values.size()]; }

  [[nodiscard]] std::vector<NewEvent> next_events(std::size_t count, std::size_t bytes) const {
    std::vector<NewEvent> events;
    for (std::size_t n = accepted_; n < accepted_ + count; ++n) {
      events.push_back(make_event("E" + std::to_string(n), std::to_string(n / 3)));
      events.back().event_payload = '"' + std::string(bytes, 'x') + '"';
    }
    return events;
  }

  /// As with plain SQL, nothing looks at the disk and no checkpoint runs.
  void append_as_program(const std::vector<NewEvent>& events) {
    if (!program_) {
      program_.emplace(file_.other_program());
      SqliteOutbox::configure(program_->getHandle());
    }
    program_->exec("BEGIN IMMEDIATE");
    (void)SqliteOutbox(program_->getHandle()).append(events);
    if (program_->tryExec("COMMIT") != 0) throw StorageError(ErrorCode::full, "commit");
  }

  void take_what_is_free() const {
    if (!greedy_) return;
    std::ofstream other(file_.folder() / "other", std::ios::app);
    while (other << std::string(4096, 'x') && other.flush()) continue;
  }

  StoreFile file_;
  std::mt19937_64 chance_;
  std::optional<SQLite::Database> program_;
  std::size_t accepted_{0};
  bool greedy_{false};
};

TEST_CASE("on a full disk all events can be delivered or cancelled, and purged") {
  const std::uint64_t first = test_seed();
  for (std::uint64_t seed = first; seed < first + 6; ++seed) {
    INFO("repeat with WAYBILL_TEST_SEED=" << seed);
    const auto disk = SmallDisk::make("2m");
    if (disk == nullptr) return skip("mounting is not allowed here");
    FilledStore store(*disk, seed);
    store.fill(static_cast<Filler>(seed % 3));
    if (seed % 4 == 0)
      store.give_up();
    else
      store.deliver();
    store.clear();
  }
}

TEST_CASE("an application that keeps inserting can't use up the disk space reserved for delivery") {
  const auto disk = SmallDisk::make("3m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  StoreFile file(disk->path());
  const auto store = file.create();
  SQLite::Database program = file.other_program();
  SqliteOutbox::configure(program.getHandle());
  std::size_t accepted = 0;
  std::atomic<int> refused{0};
  std::jthread writer([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      if (program.tryExec("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, "
                          "event_source, publish_channel, event_payload) VALUES (hex(randomblob(9)), 'A', '1', 'T', "
                          "'s', 'MQ', json_quote(hex(zeroblob(10000))))") == 0) {
        ++accepted;
      } else {
        ++refused;
        std::this_thread::sleep_for(1ms);
      }
    }
  });
  for (int round = 0; round < 20; ++round) {
    const int seen = refused;
    REQUIRE(eventually([&] { return refused != seen; }));
    try {
      for (const Event& event : store->claim(claim_request(3)).events) succeed(*store, event);
    } catch (const StorageError& error) {
      REQUIRE((error.code() == ErrorCode::full || error.code() == ErrorCode::busy));  // a relay tries again
    }
  }
  writer.request_stop();
  writer.join();
  deliver_all(*store);
  const Stats stats = store->stats({});
  CHECK(stats.of(Status::succeeded) + stats.of(Status::in_progress) + stats.purged == accepted);
  CHECK(is_sound(program));
}

TEST_CASE("on a full disk with no reserved space, a store purges delivered events to go on, and logs that") {
  const auto disk = SmallDisk::make("2m");
  if (disk == nullptr) return skip("mounting is not allowed here");
  StoreFile file(disk->path());
  file.options.reserve = 0;
  append_many(*file.create(), "E", 4000);
  write_file(file.folder() / "other", std::string(fs::space(file.folder()).available - (260U << 10), 'x'));
  file.options.reserve = SqliteOptions{}.reserve;
  const auto store = file.open();
  CHECK(deliver_all(*store).size() == 4000);
  const Stats stats = store->stats({});
  CHECK(stats.of(Status::succeeded) + stats.purged == 4000);
  CHECK(file.log.has({"the disk is full", "purged"}));
}

}  // namespace
}  // namespace waybill::test
