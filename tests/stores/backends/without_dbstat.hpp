#pragma once

#include <sqlite3.h>

namespace waybill::test {

/// While it lives, new connections are like those of a SQLite that was built without dbstat.
class WithoutDbstat {
 public:
  WithoutDbstat() { sqlite3_auto_extension(entry()); }
  ~WithoutDbstat() { sqlite3_cancel_auto_extension(entry()); }
  WithoutDbstat(const WithoutDbstat&) = delete;
  WithoutDbstat& operator=(const WithoutDbstat&) = delete;

 private:
  static int hide(sqlite3* db, char** /*error*/, const sqlite3_api_routines* /*api*/) {
    return sqlite3_create_module(db, "dbstat", nullptr, nullptr);
  }
  static void (*entry())() { return reinterpret_cast<void (*)()>(&hide); }
};

}  // namespace waybill::test
