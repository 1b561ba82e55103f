// /readyz of a relay and of a server whose database goes away and comes back.

#include <regex>

#include "mysql/mysql_fixture.hpp"
#include "support/http_client.hpp"
#include "support/temp_dir.hpp"

namespace waybill::test {
namespace {

class Watched : protected OnPrivateServers {
 protected:
  Watched() : user(user_with("SELECT, INSERT, UPDATE, DELETE")) {}

  /// Runs `waybill VERB --listen 0 …` and returns the port that it says.
  std::uint16_t start(const std::string& verb, const std::vector<std::string>& words) {
    ProcessOptions process;
    process.program = WAYBILL_COMMAND;
    process.arguments = {verb, "--listen", "0", "--store", url_of(user)};
    process.arguments.insert(process.arguments.end(), words.begin(), words.end());
    process.errors = folder.path() / verb;
    running.push_back(std::make_unique<Process>(process));
    std::smatch port;
    const auto told = [&] {
      said = read_file(process.errors);
      return std::regex_search(said, port, std::regex("(?:on port |//[^ ]*:)([0-9]+)\n"));
    };
    REQUIRE(eventually(told));
    return static_cast<std::uint16_t>(std::stoul(port[1]));
  }
  [[nodiscard]] static bool becomes(std::uint16_t port, const std::string& status) {
    return eventually([&] {
      const HttpClient client(port);
      REQUIRE(client.send(get_request("/readyz")));
      return client.receive().starts_with("HTTP/1.1 " + status);
    });
  }

  const MysqlOptions user;
  const TempDir folder;
  std::string said;
  std::vector<std::unique_ptr<Process>> running;
};

TEST_CASE_METHOD(Watched, "a relay and a server are not ready while the database is killed", "[watch]") {
  const std::vector<std::uint16_t> ports{start("relay", {"--to", "stdout:"}), start("serve", {})};
  for (const std::uint16_t port : ports) CHECK(becomes(port, "200"));
  server.kill();
  for (const std::uint16_t port : ports) CHECK(becomes(port, "503"));
  server.start();
  for (const std::uint16_t port : ports) CHECK(becomes(port, "200"));
  for (const auto& process : running) CHECK_FALSE(process->poll());
}

}  // namespace
}  // namespace waybill::test
