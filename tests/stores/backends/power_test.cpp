// Power cuts at any moment: what was acknowledged is there, nothing is there by half, and what a faster setting may
// lose is said. WAYBILL_POWER_CUTS=10000 cuts more often; WAYBILL_TEST_SEED=N begins with the history of seed N.

#include <sqlite3.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>
#include <optional>
#include <stdexcept>
#include <utility>

#include "backends/fault_vfs.hpp"
#include "backends/random_calls.hpp"
#include "backends/sqlite_fixture.hpp"
#include "support/rounds.hpp"
#include "waybill/rules.hpp"

namespace waybill::test {
namespace {

/// The files in the moment of a cut, and what must be found in them.
struct Cut {
  WriteCache::Files files;
  OpenMode mode{OpenMode::read_write};
  bool power{true};      ///< false: the program was killed, the machine went on
  bool opening{false};   ///< the call was the one that opens the store
  std::size_t oldest{};  ///< the first state that may be found
  std::size_t newest{};  ///< the state after the last call that was acknowledged
};

struct Setup {
  Durability durability{Durability::full};
  std::optional<std::string> never_synced{};  ///< the end of a file's name: a store that forgets to sync it, once made
  SqliteProfile profile{SqliteProfile::standard};
};

void write_files(const WriteCache::Files& files, const fs::path& folder) {
  for (const auto& [path, content] : files) write_file(folder / fs::path(path).filename(), content);
}

/// A store from when it is opened until it is closed, with cuts in between. Each cut's files are opened elsewhere and
/// looked at; the life goes on. Throws std::runtime_error for what must not be.
class Life {
 public:
  Life(Chance& chance, StoreFile& file, const Setup& setup, OpenMode mode)
      : chance_(chance),
        file_(file),
        mode_(mode),
        cache_(setup.never_synced && mode != OpenMode::create ? file.path().string() + *setup.never_synced
                                                              : std::string{}) {
    disk_.on_change([this] { maybe_cut(); });
    disk_.on_wal_sync([this] {
      if (calling_) safe_ = acknowledged_;
    });
  }

  /// Two connections take turns.
  void run() {
    std::array<std::unique_ptr<IEventRepository>, 2> stores;
    std::optional<SQLite::Database> other;
    const auto look = [&] { return content_of(*other); };
    const auto open = [&] {
      for (auto& store : stores) store = file_.open(mode_);
    };
    call("open", open, [&] {
      other.emplace(file_.other_program());
      return look();
    });
    mode_ = OpenMode::read_write;
    RandomCalls calls(chance_, *file_.clock);
    for (int i = chance_.between(5, 30); i > 0; --i) {
      const RandomCalls::Call next = calls.next();
      IEventRepository& store = *stores[static_cast<std::size_t>(chance_.between(0, 1))];
      if (chance_.percent(5)) disk_.fail(FaultVfs::Call::sync, chance_.between(1, 3), SQLITE_IOERR_FSYNC);
      call(
          next.name, [&] { next.run(store); }, look);
    }
    other.reset();
    const auto close = [&] {
      for (auto& store : stores) store.reset();
    };
    call("close", close, [&] { return states_.back(); });
  }

  [[nodiscard]] int cuts() const { return cuts_; }
  /// One of them, for the next life.
  [[nodiscard]] const Cut& heir() const { return heir_; }

 private:
  /// `look` returns the state that `act` has led to.
  void call(const std::string& name, const std::function<void()>& act, const std::function<std::string()>& look) {
    story_ += '\n' + std::to_string(states_.size()) + ' ' + name;
    calling_ = true;
    disk_.tell(&cache_);
    bool succeeded = true;
    try {
      act();
    } catch (const StorageError&) {
      if (!disk_.has_failed()) throw;
      succeeded = false;
    }
    if (disk_.has_failed()) story_ += succeeded ? ", a sync failed" : ", failed with a sync";
    disk_.heal();
    disk_.tell(nullptr);
    calling_ = false;
    const std::vector<Cut> cuts = std::exchange(cuts_within_, {});
    remember(succeeded, name == "claim" || name == "settle" || name == "exchange", look());
    if (!succeeded) return;  // its cuts may have left what it would have done
    for (const Cut& cut : cuts) {
      check(cut);
      if (++cuts_ == 1 || chance_.percent(5)) heir_ = cut;
    }
  }

  void remember(bool succeeded, bool delivery, std::string state) {
    // What a call wrote before its sync failed is not there, but may be once all programs were killed, until somebody
    // writes in its place.
    const bool changed = states_.empty() || states_.back() != state;
    uncertain_ = !succeeded || (uncertain_ && !changed);
    states_.push_back(std::move(state));
    marks_.push_back(mark_now());
    if (succeeded) acknowledged_ = states_.size() - 1;
    // What a device's relay may lose of its own writes: profile_test.cpp.
    if (succeeded && (!is_device() || (changed && !delivery))) promised_ = acknowledged_;
  }

  void maybe_cut() {
    if (!calling_ || !chance_.percent(10)) return;
    Cut cut;
    cut.power = uncertain_ || chance_.percent(90);
    cut.files = cut.power ? cache_.after_power_cut(chance_) : cache_.now();
    // The high-water mark is never synced: it may be of any age, or not be there.
    const auto age = static_cast<std::size_t>(chance_.between(0, static_cast<int>(marks_.size())));
    if (!cut.power || age < marks_.size()) cut.files[file_.mark()] = cut.power ? marks_[age] : mark_now();
    cut.mode = mode_;
    cut.opening = states_.empty();
    cut.newest = acknowledged_;
    cut.oldest = !cut.power ? acknowledged_ : is_full() ? promised_ : safe_;
    cuts_within_.push_back(std::move(cut));
  }

  void check(const Cut& cut) const {
    StoreFile after;
    after.clock->set(file_.clock->now());
    after.options.durability = file_.options.durability;
    after.options.profile = cut.newest % 2 == 0 ? file_.options.profile : SqliteProfile::standard;
    if (cut.mode == OpenMode::create) {  // The same `init` runs again, and records its limits if the first did not.
      after.options.max_events = file_.options.max_events;
      after.options.on_full = file_.options.on_full;
    }
    after.options.quarantine = cut.newest % 4 == 0;  // a cut is no damage
    after.options.boot_id = cut.power ? "next boot" : file_.options.boot_id;
    write_files(cut.files, after.folder());
    const auto fail = [&](const std::string& what) {
      throw std::runtime_error(what + "; seed " + std::to_string(chance_.seed()) + ", cut " +
                               std::to_string(cuts_ + 1) + (cut.power ? " of power" : " of the program") +
                               (is_full() ? ", synchronous=full" : ", synchronous=normal") + ", in the last of" +
                               story_);
    };
    try {
      const auto store = after.open(cut.mode);
      if (cut.mode == OpenMode::create) change_rules(*store, {{"recover", ""}});  // Only this `init` has the option.
      SQLite::Database other = after.other_program();
      const std::string found = content_of(other);
      std::size_t state = states_.size();
      while (state > cut.oldest && states_[state - 1] != found) --state;
      if (state == cut.oldest) fail("what is there is half a call, or too old");
      const bool lost = state - 1 < cut.newest;
      const bool told = after.log.has({"missing"});
      if (lost && !told && !is_device())
        fail(std::to_string(cut.newest - state + 1) + " calls are lost, and nobody says so");
      // Who is killed while he opens the file may have said it already, and the next one says it again.
      if (told && (is_full() || !(cut.power || cut.opening))) fail("nothing can be missing, but it says so");
      if (!is_sound(other)) fail("the file is damaged");
      require_works(*store, "after");
    } catch (const StorageError& error) {
      fail(std::string("it does not open or work: ") + error.what());
    }
  }

  [[nodiscard]] std::string mark_now() const { return fs::exists(file_.mark()) ? read_file(file_.mark()) : ""; }
  [[nodiscard]] bool is_full() const { return file_.options.durability == Durability::full; }
  [[nodiscard]] bool is_device() const { return file_.options.profile == SqliteProfile::device; }

  Chance& chance_;
  StoreFile& file_;
  OpenMode mode_;
  WriteCache cache_;
  FaultVfs disk_;
  bool calling_{false};
  std::string story_;                ///< the calls so far
  std::vector<std::string> states_;  ///< after each of them
  std::vector<std::string> marks_;   ///< the high-water mark at the same times
  std::size_t acknowledged_{0};      ///< the state after the last call that succeeded
  std::size_t promised_{0};          ///< the newest state that synchronous=full must keep
  std::size_t safe_{0};              ///< the newest state whose commit was synced for sure
  bool uncertain_{false};            ///< the last call that wrote has failed with a sync
  std::vector<Cut> cuts_within_;     ///< the present call
  Cut heir_;
  int cuts_{0};
};

/// A store from its creation on; what one cut of each life has left is where the next one begins. Returns how many cuts
/// there were.
int run_history(std::uint64_t seed, const Setup& setup) {
  Chance chance(seed);
  StoreFile file;
  file.options.durability = setup.durability;
  file.options.profile = setup.profile;
  file.options.checkpoint_pages = static_cast<std::uint32_t>(chance.between(5, 60));
  file.options.boot_id = "first boot";
  if (chance.percent(20)) {
    file.options.max_events = 20;
    file.options.on_full = OnFull::drop_oldest;
  }
  int cuts = 0;
  OpenMode mode = OpenMode::create;
  for (int life = 1; life <= 4; ++life) {
    Life store(chance, file, setup, mode);
    store.run();
    cuts += store.cuts();
    if (store.cuts() == 0) continue;
    const Cut& heir = store.heir();
    for (const auto& entry : fs::directory_iterator(file.folder())) fs::remove(entry);
    write_files(heir.files, file.folder());
    mode = heir.mode;
    if (heir.power) file.options.boot_id = "boot " + std::to_string(life + 1);
  }
  return cuts;
}

void cut_often(const std::string& test, const Setup& setup, int wanted) {
  const std::uint64_t seed = Chance(test).seed();
  int cuts = 0;
  std::uint64_t histories = 0;
  for (; cuts < wanted; ++histories) cuts += run_history(seed + histories, setup);
  std::cout << test << ": " << cuts << " cuts in " << histories << " histories" << std::endl;
}

int wanted_cuts() {
  const char* given = std::getenv("WAYBILL_POWER_CUTS");
  return given != nullptr ? std::atoi(given) : test_rounds(600);
}

TEST_CASE("power cuts with synchronous=full: nothing acknowledged is lost, nothing is there by half") {
  CHECK_NOTHROW(cut_often("power cuts, full", {Durability::full}, wanted_cuts()));
}

TEST_CASE("power cuts with synchronous=normal: only the last commits may be missing, and it is said", "[slow]") {
  CHECK_NOTHROW(cut_often("power cuts, normal", {Durability::normal}, wanted_cuts()));
}

TEST_CASE("power cuts with profile=device: no event and no operator's change is lost, nothing is there by half",
          "[slow]") {
  CHECK_NOTHROW(cut_often("power cuts, device", {Durability::full, {}, SqliteProfile::device}, wanted_cuts() / 2));
}

TEST_CASE("power cuts find out a store that forgets to sync", "[slow]") {
  const Setup forgetful =
      GENERATE(Setup{Durability::full, "-wal"}, Setup{Durability::full, ""}, Setup{Durability::normal, "-wal"},
               Setup{Durability::normal, ""}, Setup{Durability::full, "-wal", SqliteProfile::device});
  CHECK_THROWS_AS(cut_often("power cuts, no sync", forgetful, 5000), std::runtime_error);
}

TEST_CASE("a power cut soon after a store was made with synchronous=normal: the loss is said, too") {
  Chance chance("first commits");
  StoreFile file;
  file.options.boot_id = "first boot";
  WriteCache cache;
  FaultVfs disk;
  disk.tell(&cache);
  const auto store = file.create();
  append(*store, make_event("E1"));
  disk.tell(nullptr);
  int lost = 0;
  for (int i = 0; i < 100; ++i) {
    StoreFile after;
    after.options.boot_id = "next boot";
    write_files(cache.after_power_cut(chance), after.folder());
    if (after.open()->find("E1")) continue;
    ++lost;
    CHECK(after.log.has({"missing"}));
  }
  CHECK(lost > 0);
}

// Linux takes what it could not sync for written: the next sync succeeds without it.
TEST_CASE("a checkpoint whose sync failed does no harm when the power goes during the next one") {
  Chance chance("failed sync");
  StoreFile file;
  WriteCache cache;
  FaultVfs disk;
  disk.tell(&cache);
  auto store = file.create();
  append_many(*store, "E", 50);
  disk.fail(FaultVfs::Call::sync, 1, SQLITE_IOERR_FSYNC);
  REQUIRE(store->purge(file.clock->now(), 1) == 0);  // ends with a checkpoint
  REQUIRE(disk.has_failed());
  disk.heal();
  std::vector<WriteCache::Files> cuts;
  disk.on_change([&] {
    for (int i = 0; i < 15; ++i) cuts.push_back(cache.after_power_cut(chance));
  });
  REQUIRE(store->purge(file.clock->now(), 1) == 0);
  store.reset();
  disk.on_change({});
  disk.tell(nullptr);
  REQUIRE(cuts.size() > 50);
  for (const WriteCache::Files& files : cuts) {
    StoreFile after;
    write_files(files, after.folder());
    require_works(*after.open(), "after");
    SQLite::Database other = after.other_program();
    CHECK(is_sound(other));
  }
}

}  // namespace
}  // namespace waybill::test
