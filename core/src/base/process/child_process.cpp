// Runs another program with a time limit, writes its input and keeps the end of its output.
//
// This code also runs inside other people's programs, so it installs no signal handler and allows for a host that reaps
// children itself. Each program gets a process group of its own, so that a timeout or a stop also ends the processes
// that it has started.

#include "core/internal/child_process.hpp"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <mutex>
#include <set>
#include <sstream>
#include <string_view>
#include <utility>

#include "core/internal/text.hpp"
#include "waybill/detail/silence_timer.hpp"
#include "waybill/transport.hpp"

namespace waybill::detail {
namespace {

constexpr std::chrono::milliseconds kSigtermGracePeriod{500};  ///< The time between SIGTERM and SIGKILL.
constexpr const char* kShell = "/bin/sh";
constexpr int kStatusFd = 3;
/// Runs the program and writes its exit status to kStatusFd, which the program itself does not inherit. The trap lets
/// the shell outlive a SIGTERM to its group for as long as the program does.
constexpr const char* kStatusReportingScript = R"(trap : TERM; "$@" 3>&-; echo $? >&3)";

/// Returns whether the host ignores SIGCHLD, or has a handler that may reap any child. A child's status is then lost.
bool host_may_reap_children() {
  struct sigaction action {};
  ::sigaction(SIGCHLD, nullptr, &action);
  return action.sa_handler != SIG_DFL || (action.sa_flags & SA_NOCLDWAIT) != 0;
}

/// Returns the file that run_program() would start, or "" if there is none that it may run.
std::string find_program(const std::string& name) {
  const auto may_run = [](const std::filesystem::path& file) {
    std::error_code gone;
    return ::access(file.c_str(), X_OK) == 0 && std::filesystem::is_regular_file(file, gone);
  };
  if (name.find('/') != std::string::npos) return may_run(name) ? name : "";
  const char* path = std::getenv("PATH");
  std::istringstream folders(path == nullptr ? "/bin:/usr/bin" : path);
  for (std::string folder; std::getline(folders, folder, ':');)
    if (const auto file = std::filesystem::path{folder.empty() ? "." : folder} / name; may_run(file)) return file;
  return {};
}

/// Owns a file descriptor.
class Fd {
 public:
  Fd() = default;
  explicit Fd(int fd) : fd_(fd) {}
  ~Fd() { close(); }
  Fd(Fd&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Fd& operator=(Fd&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  [[nodiscard]] int get() const noexcept { return fd_; }
  [[nodiscard]] bool is_open() const noexcept { return fd_ >= 0; }
  void close() noexcept {
    if (fd_ >= 0) ::close(std::exchange(fd_, -1));
  }

 private:
  int fd_{-1};
};

struct Pipe {
  Fd read;
  Fd write;
};

bool open_pipe(Pipe& pipe) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return false;
  pipe.read = Fd(ends[0]);
  pipe.write = Fd(ends[1]);
  return true;
}

/// The arguments of posix_spawn(): a new process group, default signal handling, and redirections.
class SpawnAttributes {
 public:
  SpawnAttributes() {
    posix_spawnattr_init(&attributes_);
    posix_spawn_file_actions_init(&actions_);
    sigset_t none;
    sigset_t all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_setflags(&attributes_, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawnattr_setpgroup(&attributes_, 0);  // its own, so that its children can be killed with it
    posix_spawnattr_setsigmask(&attributes_, &none);
    posix_spawnattr_setsigdefault(&attributes_, &all);
  }
  ~SpawnAttributes() {
    posix_spawn_file_actions_destroy(&actions_);
    posix_spawnattr_destroy(&attributes_);
  }
  SpawnAttributes(const SpawnAttributes&) = delete;
  SpawnAttributes& operator=(const SpawnAttributes&) = delete;

  void redirect(int fd, int as) { posix_spawn_file_actions_adddup2(&actions_, fd, as); }
  void redirect_to_null(int fd) { posix_spawn_file_actions_addopen(&actions_, fd, "/dev/null", O_WRONLY, 0); }
  /// Call it last. Not every library that the process uses marks its connections as close-on-exec.
  void close_from(int fd) { posix_spawn_file_actions_addclosefrom_np(&actions_, fd); }
  [[nodiscard]] const posix_spawnattr_t* attributes() const { return &attributes_; }
  [[nodiscard]] const posix_spawn_file_actions_t* actions() const { return &actions_; }

 private:
  posix_spawnattr_t attributes_{};
  posix_spawn_file_actions_t actions_{};
};

std::vector<char*> c_string_pointers(std::vector<std::string>& texts) {
  std::vector<char*> list;
  for (std::string& text : texts) list.push_back(text.data());
  list.push_back(nullptr);
  return list;
}

/// A started program and the ends of its pipes that are ours.
class SpawnedProgram {
 public:
  explicit SpawnedProgram(KeptOutput kept) : output_to_keep_(kept) {}

  /// Starts the program. Returns 0, or the error number.
  int start(std::vector<std::string> command, std::vector<std::string> environment) {
    Pipe input;
    Pipe output;
    if (!open_pipe(input) || !open_pipe(output)) return errno;
    SpawnAttributes attributes;
    attributes.redirect(input.read.get(), STDIN_FILENO);
    attributes.redirect(output.write.get(), STDOUT_FILENO);
    output_to_keep_.errors ? attributes.redirect(output.write.get(), STDERR_FILENO)
                           : attributes.redirect_to_null(STDERR_FILENO);
    // If the host may reap children, waitpid() can miss the exit status. The host's signal handling is not ours to
    // change, so a shell in between waits for the program and writes the status to a pipe.
    Pipe status;
    if (const std::string file = host_may_reap_children() && is_program(kShell) ? find_program(command[0]) : "";
        !file.empty()) {
      if (!open_pipe(status)) return errno;
      attributes.redirect(status.write.get(), kStatusFd);
      command[0] = file;
      command.insert(command.begin(), {kShell, "-c", kStatusReportingScript, kShell});
    }
    attributes.close_from(status.write.get() >= 0 ? kStatusFd + 1 : STDERR_FILENO + 1);
    const std::vector<char*> argv = c_string_pointers(command);
    const std::vector<char*> envp = c_string_pointers(environment);
    const int error =
        posix_spawnp(&pid_, argv[0], attributes.actions(), attributes.attributes(), argv.data(), envp.data());
    if (error != 0) return error;
    // This uses syscall(), because glibc 2.36 declares pidfd_open() for C only.
    pidfd_ = Fd(static_cast<int>(::syscall(SYS_pidfd_open, pid_, 0)));
    exit_status_pipe_ = std::move(status.read);
    input_ = std::move(input.write);
    unread_input_ = std::move(input.read);
    output_ = std::move(output.read);
    ::fcntl(input_.get(), F_SETFL, O_NONBLOCK);
    ::fcntl(output_.get(), F_SETFL, O_NONBLOCK);
    return 0;
  }

  /// Writes the input and reads the output until the program ends. Returns false if `limit` passes in which it has read
  /// nothing. When the delivery is interrupted, it sends SIGTERM and waits only for kSigtermGracePeriod from then.
  bool communicate(std::string_view input, Duration limit, std::string& output) {
    const std::size_t size = input.size();
    for (SilenceTimer timer(limit);;) {
      if (is_delivery_interrupted() && !std::exchange(interrupted_, true)) {
        ::kill(-pid_, SIGTERM);
        timer = SilenceTimer(kSigtermGracePeriod);
      }
      if (!interrupted_ && timer.is_look_due()) {
        int unread = 0;
        ::ioctl(unread_input_.get(), FIONREAD, &unread);
        const std::size_t waiting = input.size() + static_cast<std::size_t>(unread);
        timer.look({size - waiting, waiting});
      }
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(timer.deadline() - steady_time()).count();
      if (left <= 0) return false;
      if (input.empty()) input_.close();
      std::array<pollfd, 3> entries{
          {{pidfd_.get(), POLLIN, 0}, {output_.get(), POLLIN, 0}, {input_.get(), POLLOUT, 0}}};
      ::poll(entries.data(), entries.size(), static_cast<int>(std::min<long long>(left, kInterruptLook.count())));
      if (entries[2].revents != 0) write_input(input);
      if (entries[1].revents != 0) read_output(output);
      // A pidfd becomes readable when the process exits. Where there is none, the end of the output stands in for that.
      const bool ended = pidfd_.is_open() ? entries[0].revents != 0 : !output_.is_open();
      if (!ended) continue;
      read_output(output);
      return true;
    }
  }

  [[nodiscard]] pid_t pid() const noexcept { return pid_; }
  void kill() const { ::kill(-pid_, SIGKILL); }

  [[nodiscard]] bool is_interrupted() const noexcept { return interrupted_; }

  /// Sets the exit status or the signal, or neither if somebody else has reaped the program.
  void wait(RunResult& result) const {
    int status = 0;
    pid_t reaped = 0;
    while ((reaped = ::waitpid(pid_, &status, 0)) < 0 && errno == EINTR) {
    }
    if (reaped > 0 && WIFSIGNALED(status))
      result.signal = WTERMSIG(status);
    else if (exit_status_pipe_.is_open())
      read_reported_status(result);
    else if (reaped > 0)
      result.exit_status = WEXITSTATUS(status);
  }

 private:
  void read_reported_status(RunResult& result) const {
    constexpr int kBySignal = 128;  // A shell adds the signal to this.
    std::array<char, 8> text{};
    ::fcntl(exit_status_pipe_.get(), F_SETFL, O_NONBLOCK);
    if (::read(exit_status_pipe_.get(), text.data(), text.size() - 1) <= 0) return;
    const int status = detail::parse_number<int>(detail::trim(text.data())).value_or(-1);
    if (status > kBySignal && status < kBySignal + NSIG)
      result.signal = status - kBySignal;
    else
      result.exit_status = status;
  }

  void write_input(std::string_view& input) {
    const ssize_t count = ::write(input_.get(), input.data(), input.size());
    if (count > 0) input.remove_prefix(static_cast<std::size_t>(count));
  }

  void read_output(std::string& output) {
    std::array<char, 4096> buffer{};
    for (;;) {
      const ssize_t count = ::read(output_.get(), buffer.data(), buffer.size());
      if (count < 0 && errno == EINTR) continue;
      if (count == 0) output_.close();  // poll leaves it out from now on
      if (count <= 0) return;
      output.append(buffer.data(), static_cast<std::size_t>(count));
      if (output.size() > 2 * output_to_keep_.bytes) output.erase(0, output.size() - output_to_keep_.bytes);
    }
  }

  KeptOutput output_to_keep_;
  pid_t pid_{0};
  Fd pidfd_;
  Fd input_;
  /// The program's end of that pipe. It shows how much is unread also after ours is closed. And while it is open, a
  /// write to a program that has closed its input raises no SIGPIPE, which would end this process.
  Fd unread_input_;
  Fd output_;
  Fd exit_status_pipe_;  ///< The pipe is open if a shell reports the status.
  bool interrupted_{false};
};

/// Tracks all programs that this process is running, so that end_running_programs() can end them. Thread-safe.
class RunningPrograms {
 public:
  /// Returns the only instance, which is never destroyed.
  static RunningPrograms& instance() {
    static RunningPrograms& runs = *new RunningPrograms;
    return runs;
  }

  /// Call it before starting a program. If it returns false, the program must not start. Otherwise unregister_program()
  /// must follow.
  bool try_reserve_start() {
    const std::lock_guard lock(mutex_);
    if (!is_shutting_down_) ++program_count_;
    return !is_shutting_down_;
  }
  void add(pid_t group) {
    const std::lock_guard lock(mutex_);
    process_groups_.insert(group);
    if (is_shutting_down_) ::kill(-group, SIGKILL);
  }
  /// Call it before the program is reaped, since its process id may be reused afterwards. Pass 0 if it did not start.
  /// Returns whether terminate_all() has been called.
  bool unregister_program(pid_t group) {
    const std::lock_guard lock(mutex_);
    if (process_groups_.erase(group) != 0 && is_shutting_down_)
      ::kill(-group, SIGKILL);  // its children may have outlasted it
    --program_count_;
    program_ended_signal_.notify_all();
    return is_shutting_down_;
  }

  /// Ends all programs with SIGTERM and then SIGKILL, and lets no further one start. Returns whether any was running.
  bool terminate_all() {
    std::unique_lock lock(mutex_);
    const bool any = program_count_ != 0;
    is_shutting_down_ = true;
    for (const int signal : {SIGTERM, SIGKILL}) {
      for (const pid_t group : process_groups_) ::kill(-group, signal);
      program_ended_signal_.wait_for(lock, kSigtermGracePeriod, [this] { return program_count_ == 0; });
    }
    return any;
  }

 private:
  std::mutex mutex_;
  std::condition_variable program_ended_signal_;
  std::set<pid_t> process_groups_;
  std::size_t program_count_{0};  ///< It includes programs that are being started, and have no group yet.
  bool is_shutting_down_{false};
};

}  // namespace

std::vector<std::string> words_of(const std::string& text) {
  std::istringstream stream(text);
  return {std::istream_iterator<std::string>(stream), std::istream_iterator<std::string>()};
}

bool is_program(const std::string& name) { return !find_program(name).empty(); }

RunResult run_program(const std::vector<std::string>& command, std::vector<std::string> environment,
                      const std::string& input, Duration limit, KeptOutput kept) {
  RunResult result;
  RunningPrograms& runs = RunningPrograms::instance();
  result.ended = !runs.try_reserve_start();
  if (result.ended) return result;
  SpawnedProgram child{kept};
  result.start_error = child.start(command, std::move(environment));
  if (result.start_error != 0) {
    runs.unregister_program(0);
    return result;
  }
  runs.add(child.pid());
  result.timed_out = !child.communicate(input, limit, result.output_end);
  if (result.timed_out || child.is_interrupted()) child.kill();
  result.ended = runs.unregister_program(child.pid()) || child.is_interrupted();
  child.wait(result);
  if (result.output_end.size() > kept.bytes) result.output_end.erase(0, result.output_end.size() - kept.bytes);
  return result;
}

bool end_running_programs() { return RunningPrograms::instance().terminate_all(); }

}  // namespace waybill::detail
