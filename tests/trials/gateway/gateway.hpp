#pragma once
// A gateway's program, built from the public headers as docs/start/embedding.md and docs/reference/sqlite.md show.

#include <SQLiteCpp/SQLiteCpp.h>

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "backends/mounts.hpp"
#include "crash/chance.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::test {

/// Each row has a tag that names its table and is never used again, also when the row is changed.
using Tags = std::set<std::string>;
using Tables = std::map<std::string, Tags>;

struct GatewayOptions {
  std::string query;              ///< The options of the store's URL.
  bool is_own_file{false};        ///< The application has created the file, so it has no auto-vacuum.
  bool deletes_securely{false};   ///< The application's connection has `secure_delete`.
  bool relay_runs_always{false};  ///< Otherwise it drains from a timer.
  std::string disk_size{"48m"};   ///< Where mounting is not allowed, the disk is the machine's.
};

class Gateway {
 public:
  explicit Gateway(GatewayOptions options);

  /// Opens the store first and then the application's connection, as the manual says.
  void start();
  void stop();
  /// Ends the program, and leaves its files as they were while it ran.
  void lose_power();
  /// Is what the manual has a program do when one of its own statements meets damage.
  void recover();
  /// Is what the manual leaves to a program: damage within whole pages of its own indexes.
  void mend_own_indexes();
  /// Places, changes and deletes rows of all tables, with events.
  void work(Chance& chance, int transactions);
  /// Commits three changes that no tag depends on.
  void idle();
  /// A relay that runs always needs no timer.
  void run_timer();

  [[nodiscard]] Tables tables();
  [[nodiscard]] static bool is_tag(const std::string& text);
  /// Returns the program's own log since the last call.
  [[nodiscard]] std::string take_log();
  [[nodiscard]] SQLite::Database& database() { return database_.value(); }
  [[nodiscard]] const std::string& path() const { return path_; }
  [[nodiscard]] std::string url() const { return "sqlite:" + path_ + "?" + options_.query; }

  std::atomic<bool> is_link_down{false};

 private:
  [[nodiscard]] LogSink log();
  [[nodiscard]] std::unique_ptr<RelayService> new_relay();
  void create_tables();
  [[nodiscard]] std::string new_tag(const std::string& table);
  void transact(Chance& chance);

  GatewayOptions options_;
  TempDir folder_;
  std::unique_ptr<SmallDisk> disk_;
  std::string path_;
  std::mutex mutex_;
  std::string log_;
  int tags_{0};
  std::optional<Store> store_;
  std::optional<SQLite::Database> database_;
  std::unique_ptr<RelayService> relay_;
};

}  // namespace waybill::test
