#include "reload.hpp"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <stdexcept>
#include <string_view>
#include <vector>

namespace waybill::cli {
namespace {

/// Empty when it can't be read.
std::string text_or_nothing(const std::string& path) {
  std::ifstream stream(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(stream), {}};
}

/// By its name, so that it keeps it; where an upgrade has replaced it, the new one.
std::string this_program() {
  constexpr std::string_view kGone = " (deleted)";
  std::string path = std::filesystem::read_symlink("/proc/self/exe").string();
  if (path.ends_with(kGone)) path.resize(path.size() - kGone.size());
  return path;
}

std::vector<std::string> own_arguments() {
  std::ifstream stream("/proc/self/cmdline", std::ios::binary);
  std::vector<std::string> arguments;
  for (std::string one; std::getline(stream, one, '\0');) arguments.push_back(one);
  return arguments;
}

std::vector<char*> pointers_to(std::vector<std::string>& arguments) {
  std::vector<char*> pointers;
  for (std::string& one : arguments) pointers.push_back(one.data());
  pointers.push_back(nullptr);
  return pointers;
}

/// What is wrong is on standard error.
bool is_sound() {
  std::vector<std::string> arguments = own_arguments();
  arguments.emplace_back("--check");
  pid_t child = 0;
  if (::posix_spawn(&child, this_program().c_str(), nullptr, nullptr, pointers_to(arguments).data(), environ) != 0)
    return false;
  int status = 0;
  while (::waitpid(child, &status, 0) < 0)
    if (errno != EINTR) return false;
  return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

}  // namespace

Reload::Reload(const Session& session, const std::vector<std::string>& more) : log_(session.log()) {
  files_.push_back({session.common.config, {}});
  for (const std::string& path : more) files_.push_back({path, {}});
  std::erase_if(files_, [](const File& file) { return file.path.empty(); });
  for (File& file : files_) file.text = text_or_nothing(file.path);
}

bool Reload::is_wanted() const {
  std::string changed;
  for (const File& file : files_)
    if (text_or_nothing(file.path) != file.text) changed += (changed.empty() ? "" : ", ") + file.path;
  if (changed.empty()) {
    log_(LogLevel::info, files_.empty() ? "SIGHUP: no file to read again" : "SIGHUP: no file has changed");
    return false;
  }
  if (!is_sound()) {
    log_(LogLevel::error, "SIGHUP: all goes on as before, there is something wrong with " + changed);
    return false;
  }
  log_(LogLevel::info, "SIGHUP: what is under way ends, then this holds: " + changed);
  return true;
}

bool Reload::ends_run(int signal) {
  if (signal != SIGHUP) return told_to_end_ = true;
  if (!is_wanted()) return false;
  return wanted_ = true;
}

void Reload::go_on() const {
  if (!wanted_ || told_to_end_) return;
  std::vector<std::string> arguments = own_arguments();
  ::close_range(STDERR_FILENO + 1, ~0U, 0);
  ::execv(this_program().c_str(), pointers_to(arguments).data());
  throw std::runtime_error("can't run this command again");
}

}  // namespace waybill::cli
