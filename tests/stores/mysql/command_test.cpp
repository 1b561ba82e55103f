// The command on a server: where the password comes from, and that nobody sees it again.

#include <csignal>

#include "mysql/mysql_fixture.hpp"
#include "support/temp_dir.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;
using Words = std::vector<std::string>;

class Commands : protected OnPrivateServers {
 protected:
  Commands() : user(user_with("SELECT, INSERT, UPDATE, DELETE")) {}

  /// `waybill WORDS… --store URL` with WAYBILL_MYSQL_PASSWORD as given.
  [[nodiscard]] ProcessResult run(Words words, const std::string& url, const std::string& variable = {},
                                  const std::string& input = {}) const {
    ProcessOptions process;
    process.program = "env";  // sets the variable for this one process
    process.arguments = {"WAYBILL_MYSQL_PASSWORD=" + variable, WAYBILL_COMMAND};
    process.arguments.insert(process.arguments.end(), words.begin(), words.end());
    process.arguments.insert(process.arguments.end(), {"--store", url});
    return run_process(process, input, folder.path());
  }
  [[nodiscard]] std::string url_without_password(const std::string& query = {}) const {
    const std::string url = url_of(user, query);
    return url.substr(0, url.find(':', url.find("//"))) + url.substr(url.find('@'));
  }

  const MysqlOptions user;
  const TempDir folder;
};

TEST_CASE_METHOD(Commands, "the command takes the password from a file, or from the environment", "[command]") {
  const std::string file = (folder.path() / "password").string();
  write_file(file, user.password + "\nsomething else\n");
  const std::string by_file = url_without_password("password_file=" + file);
  CHECK(run({"stats"}, by_file).exit_code == 0);
  CHECK(run({"stats"}, by_file, "wrong").exit_code == 0);  // the file counts
  CHECK(run({"stats"}, url_without_password(), user.password).exit_code == 0);
  CHECK(run({"stats"}, url_of(user), "wrong").exit_code == 0);
  for (const char* variable : {"", "wrong"}) {
    const ProcessResult refused = run({"stats"}, url_without_password(), variable);
    CHECK(refused.exit_code == 1);
    CHECK_THAT(refused.err, Contains("check user and password"));
  }
  CHECK(run({"stats"}, url_without_password("password_file=/nowhere/password"), user.password).exit_code == 2);
  CHECK(run({"stats"}, url_of(user, "password_file=" + file)).exit_code == 2);  // which of them?
}

TEST_CASE_METHOD(Commands, "no command says the password of its URL, whether it works or fails", "[command]") {
  const std::string event =
      R"({"event_no":"E1","aggregate_type":"A","aggregate_id":"1","event_type":"T","event_payload":{}})";
  const auto check = [&](const Words& words, const std::string& url, int status) {
    const ProcessResult result = run(words, url, "", event);
    INFO(words.front() << " " << url << "\n" << result.out << result.err);
    CHECK(result.exit_code == status);
    CHECK(result.out.size() + result.err.size() > 0);
    for (const char* part : {"s3cret", "of it", "of%20it"}) CHECK_THAT(result.out + result.err, !Contains(part));
  };
  MysqlOptions fresh = user;
  fresh.database = server.new_database(false).database;
  value("GRANT ALL ON " + fresh.database + ".* TO " + user.user + "@'%'");
  MysqlOptions nobody = user;
  nobody.user = "nobody";
  const std::string url = url_of(fresh);
  const Words relay{"relay", "--to", "stdout:", "--drain"};
  for (const Words& words : {Words{"stats"}, {"doctor"}, relay}) {
    const bool is_doctor = words.front() == "doctor";  // 3: it can't say
    check(words, url, is_doctor ? 3 : 1);              // no tables yet
    check(words, url_of(nobody), is_doctor ? 3 : 1);
    check(words, url_of(fresh, "password_file=another"), is_doctor ? 3 : 2);
  }
  for (const char* verb : {"init", "put", "stats", "list", "check", "doctor"}) {
    const int status = std::string_view(verb) == "check" ? 1 : 0;  // It warns of an event without a relay.
    check({verb}, url, status);
    check({verb, "--json"}, url, status);
  }
  check(relay, url, 0);
}

TEST_CASE_METHOD(Commands, "a relay that is stopped while its server is away ends as it was told", "[command]") {
  append(*open(), make_event("E1"));
  ProcessOptions process;
  process.program = WAYBILL_COMMAND;
  process.arguments = {"relay", "--to", "stdout:", "--json", "--store", url_of(user)};
  process.output = folder.path() / "out";
  process.errors = folder.path() / "log";
  Process relay(process);
  REQUIRE(eventually([&] { return open()->stats({}).of(Status::succeeded) == 1; }));
  server.kill();
  relay.signal(SIGTERM);
  CHECK(relay.wait().exit_code == 0);
  CHECK_THAT(read_file(process.errors), Contains(R"("delivered":1,)") && Contains(R"("left":null,)"));
  server.start();
}

}  // namespace
}  // namespace waybill::test
