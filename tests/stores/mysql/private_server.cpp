#include "mysql/private_server.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <map>
#include <set>
#include <stdexcept>

#include "support/mysql_server.hpp"
#include "support/plain_client.hpp"
#include "waybill/url.hpp"

namespace waybill::test {
namespace {

/// A number as it is, anything else in quotes.
std::string as_sql(const std::string& value) {
  const bool is_number = !value.empty() && value.find_first_not_of("0123456789") == std::string::npos;
  return is_number ? value : "'" + value + "'";
}

/// FOLDER/KIND-N, for the lowest N that no other process has: a server's directory, which outlives the process, and a
/// mark that says whether the last one that had it came to its end.
class LastingPlace {
 public:
  LastingPlace(const std::filesystem::path& folder, const std::string& kind) {
    for (int number = 1; !take(folder / (kind + "-" + std::to_string(number))); ++number) {
    }
  }
  ~LastingPlace() {
    std::error_code ignored;
    std::filesystem::remove(mark(), ignored);
    ::close(fd_);
  }
  LastingPlace(const LastingPlace&) = delete;
  LastingPlace& operator=(const LastingPlace&) = delete;

  [[nodiscard]] std::filesystem::path server() const { return path_ / "server"; }
  /// Nobody knows what the last process has left behind.
  [[nodiscard]] bool was_interrupted() const { return was_interrupted_; }

 private:
  [[nodiscard]] std::filesystem::path mark() const { return path_ / "in use"; }
  bool take(const std::filesystem::path& path) {
    std::filesystem::create_directories(path);
    fd_ = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd_ < 0) throw std::runtime_error("cannot open " + path.string());
    if (::flock(fd_, LOCK_EX | LOCK_NB) != 0) {
      ::close(fd_);
      return false;
    }
    path_ = path;
    was_interrupted_ = std::filesystem::exists(mark());
    return std::ofstream{mark()}.good();
  }

  int fd_{-1};
  std::filesystem::path path_;
  bool was_interrupted_{false};
};

/// The one that other programs have had, or will have, where there is a folder for it.
std::unique_ptr<PrivateServer> next_server(const std::string& kind) {
  const char* folder = std::getenv("WAYBILL_TEST_SERVERS");
  if (folder == nullptr) return std::make_unique<PrivateServer>(kind);
  static std::map<std::string, LastingPlace> places;
  const LastingPlace& place = places.try_emplace(kind, folder, kind).first->second;
  auto server = std::make_unique<PrivateServer>(kind, place.server());
  if (place.was_interrupted()) server->kill();  // it may have the settings of a test
  return server;
}

}  // namespace

PrivateServer::PrivateServer(std::string kind, std::vector<std::string> server_options)
    : kind_(std::move(kind)),
      server_options_(std::move(server_options)),
      own_(std::in_place, "wb", "/tmp"),
      directory_(own_->path()) {  // a socket's path is short
  start();
}

PrivateServer::PrivateServer(std::string kind, std::filesystem::path directory)
    : kind_(std::move(kind)), directory_(std::move(directory)) {
  start();
}

PrivateServer::~PrivateServer() {
  if (!own_) return;
  try {
    (void)script({"kill", directory().string()});
  } catch (const std::exception&) {
    // It may be down already.
  }
}

ProcessResult PrivateServer::script(std::vector<std::string> words, const std::string& input) {
  ProcessOptions options;
  options.program = WAYBILL_MYSQL_SERVER_SCRIPT;
  options.arguments = std::move(words);
  return run_process(options, input, scratch_.path());
}

void PrivateServer::must(std::vector<std::string> words) {
  const ProcessResult result = script(std::move(words));
  if (result.exit_code != 0) throw std::runtime_error("tools/mysql-server: " + result.err);
}

void PrivateServer::start() {
  // It is killed here, but the machine is not: what asks for a sync need not wait for the disk.
  std::vector<std::string> words{"start", kind_, directory().string(), "--", "--innodb-flush-method=nosync"};
  // Quick to start, and to make tables on.
  words.insert(words.end(), {"--innodb-file-per-table=0", "--innodb-doublewrite=0", "--performance-schema=OFF",
                             kind_ == "mariadb" ? "--innodb-log-file-size=32M" : "--innodb-redo-log-capacity=64M"});
  words.insert(words.end(), server_options_.begin(), server_options_.end());
  const ProcessResult result = script(std::move(words));
  if (result.exit_code != 0) throw std::runtime_error("tools/mysql-server start: " + result.err);
  administrator_ = mysql_options(Url::parse(result.out.substr(0, result.out.find('\n'))), {});
  administrator_.database.clear();
}

void PrivateServer::stop() { must({"stop", directory().string()}); }

void PrivateServer::kill() { must({"kill", directory().string()}); }

ProcessResult PrivateServer::client(const std::string& text) {
  return script({"client", kind_, directory().string()}, text);
}

MysqlOptions PrivateServer::new_database(bool with_tables) {
  MysqlOptions options = administrator_;
  options.database = "faults_" + std::to_string(::getpid()) + "_" + std::to_string(++databases_);
  value_of(administrator_, "CREATE DATABASE " + options.database + " CHARACTER SET utf8mb4");
  if (!with_tables) return options;
  MysqlOptions creating = options;
  creating.mode = OpenMode::create;
  creating.full_indexes = false;
  (void)open_mysql(creating);
  return options;
}

std::vector<std::string> private_kinds() {
  std::set<std::string> kinds;
  for (const MysqlServer& server : mysql_servers()) kinds.insert(server.name == "mariadb" ? "mariadb" : "mysql9");
  return {kinds.begin(), kinds.end()};
}

PrivateServer& private_server(const std::string& kind) {
  static std::map<std::string, std::unique_ptr<PrivateServer>> servers;
  std::unique_ptr<PrivateServer>& server = servers[kind];
  if (server == nullptr) server = next_server(kind);
  server->start();  // a test that failed may have left it down
  return *server;
}

GlobalSetting::GlobalSetting(const PrivateServer& server, std::string name, const std::string& value)
    : administrator_(server.administrator()),
      name_(std::move(name)),
      before_(value_of(administrator_, "SELECT @@GLOBAL." + name_)) {
  value_of(administrator_, "SET GLOBAL " + name_ + " = " + as_sql(value));
}

GlobalSetting::~GlobalSetting() {
  try {
    value_of(administrator_, "SET GLOBAL " + name_ + " = " + as_sql(before_));
  } catch (const std::exception&) {
    // The server is down, and begins with its own settings.
  }
}

}  // namespace waybill::test
