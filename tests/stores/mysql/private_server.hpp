#pragma once
// Servers of one test program's own: for what nobody else could bear.

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "support/process.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::test {

/// A server by tools/mysql-server. Not copyable.
class PrivateServer {
 public:
  /// In a temporary directory, killed with the object. `kind`: `mariadb` or `mysql9`.
  explicit PrivateServer(std::string kind, std::vector<std::string> server_options = {});
  /// In this directory, where it may run already; the object's end leaves it alone.
  PrivateServer(std::string kind, std::filesystem::path directory);
  ~PrivateServer();
  PrivateServer(const PrivateServer&) = delete;
  PrivateServer& operator=(const PrivateServer&) = delete;

  /// Nothing happens when it runs already.
  void start();
  void stop();
  void kill();
  /// Runs a script with the server's own command line client in database `waybill`.
  [[nodiscard]] ProcessResult client(const std::string& script);

  [[nodiscard]] const std::string& kind() const { return kind_; }
  [[nodiscard]] bool is_mariadb() const { return kind_ == "mariadb"; }
  [[nodiscard]] const std::filesystem::path& directory() const { return directory_; }
  /// Of the administrator, without a database.
  [[nodiscard]] const MysqlOptions& administrator() const { return administrator_; }
  /// The administrator's options for a new database; `with_tables`: as `waybill init` leaves it.
  [[nodiscard]] MysqlOptions new_database(bool with_tables = true);

 private:
  ProcessResult script(std::vector<std::string> words, const std::string& input = {});
  void must(std::vector<std::string> words);

  std::string kind_;
  std::vector<std::string> server_options_;
  std::optional<TempDir> own_;
  std::filesystem::path directory_;
  TempDir scratch_;
  MysqlOptions administrator_;
  int databases_{0};
};

/// The kinds of the servers in WAYBILL_TEST_MYSQL, each once: no test starts one that was not asked for.
[[nodiscard]] std::vector<std::string> private_kinds();

/// The program's one private server of this kind, running. It is taken over from an earlier program and left to a later
/// one where WAYBILL_TEST_SERVERS names a folder for that, as tools/test does: starting one takes longer than most
/// tests.
[[nodiscard]] PrivateServer& private_server(const std::string& kind);

/// A global variable of a server, set back at the end.
class GlobalSetting {
 public:
  GlobalSetting(const PrivateServer& server, std::string name, const std::string& value);
  ~GlobalSetting();
  GlobalSetting(const GlobalSetting&) = delete;
  GlobalSetting& operator=(const GlobalSetting&) = delete;

 private:
  MysqlOptions administrator_;
  std::string name_;
  std::string before_;
};

}  // namespace waybill::test
