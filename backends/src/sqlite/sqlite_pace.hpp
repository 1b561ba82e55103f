#pragma once
// Leaving the write lock to other programs.
//
// SQLite has no queue for its lock. Its own busy handler tries again after ever longer naps, and leaves no trace while
// it waits: beside a relay that begins one transaction after the other it hardly ever gets in. So waybill rests, for
// longer than such a nap, whenever it has had the lock for a while and somebody else has the file open.

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>

namespace waybill::sqlite {

/// How much of the lock waybill has had of late. A plain value without a clock: the processes on a file pass it on in
/// `PATH-mark` and rest together, since otherwise each would fill the rests of the others.
class Pace {
 public:
  using Time = std::chrono::microseconds;  ///< a length, or a reading of the machine's steady clock
  static constexpr Time kLongestRest = std::chrono::milliseconds{600};

  /// The lock was got at `now`, after so many commits to the file. Returns for how long it is to be let go at once; 0:
  /// go on. `has_company` is asked about ten times a second at most.
  [[nodiscard]] Time take(Time now, std::uint32_t commits, const std::function<bool()>& has_company);
  void release(Time now, std::uint64_t committed);

  /// Whether the lock was held so much of late that a rest may come of it.
  [[nodiscard]] bool is_busy() const;
  /// Whether there were commits that this one was not told of.
  [[nodiscard]] bool has_missed(std::uint32_t commits) const;
  /// Whether this one, which was read from a file, knows more than `own`; not so when it is of another boot, or
  /// damaged.
  [[nodiscard]] bool supersedes(const Pace& own, Time now) const;

 private:
  Time since_{0};  ///< when the running stretch of work began; during a rest, when the next one will
  Time taken_{0};
  Time released_{0};
  Time owed_{0};              ///< time with the lock that no time without it has made up for
  Time sharing_until_{0};     ///< another program has committed shortly before this
  std::uint64_t commits_{0};  ///< of the file, once the last holder is done
};

/// Whether another process has the file open, or this one more often than `own` times. True when there is no telling.
[[nodiscard]] bool is_open_elsewhere(const std::string& real_path, int own);

}  // namespace waybill::sqlite
