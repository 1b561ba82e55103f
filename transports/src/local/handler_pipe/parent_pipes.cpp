// Non-blocking reads and writes on the pipes to the parent process, which is the service that runs the handlers.
//
// Any thread may call write(), which never blocks. What the pipe does not take at once stays in `output_buffer_`, and
// is written by the one thread that waits in read_line(). An eventfd wakes that thread for this, and for interrupt().

#include "local/handler_pipe/parent_pipes.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <system_error>

namespace waybill::transports {

ParentPipes::ParentPipes(ServiceLink::Descriptors descriptors)
    : descriptors_(descriptors), wake_eventfd_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)), parent_pid_(::getppid()) {
  const int output = descriptors_.output;
  if (wake_eventfd_ < 0 || ::fcntl(output, F_SETFL, ::fcntl(output, F_GETFL) | O_NONBLOCK) != 0)
    throw TransportError("can't set up the pipes to the service: " + std::generic_category().message(errno));
  // Room for a few calls saves switches between the processes. A socket refuses this, and has that room already.
  ::fcntl(output, F_SETPIPE_SZ, 256 * 1024);
}

ParentPipes::~ParentPipes() {
  for (const int descriptor : {descriptors_.input, descriptors_.output, wake_eventfd_}) ::close(descriptor);
}

std::optional<std::string> ParentPipes::read_line() {
  constexpr std::size_t kLongestLine = 1U << 20U;
  while (!interrupted_) {
    if (const std::size_t end = input_buffer_.find('\n'); end != std::string::npos) {
      std::string line = input_buffer_.substr(0, end);
      input_buffer_.erase(0, end + 1);
      return line;
    }
    if (input_buffer_.size() > kLongestLine) throw TransportError("the service has sent a line of over 1 MiB");
    await_input();
  }
  return std::nullopt;
}

// Waits for input, and meanwhile writes buffered output. The end of the input is not enough to detect the parent's
// death, since a process that it has forked may keep the pipe open. So this also checks whether the parent's pid has
// changed. PR_SET_PDEATHSIG would not do: it fires as soon as the thread that started this process ends.
void ParentPipes::await_input() {
  constexpr int kParentCheckIntervalMs = 500;
  std::array<pollfd, 3> waits{
      {{descriptors_.input, POLLIN, 0}, {wake_eventfd_, POLLIN, 0}, {flush() ? descriptors_.output : -1, POLLOUT, 0}}};
  ::poll(waits.data(), waits.size(), kParentCheckIntervalMs);
  if (eventfd_t count = 0; waits[1].revents != 0) ::eventfd_read(wake_eventfd_, &count);
  if (waits[0].revents == 0) {
    if (::getppid() != parent_pid_) throw TransportError("the service has ended");
    return;
  }
  std::array<char, 4096> buffer{};
  const ssize_t count = ::read(descriptors_.input, buffer.data(), buffer.size());
  if (count > 0)
    input_buffer_.append(buffer.data(), static_cast<std::size_t>(count));
  else if (count == 0 || (errno != EINTR && errno != EAGAIN))
    throw TransportError("the service has ended");
}

void ParentPipes::write(std::string_view bytes) {
  {
    const std::lock_guard lock(mutex_);
    output_buffer_.erase(0, std::exchange(output_bytes_written_, 0));
    output_buffer_ += bytes;
  }
  if (flush()) ::eventfd_write(wake_eventfd_, 1);
}

// Writes what the pipe takes, and returns whether bytes are left. After an error they are dropped: the reading thread
// will notice that the parent has ended, and the calls have their time limits.
bool ParentPipes::flush() {
  const std::lock_guard lock(mutex_);
  while (output_bytes_written_ < output_buffer_.size()) {
    const ssize_t count = ::write(descriptors_.output, &output_buffer_[output_bytes_written_],
                                  output_buffer_.size() - output_bytes_written_);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return true;
    output_bytes_written_ = count < 0 ? output_buffer_.size() : output_bytes_written_ + static_cast<std::size_t>(count);
  }
  return false;
}

void ParentPipes::interrupt() noexcept {
  interrupted_ = true;
  ::eventfd_write(wake_eventfd_, 1);
}

}  // namespace waybill::transports
