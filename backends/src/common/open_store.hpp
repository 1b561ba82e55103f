#pragma once
// An open SQL store: a connection that mends itself, its transactions, and always a table.

#include "common/table.hpp"

namespace waybill::backends {

/// Of upkeep: somebody waits for its end, or IStoreCare::work_in_background().
enum class Priority { foreground, background };

/// Raises `depth` while it lives. A store must not replace its connection under work that is nested in other work.
class WorkLevel {
 public:
  explicit WorkLevel(int& depth) : depth_(++depth) {}
  ~WorkLevel() { --depth_; }
  WorkLevel(const WorkLevel&) = delete;
  WorkLevel& operator=(const WorkLevel&) = delete;

 private:
  int& depth_;
};

/// Thread-confined.
///
/// All work runs on a sound connection, which is opened again after a failure that broke it: keep nothing of table()
/// from one piece of work to the next. Work may be rolled back and run again. `doing` is put in front of its errors.
class OpenStore {
 public:
  using Task = std::function<void()>;

  virtual ~OpenStore() = default;

  [[nodiscard]] virtual Table& table() = 0;
  [[nodiscard]] Statements& rows() { return table().rows(); }
  /// Events have become claimable in front of where claims look.
  virtual void start_over() = 0;

  /// Outside of a transaction.
  template <class Work>
  auto guarded(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_guarded(doing, task); });
  }
  /// Work that changes nothing; within one snapshot where that holds nobody up.
  template <class Work>
  auto read(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_read(doing, task); });
  }
  /// Within one transaction.
  template <class Work>
  auto write(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_write(doing, task); });
  }

 protected:
  /// Gives `work` to `run` as a Task; what its last run returned.
  template <class Work, class Run>
  static auto result_of(Work& work, Run run) {
    if constexpr (std::is_void_v<decltype(work())>) {
      run(std::ref(work));
    } else {
      decltype(work()) result{};
      run([&] { result = work(); });
      return result;
    }
  }

 private:
  virtual void run_guarded(const char* doing, const Task& task) = 0;
  virtual void run_read(const char* doing, const Task& task) = 0;
  virtual void run_write(const char* doing, const Task& task) = 0;
};

}  // namespace waybill::backends
