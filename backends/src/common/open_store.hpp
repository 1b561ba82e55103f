#pragma once
// An open SQL store: a connection that reopens itself, its transactions and its table.

#include "common/claim/passed_rows.hpp"
#include "common/table.hpp"

namespace waybill::backends {

/// Upkeep runs in the foreground while a user waits for it, or else after IStoreCare::work_in_background().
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

/// Thread-confined. A connection that breaks is reopened, so keep no reference into table() between pieces of work.
/// Work may be rolled back and run again. `doing` names the work at the start of its error messages.
class OpenStore {
 public:
  using Task = std::function<void()>;

  virtual ~OpenStore() = default;

  [[nodiscard]] virtual Table& table() = 0;
  [[nodiscard]] Statements& rows() { return table().rows(); }
  /// Resets the claim cursors, because events before them have become claimable.
  virtual void start_over() = 0;
  /// Returns the rows that claims pass over, which outlast a connection.
  [[nodiscard]] PassedRows& passed_rows() noexcept { return passed_rows_; }

  /// Runs `work` outside of a transaction.
  template <class Work>
  auto guarded(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_guarded(doing, task); });
  }
  /// Runs `work`, which must change nothing. It sees one snapshot where that blocks no writer.
  template <class Work>
  auto read(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_read(doing, task); });
  }
  /// Runs `work` in one write transaction.
  template <class Work>
  auto write(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_write(doing, task); });
  }

 protected:
  /// Passes `work` to `run` as a Task, and returns the result of its last call.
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

  PassedRows passed_rows_;
};

}  // namespace waybill::backends
