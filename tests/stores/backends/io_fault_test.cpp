// Reads, writes, syncs and truncations that fail at any moment: each call says truly what became of it, and the same
// object works on when the disk does.

#include <sqlite3.h>

#include <array>
#include <iostream>

#include "backends/fault_vfs.hpp"
#include "backends/random_calls.hpp"
#include "backends/sqlite_fixture.hpp"
#include "support/rounds.hpp"

namespace waybill::test {
namespace {

using Call = FaultVfs::Call;

/// Two stores that get the same calls. Only the first one's disk fails.
class Pair {
 public:
  Pair(std::uint64_t seed, Durability durability) : chance_(seed), calls_(chance_, *file_.clock) {
    sound_.clock = file_.clock;
    for (StoreFile* file : {&file_, &sound_}) {
      file->options.clock = file_.clock;
      file->options.durability = durability;
      file->options.checkpoint_pages = 20;
    }
    store_ = file_.create();
    sound_store_ = sound_.create();
  }

  /// How many faults there were.
  int run() {
    SQLite::Database other = file_.other_program();
    SQLite::Database sound_other = sound_.other_program();
    for (int i = 0; i < 60; ++i) {
      const RandomCalls::Call call = calls_.next();
      const std::string fault = chance_.percent(70) ? break_disk() : "no fault";
      std::optional<ErrorCode> error;
      try {
        call.run(*store_);
      } catch (const StorageError& failure) {
        error = failure.code();
      }
      faults_ += disk_.has_failed() ? 1 : 0;
      disk_.heal();
      INFO("seed " << chance_.seed() << ", call " << i + 1 << " (" << call.name << "), " << fault << ", "
                   << (error ? to_string(*error) : "no error"));
      const bool unknown = error == ErrorCode::outcome_unknown;
      if (!error || (unknown && content_of(other) != content_of(sound_other))) call.run(*sound_store_);
      const bool same = content_of(other) == content_of(sound_other);
      REQUIRE(same);
    }
    REQUIRE(is_sound(other));
    require_works(*store_, "after");
    return faults_;
  }

 private:
  std::string break_disk() {
    struct Fault {
      const char* name;
      Call call;
      int code;
      int latest;
    };
    static constexpr std::array faults{Fault{"a read fails", Call::read, SQLITE_IOERR_READ, 5},
                                       Fault{"a write fails", Call::write, SQLITE_IOERR_WRITE, 6},
                                       Fault{"a sync fails", Call::sync, SQLITE_IOERR_FSYNC, 3},
                                       Fault{"a truncation fails", Call::truncate, SQLITE_IOERR_TRUNCATE, 1}};
    const int kind = chance_.between(0, static_cast<int>(faults.size()));
    if (kind == static_cast<int>(faults.size())) {
      const int room = chance_.between(0, 60'000);
      disk_.leave_room(room);
      return "room for " + std::to_string(room) + " bytes";
    }
    const Fault& fault = faults[static_cast<std::size_t>(kind)];
    const int nth = chance_.between(1, fault.latest);
    disk_.fail(fault.call, nth, fault.code);
    return std::string(fault.name) + " (" + std::to_string(nth) + ")";
  }

  Chance chance_;
  FaultVfs disk_;
  StoreFile file_;
  StoreFile sound_;
  RandomCalls calls_;
  std::unique_ptr<IEventRepository> store_;
  std::unique_ptr<IEventRepository> sound_store_;
  int faults_{0};
};

TEST_CASE("a disk that fails at any moment: what a call says is what happened", "[slow]") {
  const Durability durability = GENERATE(Durability::full, Durability::normal);
  const std::uint64_t seed = Chance("io faults").seed();
  int faults = 0;
  const int pairs = std::max(3, test_rounds(10));
  for (int pair = 0; pair < pairs; ++pair) faults += Pair(seed + static_cast<unsigned>(pair), durability).run();
  std::cout << faults << " faults" << std::endl;
  CHECK(faults > 6 * pairs);
}

}  // namespace
}  // namespace waybill::test
