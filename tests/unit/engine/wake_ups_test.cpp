// The rules by which idle workers are woken, played step by step and without threads.

#include "../../../core/src/engine/runner/wake_ups.hpp"

#include <algorithm>
#include <vector>

#include "support/property.hpp"

namespace waybill::test {
namespace {

/// Does what the threads of IdleWorkers do under their mutex, and records apart from WakeUpTracker who has to be woken.
class IdleCrew {
 public:
  explicit IdleCrew(std::size_t workers) : workers_(workers) {}

  void find_nothing(std::size_t number, bool wakes_on_commits) {
    Member& one = workers_[number];
    if (one.sleeper) return;
    one.sleeper = wake_ups_.begin_wait(number, wakes_on_commits, one.wake_alls_seen);
    wait(number);
  }
  void end_wait(std::size_t number, bool saw_commit) {
    Member& one = workers_[number];
    if (!one.sleeper) return;
    saw_commit = saw_commit && one.sleeper->wakes_on_commits;
    if (saw_commit && wake_ups_.watcher() == number)
      for (Member& other : workers_) other.must_wake |= other.sleeper && other.sleeper->wakes_on_commits;
    const bool notifies = wake_ups_.end_wait(*one.sleeper, saw_commit);
    one = {std::nullopt, wake_ups_.wake_all_count()};
    if (notifies) notify_all();
  }
  void signal_wake_all() {
    for (Member& one : workers_) one.must_wake = true;
    wake_ups_.signal_wake_all();
    notify_all();
  }

  void check() const {
    const auto is_any = [this](const auto& is_so) { return std::any_of(workers_.begin(), workers_.end(), is_so); };
    const std::optional<std::size_t> watcher = wake_ups_.watcher();
    RC_ASSERT(!is_any([](const Member& one) { return one.sleeper && one.must_wake; }));
    RC_ASSERT(watcher.has_value() == is_any([](const Member& one) { return one.sleeper.has_value(); }));
    if (!watcher) return;
    RC_ASSERT(workers_[*watcher].sleeper.value().wakes_on_commits ==
              is_any([](const Member& one) { return one.sleeper && one.sleeper->wakes_on_commits; }));
  }

 private:
  struct Member {
    std::optional<WakeUpTracker::WaitingWorker> sleeper;  ///< It is empty while the worker claims.
    std::uint64_t wake_alls_seen{0};
    bool must_wake{false};
  };

  void wait(std::size_t number) {
    const Member& one = workers_[number];
    if (!one.sleeper) return;
    if (!wake_ups_.is_woken(*one.sleeper)) return static_cast<void>(wake_ups_.try_become_watcher(*one.sleeper));
    RC_ASSERT(one.must_wake);  // A worker that is woken in vain costs the store a claim.
    end_wait(number, false);
  }
  void notify_all() {
    for (std::size_t number = 0; number < workers_.size(); ++number) wait(number);
  }

  WakeUpTracker wake_ups_;
  std::vector<Member> workers_;
};

}  // namespace

TEST_CASE("a wake-up that comes between a worker's claim and its wait is not lost") {
  WakeUpTracker wake_ups;
  const std::uint64_t before_claim = wake_ups.wake_all_count();
  wake_ups.signal_wake_all();
  CHECK(wake_ups.is_woken(wake_ups.begin_wait(0, true, before_claim)));
  CHECK_FALSE(wake_ups.is_woken(wake_ups.begin_wait(0, true, wake_ups.wake_all_count())));
}

TEST_CASE("one idle worker always watches for commits, and workers wake exactly when they must") {
  check_property("any order of waits, commits and alarms", [] {
    const auto workers = *rc::gen::resize(100, rc::gen::inRange<std::size_t>(1, 6));
    IdleCrew crew(workers);
    for (int steps = *rc::gen::inRange(0, 200); steps > 0; --steps) {
      const auto worker = *rc::gen::resize(100, rc::gen::inRange<std::size_t>(0, workers));
      const int action = *rc::gen::resize(100, rc::gen::inRange(0, 10));
      if (action < 6)
        crew.find_nothing(worker, *rc::gen::arbitrary<bool>());
      else if (action < 9)
        crew.end_wait(worker, *rc::gen::arbitrary<bool>());
      else
        crew.signal_wake_all();
      crew.check();
    }
  });
}

}  // namespace waybill::test
