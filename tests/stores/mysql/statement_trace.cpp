#include "mysql/statement_trace.hpp"

#include <dlfcn.h>
#include <mysql.h>

#include <mutex>
#include <utility>

#include "support/sql_texts.hpp"

namespace waybill::test {
namespace {

std::mutex sent_mutex;
std::set<std::string> sent;
thread_local std::string awaited_part;
thread_local std::function<void()> before_awaited;

void note_sent(const char* text, unsigned long size) {
  if (before_awaited && std::string_view(text, size).find(awaited_part) != std::string_view::npos)
    std::exchange(before_awaited, nullptr)();
  const std::lock_guard lock(sent_mutex);
  sent.insert(even_space({text, size}));
}

/// The client library's own function of this name.
template <class Function>
Function* library_function(const char* name) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

}  // namespace

std::set<std::string> take_sent_statements() {
  const std::lock_guard lock(sent_mutex);
  return std::exchange(sent, {});
}

BeforePreparing::BeforePreparing(std::string part, std::function<void()> then) {
  awaited_part = std::move(part);
  before_awaited = std::move(then);
}

BeforePreparing::~BeforePreparing() { before_awaited = nullptr; }

}  // namespace waybill::test

// The linker takes these before those of the library.

extern "C" int STDCALL mysql_stmt_prepare(MYSQL_STMT* statement, const char* text, unsigned long size) {
  static const auto prepare = waybill::test::library_function<decltype(mysql_stmt_prepare)>("mysql_stmt_prepare");
  waybill::test::note_sent(text, size);
  return prepare(statement, text, size);
}

extern "C" int STDCALL mysql_real_query(MYSQL* connection, const char* text, unsigned long size) {
  static const auto query = waybill::test::library_function<decltype(mysql_real_query)>("mysql_real_query");
  waybill::test::note_sent(text, size);
  return query(connection, text, size);
}
