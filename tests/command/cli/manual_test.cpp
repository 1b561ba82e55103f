// `waybill manual`: made from the same options as --help, and readable to man and to the shell.

#include <sstream>

#include "cli/cli_fixture.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

ProcessResult run_shell(const Cli& cli, const std::string& script) {
  ProcessOptions shell;
  shell.program = "bash";
  shell.arguments = {"-c", script};
  shell.directory = cli.path("");
  return run_process(std::move(shell), {}, cli.path(""));
}

/// The words at the beginnings of lines that are flags: `--store`.
std::vector<std::string> flags_of(const std::string& help) {
  std::vector<std::string> flags;
  std::istringstream lines(help.substr(0, help.find("Examples:")));
  for (std::string line; std::getline(lines, line);)
    if (line.starts_with("  --")) flags.push_back(line.substr(2, line.find_first_of(" =,", 2) - 2));
  return flags;
}

TEST_CASE("the man page has every verb and flag, and man finds nothing wrong with it") {
  const Cli cli;
  write_file(cli.path("waybill.1"), cli.run({"manual"}).out);
  const ProcessResult page = run_shell(cli, "LC_ALL=C.UTF-8 MANWIDTH=120 man --warnings ./waybill.1");
  CHECK(page.exit_code == 0);
  CHECK(page.err.empty());
  for (const std::string verb : {"put", "relay", "serve", "check"}) {
    CHECK_THAT(page.out, Contains("waybill " + verb + "\n"));
    const auto flags = flags_of(cli.run({verb, "--help"}).out);
    CHECK(flags.size() > 6);
    for (const std::string& flag : flags) CHECK_THAT(page.out, Contains("  " + flag));
  }
}

TEST_CASE("the shell completes verbs, flags and their values") {
  const Cli cli;
  write_file(cli.path("completion"), cli.run({"manual", "--completion"}).out);
  const std::vector<std::pair<std::string, std::string>> cases{
      {"waybill rel", "relay"},
      {"waybill relay --ord", "--order"},
      {"waybill relay --order ''", "none aggregate"},
      {"waybill relay --order = ag", "aggregate"},
      {"waybill relay --order =", "none aggregate"},
      {"waybill put --order ''",
       "--format --encoding --backslash --decode-payload --stop-on-error --skip-errors --batch --otlp --store --config "
       "--json "
       "--quiet --log-level --log-format --help"},
      {"waybill put --config ''", ""},
      {"waybill help sto", ""},
      {"waybill help stat", "stats"},
  };
  for (const auto& [words, expected] : cases) {
    INFO(words);
    const ProcessResult result =
        run_shell(cli, "source completion; COMP_WORDS=(" + words +
                           "); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _waybill; echo \"${COMPREPLY[*]}\"");
    CHECK(result.err.empty());
    CHECK(result.out == expected + "\n");
  }
}

}  // namespace
}  // namespace waybill::test
