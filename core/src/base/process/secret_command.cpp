// Gets a secret, such as a database password, from the output of a program. No error message includes that output.

#include "core/internal/secret_command.hpp"

#include <map>
#include <memory>
#include <mutex>
#include <system_error>
#include <utility>
#include <vector>

#include "core/internal/child_process.hpp"
#include "waybill/error.hpp"

namespace waybill::detail {
namespace {

constexpr std::size_t kMaxSecretBytes = 65536;

/// One run of a password command, shared by all threads that need the password at that time. So connections that open
/// together start the program only once. The first thread to get the mutex runs it, and the others use its result.
struct SharedPasswordCommandRun {
  std::mutex mutex;
  std::string password;
  std::string failure;
};

std::string require_single_line(std::string output) {
  output.erase(output.find_last_not_of("\r\n") + 1);
  if (output.empty() || output.find('\n') != std::string::npos || output.find('\0') != std::string::npos)
    throw ConfigError("password_command gave no password; it must print one line, and nothing else");
  return output;
}

}  // namespace

void check_secret_command(const std::string& option, const std::string& command) {
  if (const std::vector<std::string> words = words_of(command); words.empty() || !is_program(words.front()))
    throw ConfigError(option + " names no program that may be run; it is not given to a shell");
}

std::string run_secret_command(const std::string& option, const std::string& command, Duration limit) {
  check_secret_command(option, command);
  RunResult run = run_program(words_of(command), environment_with({}, {"*"}, true), "", limit,
                              {.bytes = kMaxSecretBytes + 1, .errors = false});
  if (run.start_error != 0)
    throw ConfigError(option + " does not start: " + std::generic_category().message(run.start_error));
  if (run.ended) throw ConfigError(option + " was ended, because the relay is stopping");
  if (run.timed_out)
    throw ConfigError(option + " did not end within " + format_duration(limit) + "; raise connect_timeout");
  if (run.signal != 0) throw ConfigError(option + " ended with signal " + std::to_string(run.signal));
  if (run.exit_status != 0)
    throw ConfigError(option + " ended with status " + std::to_string(run.exit_status) +
                      "; run it by hand to see its messages");
  if (run.output_end.size() > kMaxSecretBytes) throw ConfigError(option + " printed more than 64 KiB");
  return std::move(run.output_end);
}

std::string password_from_command(const std::string& command, Duration limit) {
  static std::mutex mutex;
  static auto& running = *new std::map<std::pair<std::string, Duration>, std::shared_ptr<SharedPasswordCommandRun>>;
  std::unique_lock list_lock(mutex);
  const auto run = running.try_emplace({command, limit}, std::make_shared<SharedPasswordCommandRun>()).first->second;
  list_lock.unlock();

  const std::lock_guard run_lock(run->mutex);
  if (run->password.empty() && run->failure.empty()) {
    try {
      run->password = require_single_line(run_secret_command("password_command", command, limit));
    } catch (const ConfigError& error) {
      run->failure = error.what();
    }
    list_lock.lock();
    running.erase({command, limit});
  }
  if (run->password.empty()) throw ConfigError(run->failure);
  return run->password;
}

}  // namespace waybill::detail
