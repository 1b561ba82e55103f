// Reloads the configuration by executing the same command again in this process (execv). The texts of the old files are
// passed along, so that the new run can roll back to them if it can't start.

#include "daemon/reload.hpp"

#include <spawn.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <map>
#include <sstream>
#include <system_error>
#include <vector>

#include "config/command_line.hpp"
#include "waybill/error.hpp"
#include "waybill/text_file.hpp"

namespace waybill::cli {
namespace {

/// The environment variable with the descriptor of an in-memory file that holds the old texts. They are not in the
/// variable itself, because they hold secrets and may be too long.
constexpr const char* kHandoverVariable = "WAYBILL_RELOAD_FD";
constexpr const char* kOwnProgram = "/proc/self/exe";

using TextsByPath = std::map<std::string, std::string>;

struct ReloadHandover {
  TextsByPath old;  ///< The texts of the last run that worked; empty when there is no way back.
  bool use_old{false};
};

ReloadHandover take_handover() {
  ReloadHandover handover;
  const char* descriptor = std::getenv(kHandoverVariable);
  if (descriptor == nullptr) return handover;
  std::ifstream stream(std::string{"/proc/self/fd/"} + descriptor);
  if (stream >> handover.use_old) ::close(std::atoi(descriptor));
  for (std::string path, text; stream >> std::quoted(path) >> std::quoted(text);) handover.old[path] = text;
  ::unsetenv(kHandoverVariable);
  return handover;
}

void leave_handover(const ReloadHandover& handover) {
  std::ostringstream stream;
  stream << handover.use_old;
  for (const auto& [path, text] : handover.old) stream << std::quoted(path) << std::quoted(text);
  const std::string bytes = stream.str();
  const int file = ::memfd_create("waybill-reload", 0);
  if (file < 0 || ::write(file, bytes.data(), bytes.size()) != static_cast<ssize_t>(bytes.size()))
    throw std::system_error(errno, std::generic_category(), "can't keep the settings for a reload");
  ::setenv(kHandoverVariable, std::to_string(file).c_str(), 1);
}

struct SettingsOfThisRun {
  ReloadHandover given{take_handover()};
  TextsByPath read;
};

SettingsOfThisRun& this_run() {
  static SettingsOfThisRun run;
  return run;
}

/// The program is run by its path, so that it keeps its name and an upgraded one takes over.
std::string this_program() {
  constexpr std::string_view kGone = " (deleted)";
  std::error_code without_proc;
  std::string path = std::filesystem::read_symlink(kOwnProgram, without_proc).string();
  if (path.ends_with(kGone)) path.resize(path.size() - kGone.size());
  return path;
}

std::vector<char*> pointers_to(std::vector<std::string>& arguments) {
  std::vector<char*> pointers;
  for (std::string& one : arguments) pointers.push_back(one.data());
  pointers.push_back(nullptr);
  return pointers;
}

[[noreturn]] void run_again_with(const ReloadHandover& handover) {
  std::vector<std::string> arguments = own_arguments();
  // Not closed at once: the thread of a delivery that does not end may still use them.
  ::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC);
  leave_handover(handover);
  ::execv(this_program().c_str(), pointers_to(arguments).data());
  ::execv(kOwnProgram, pointers_to(arguments).data());
  throw std::system_error(errno, std::generic_category(), "can't run this command again");
}

bool file_differs(const std::string& path, const std::string& text) {
  std::error_code gone;
  if (std::filesystem::is_other(path, gone)) return false;  // A pipe can't be read twice.
  try {
    return read_text_file(path, {}) != text;
  } catch (const ConfigError&) {
    return true;  // The check will say what is wrong with it.
  }
}

bool gets_stop_signal_within(time_t seconds) {
  sigset_t ends;
  sigemptyset(&ends);
  sigaddset(&ends, SIGINT);
  sigaddset(&ends, SIGTERM);
  const timespec wait{seconds, 0};
  return ::sigtimedwait(&ends, nullptr, &wait) > 0;  // They are blocked since the first run.
}

}  // namespace

std::string read_settings(const std::string& path, std::string_view what) {
  auto& [given, read] = this_run();
  return read[path] = given.use_old && given.old.contains(path) ? given.old[path] : read_text_file(path, what);
}

bool has_settings() { return !this_run().read.empty(); }

std::string changed_settings() {
  std::string changed;
  for (const auto& [path, text] : this_run().read)
    if (file_differs(path, text)) changed += (changed.empty() ? "" : ", ") + path;
  return changed;
}

std::optional<pid_t> start_check() {
  std::vector<std::string> arguments = own_arguments();
  arguments.emplace_back("--check");
  pid_t child = 0;
  if (::posix_spawn(&child, this_program().c_str(), nullptr, nullptr, pointers_to(arguments).data(), environ) != 0)
    return std::nullopt;
  return child;
}

void run_again() { run_again_with({this_run().read, false}); }

bool was_reload_rolled_back() { return this_run().given.use_old; }

void discard_rollback_settings() { this_run().given = {}; }

void go_back_if_reload_failed() {
  const ReloadHandover& given = this_run().given;
  if (given.old.empty() || gets_stop_signal_within(given.use_old ? 1 : 0)) return;
  run_again_with({given.old, !given.use_old});
}

}  // namespace waybill::cli
