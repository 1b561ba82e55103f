// Checks for `--check` whether the addresses to listen on are free, without taking them. An address that a running
// waybill with the same verb holds is accepted too, since the new process will replace that one.

#include "daemon/listen_check.hpp"

#include <fcntl.h>
#include <netdb.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <sstream>
#include <system_error>

#include "waybill/error.hpp"

namespace waybill::cli {
namespace {

namespace fs = std::filesystem;

/// A socket or a lock file that somebody has open.
struct OpenSocketOrLock {
  std::string fd_link_target;  ///< The target of its link in /proc/PID/fd.
  uid_t owner_uid;
};

[[noreturn]] void throw_cannot_listen(const std::string& place, const std::string& why) {
  throw ConfigError("can't listen on " + place + ": " + why);
}

[[noreturn]] void throw_cannot_listen(const std::string& place, int error) {
  throw_cannot_listen(place, std::generic_category().message(error));
}

[[noreturn]] void throw_bound_twice(const std::string& place) {
  throw_cannot_listen(place,
                      "it would be bound twice; each route needs an address of its own, and a ZeroMQ route one worker");
}

/// Errors are ignored, because processes come and go while they are read.
std::vector<fs::path> entries_in(const fs::path& folder) {
  std::vector<fs::path> entries;
  std::error_code error;
  for (fs::directory_iterator at{folder, error}; at != fs::directory_iterator{}; at.increment(error))
    entries.push_back(at->path());
  return entries;
}

bool runs_verb(const fs::path& process, const std::string& verb) {
  std::ifstream words(process / "cmdline");
  std::string program;
  std::string first;
  std::getline(std::getline(words, program, '\0'), first, '\0');
  const std::string name = fs::path{program}.filename().string();
  return first == verb && (name == "waybill" || name == program_invocation_short_name);
}

/// Returns whether the process, given as its folder in /proc, has the file open. The descriptors of another user's
/// process can't be read, so then it is enough that the file and the process belong to the same user.
bool holds_file(const fs::path& process, const OpenSocketOrLock& file) {
  bool seen = false;
  for (const fs::path& descriptor : entries_in(process / "fd")) {
    std::error_code hidden;
    if (fs::read_symlink(descriptor, hidden).native() == file.fd_link_target) return true;
    seen = seen || !hidden;
  }
  struct stat info {};
  return !seen && ::stat(process.c_str(), &info) == 0 && info.st_uid == file.owner_uid;
}

/// Throws unless one of `files` is held by a waybill process that runs `verb`. If the parent is such a process, this
/// check is part of its reload, and only the parent counts.
void require_held_by_same_verb(const std::string& place, const std::vector<OpenSocketOrLock>& files,
                               const std::string& verb, const LogSink& log) {
  const fs::path parent = "/proc/" + std::to_string(::getppid());
  const bool is_reload = runs_verb(parent, verb);
  for (const fs::path& process : is_reload ? std::vector{parent} : entries_in("/proc")) {
    const auto is_held = [&](const OpenSocketOrLock& file) { return holds_file(process, file); };
    if (!runs_verb(process, verb) || std::none_of(files.begin(), files.end(), is_held)) continue;
    if (!is_reload)
      log(LogLevel::info, place + " is in use by `waybill " + verb + "`, process " + process.filename().string() +
                              ": these settings can replace its own, but not run beside it");
    return;
  }
  throw_cannot_listen(place, EADDRINUSE);
}

std::vector<OpenSocketOrLock> sockets_listening_on(std::uint16_t port) {
  enum Column : std::size_t { kLocal = 1, kState = 3, kUser = 7, kInode = 9 };  // proc(5)
  constexpr std::string_view kListening = "0A";
  std::vector<OpenSocketOrLock> sockets;
  for (const char* table : {"/proc/net/tcp", "/proc/net/tcp6"}) {
    std::ifstream lines(table);
    for (std::string line; std::getline(lines, line);) {
      std::istringstream words(line);
      const std::vector<std::string> row(std::istream_iterator<std::string>{words}, {});
      if (row.size() > kInode && row[kState] == kListening &&
          std::stoi(row[kLocal].substr(row[kLocal].find(':') + 1), nullptr, 16) == port)
        sockets.push_back({"socket:[" + row[kInode] + "]", static_cast<uid_t>(std::stoul(row[kUser]))});
    }
  }
  return sockets;
}

/// Returns 0 or errno. The socket is bound but does not listen, so it is in nobody's way.
int try_to_bind(const addrinfo& address) {
  const int socket = ::socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (socket < 0) return errno;
  const int yes = 1;
  ::setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  const int error = ::bind(socket, address.ai_addr, address.ai_addrlen) == 0 ? 0 : errno;
  ::close(socket);
  return error;
}

/// Returns whether listening on `wide` also occupies `host`. `::` covers all addresses, and 0.0.0.0 all of IPv4.
bool host_covers(const std::string& wide, const std::string& host) {
  return wide == host || wide == "::" || (wide == "0.0.0.0" && host.find(':') == std::string::npos);
}

}  // namespace

void ListenCheck::check_address(const server::ListenAddress& address) {
  const std::string port = std::to_string(address.port);
  const std::string place = address.host + " port " + port;
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* first = nullptr;
  if (const int code = ::getaddrinfo(address.host.c_str(), port.c_str(), &hints, &first); code != 0)
    throw_cannot_listen(place, ::gai_strerror(code));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> found{first, ::freeaddrinfo};
  std::array<char, NI_MAXHOST> number{};
  ::getnameinfo(found->ai_addr, found->ai_addrlen, number.data(), NI_MAXHOST, nullptr, 0, NI_NUMERICHOST);
  const std::string host = number.data();
  for (const server::ListenAddress& other : addresses_)
    if (other.port == address.port && (host_covers(host, other.host) || host_covers(other.host, host)))
      throw_bound_twice(place);
  if (address.port != 0) addresses_.push_back({host, address.port});
  if (const int error = try_to_bind(*found); error == EADDRINUSE)
    require_held_by_same_verb(place, sockets_listening_on(address.port), verb_, log_);
  else if (error != 0)
    throw_cannot_listen(place, error);
}

void ListenCheck::check_zmq_endpoint(const std::string& endpoint) {
  const std::string place = endpoint.substr(endpoint.find("://") + 3);
  if (endpoint.starts_with("ipc:"))
    check_socket_path(place);
  else
    check_address(server::ListenAddress::parse(place));
}

// Checks the path of a ZeroMQ ipc:// socket. Its listener holds a flock() on PATH.lock, so the path is free if that
// file is missing or can be locked.
void ListenCheck::check_socket_path(const std::string& path) {
  if (path.size() >= sizeof(sockaddr_un::sun_path))
    throw_cannot_listen(path, "the path of a socket has at most 107 bytes");
  if (::access((fs::path{path}.parent_path() / ".").c_str(), W_OK) != 0)
    throw_cannot_listen(path, "its folder must be there and writable");
  if (fs::is_directory(path)) throw_cannot_listen(path, EISDIR);
  const std::string lock = fs::weakly_canonical(path + ".lock").string();
  if (!lock_file_paths_.insert(lock).second) throw_bound_twice(path);
  struct stat info {};
  if (::stat(lock.c_str(), &info) != 0) return;
  const int file = ::open(lock.c_str(), O_RDWR | O_CLOEXEC);
  if (file < 0) throw_cannot_listen(path, "its lock file " + lock + " can't be written");
  const bool is_free = ::flock(file, LOCK_SH | LOCK_NB) == 0;
  ::close(file);
  if (!is_free) require_held_by_same_verb(path, {{lock, info.st_uid}}, verb_, log_);
}

}  // namespace waybill::cli
