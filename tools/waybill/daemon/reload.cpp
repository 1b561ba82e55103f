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
#include "core/internal/text_file.hpp"
#include "waybill/error.hpp"

namespace waybill::cli {
namespace {

/// The environment variable with the descriptor of an in-memory file that holds the old texts. They are not in the
/// variable itself, because they hold secrets and may be too long.
constexpr const char* kHandoverVariable = "WAYBILL_RELOAD_FD";
constexpr const char* kOwnProgram = "/proc/self/exe";

using TextsByPath = std::map<std::string, std::string>;

/// What one run passes to the next. It is stored as the flag (0 or 1), followed by each path and its text in quotes.
struct ReloadHandover {
  TextsByPath previous_texts;  ///< The texts of the last run that worked; empty when there is no way back.
  /// The run must use `previous_texts` instead of reading the files.
  bool is_rollback{false};
};

ReloadHandover read_reload_handover() {
  ReloadHandover handover;
  const char* descriptor = std::getenv(kHandoverVariable);
  if (descriptor == nullptr) return handover;
  std::ifstream stream(std::string{"/proc/self/fd/"} + descriptor);
  if (stream >> handover.is_rollback) ::close(std::atoi(descriptor));
  for (std::string path, text; stream >> std::quoted(path) >> std::quoted(text);) handover.previous_texts[path] = text;
  ::unsetenv(kHandoverVariable);
  return handover;
}

void write_reload_handover(const ReloadHandover& handover) {
  std::ostringstream stream;
  stream << handover.is_rollback;
  for (const auto& [path, text] : handover.previous_texts) stream << std::quoted(path) << std::quoted(text);
  const std::string bytes = stream.str();
  const int file = ::memfd_create("waybill-reload", 0);
  if (file < 0 || ::write(file, bytes.data(), bytes.size()) != static_cast<ssize_t>(bytes.size()))
    throw std::system_error(errno, std::generic_category(), "can't keep the settings for a reload");
  ::setenv(kHandoverVariable, std::to_string(file).c_str(), 1);
}

struct SettingsOfThisRun {
  ReloadHandover inherited{read_reload_handover()};
  TextsByPath current_texts;
};

SettingsOfThisRun& settings_of_this_run() {
  static SettingsOfThisRun run;
  return run;
}

/// The program is run by its path, so that it keeps its name and an upgraded one takes over.
std::string own_executable_path() {
  constexpr std::string_view kGone = " (deleted)";
  std::error_code without_proc;
  std::string path = std::filesystem::read_symlink(kOwnProgram, without_proc).string();
  if (path.ends_with(kGone)) path.resize(path.size() - kGone.size());
  return path;
}

std::vector<char*> to_argv(std::vector<std::string>& arguments) {
  std::vector<char*> pointers;
  for (std::string& one : arguments) pointers.push_back(one.data());
  pointers.push_back(nullptr);
  return pointers;
}

[[noreturn]] void reexec_with(const ReloadHandover& handover) {
  std::vector<std::string> arguments = own_arguments();
  // The descriptors are closed by the exec and not before, because the thread of a hanging delivery may still use them.
  ::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC);
  write_reload_handover(handover);
  ::execv(own_executable_path().c_str(), to_argv(arguments).data());
  ::execv(kOwnProgram, to_argv(arguments).data());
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
  auto& [inherited, read] = settings_of_this_run();
  return read[path] = inherited.is_rollback && inherited.previous_texts.contains(path) ? inherited.previous_texts[path]
                                                                                       : read_text_file(path, what);
}

bool has_watched_files() { return !settings_of_this_run().current_texts.empty(); }

std::string changed_settings_files() {
  std::string changed;
  for (const auto& [path, text] : settings_of_this_run().current_texts)
    if (file_differs(path, text)) changed += (changed.empty() ? "" : ", ") + path;
  return changed;
}

std::optional<pid_t> spawn_config_check() {
  std::vector<std::string> arguments = own_arguments();
  arguments.emplace_back("--check");
  pid_t child = 0;
  if (::posix_spawn(&child, own_executable_path().c_str(), nullptr, nullptr, to_argv(arguments).data(), environ) != 0)
    return std::nullopt;
  return child;
}

void reexec_for_reload() { reexec_with({settings_of_this_run().current_texts, false}); }

bool was_reload_rolled_back() { return settings_of_this_run().inherited.is_rollback; }

void discard_rollback_settings() { settings_of_this_run().inherited = {}; }

/// A run that has started properly discards the inherited texts before it ends. If they are still here, this run came
/// from a reload and could not start. The process then executes itself again, with the old texts and the present files
/// in turn, until one of them starts or a stop signal comes. It waits a second after each failed rollback.
void go_back_if_reload_failed() {
  const ReloadHandover& inherited = settings_of_this_run().inherited;
  if (inherited.previous_texts.empty() || gets_stop_signal_within(inherited.is_rollback ? 1 : 0)) return;
  reexec_with({inherited.previous_texts, !inherited.is_rollback});
}

}  // namespace waybill::cli
