#pragma once
// Which SQL the store really runs, as SQLite sees it.

#include <functional>
#include <set>
#include <string>

namespace waybill::test {

/// Notes the text of every statement that connections opened in its lifetime run. One at a time; the connections must
/// be closed before it ends.
class StatementTrace {
 public:
  StatementTrace();
  ~StatementTrace();
  StatementTrace(const StatementTrace&) = delete;
  StatementTrace& operator=(const StatementTrace&) = delete;

  /// With white space made even; each text once.
  [[nodiscard]] std::set<std::string> texts() const;
  void clear();
  /// Calls `step` once, when this thread is about to take a write lock.
  void before_next_write(std::function<void()> step);
};

}  // namespace waybill::test
