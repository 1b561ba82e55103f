#include "backends/statement_trace.hpp"

#include <sqlite3.h>

#include <mutex>
#include <string_view>
#include <utility>

#include "support/sql_texts.hpp"

namespace waybill::test {
namespace {

std::mutex mutex;
std::set<std::string> seen;
thread_local std::function<void()> before_write;

int on_statement(unsigned, void*, void* statement, void*) {
  if (const char* sql = sqlite3_sql(static_cast<sqlite3_stmt*>(statement))) {
    if (before_write && std::string_view(sql) == "BEGIN IMMEDIATE") std::exchange(before_write, nullptr)();
    const std::lock_guard lock(mutex);
    seen.insert(even_space(sql));
  }
  return 0;
}

int on_open(sqlite3* db, const char**, const struct sqlite3_api_routines*) {
  return sqlite3_trace_v2(db, SQLITE_TRACE_STMT, &on_statement, nullptr);
}

// SQLite declares its hook without arguments and calls it with three.
using EntryPoint = void (*)();
EntryPoint entry_point() { return reinterpret_cast<EntryPoint>(&on_open); }

}  // namespace

StatementTrace::StatementTrace() {
  clear();
  sqlite3_auto_extension(entry_point());
}

StatementTrace::~StatementTrace() { sqlite3_cancel_auto_extension(entry_point()); }

std::set<std::string> StatementTrace::texts() const {
  const std::lock_guard lock(mutex);
  return seen;
}

void StatementTrace::before_next_write(std::function<void()> step) { before_write = std::move(step); }

void StatementTrace::clear() {
  const std::lock_guard lock(mutex);
  seen.clear();
}

}  // namespace waybill::test
