#pragma once
// The interface through which the shared SQL uses a SQLite, MySQL or PostgreSQL store.

#include "sql/claim/refused_row_state.hpp"
#include "sql/table.hpp"

namespace waybill::backends {

/// Maintenance runs in the foreground while a user waits for it, and in the background after
/// StoreServices::work_in_background().
enum class Priority { foreground, background };

/// An audit reads every row, and so finds the changes that leave no other trace. It may take several rollups.
enum class RollupAudit {
  when_due,  ///< Maintenance begins one each day.
  begin,     ///< The caller wants counts that are exact now.
  resume,    ///< That caller goes on after `more`. To begin another audit here would keep it from ever ending.
};

/// Increments `depth` for its lifetime, so that a store can tell nested work from outermost work. Only outermost work
/// may replace a broken connection, because outer work still refers to the old one.
class NestingDepthGuard {
 public:
  explicit NestingDepthGuard(int& depth) : depth_(++depth) {}
  ~NestingDepthGuard() { --depth_; }
  NestingDepthGuard(const NestingDepthGuard&) = delete;
  NestingDepthGuard& operator=(const NestingDepthGuard&) = delete;

 private:
  int& depth_;
};

/// An open SQL store: a connection, its transactions, and the table of events. Thread-confined.
///
/// All database work is passed as a function to guarded(), read() or write(). The store may roll that function back and
/// run it again, and it reopens a connection that breaks, so keep no reference into table() between two calls. `doing`
/// names the work at the start of its error messages.
class OpenStore {
 public:
  using Task = std::function<void()>;

  virtual ~OpenStore() = default;

  [[nodiscard]] virtual Table& table() = 0;
  [[nodiscard]] Statements& rows() { return table().rows(); }
  /// Resets the claim cursors, because events before them have become claimable.
  virtual void reset_claim_cursors() = 0;
  /// Returns the rows that claims pass over, which outlast a connection.
  [[nodiscard]] RefusedRowState& refused_row_state() noexcept { return refused_row_state_; }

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

  /// These work on the notes of table() as those of IEventRepository do, and open their own transactions.
  [[nodiscard]] std::optional<std::string> note(std::string_view name);
  void set_note(std::string_view name, std::string_view value) { change_note("set_note", name, value); }
  [[nodiscard]] bool replace_note(std::string_view name, std::string_view expected, std::string_view value);
  /// Deletes the note if it still has the value. Only SQLite supports it.
  void erase_note_if_unchanged(std::string_view name, std::string_view value) {
    change_note("forget_note", name, value);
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
  void change_note(std::string_view statement, std::string_view name, std::string_view value);
  virtual void run_guarded(const char* doing, const Task& task) = 0;
  virtual void run_read(const char* doing, const Task& task) = 0;
  virtual void run_write(const char* doing, const Task& task) = 0;

  RefusedRowState refused_row_state_;
};

}  // namespace waybill::backends
