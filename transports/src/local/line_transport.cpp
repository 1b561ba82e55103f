// Delivers events as lines to a file descriptor. A write proves little: the bytes may wait in a pipe whose reader then
// crashes, or in the page cache when the power fails. So each line has a "position", the number of bytes written up to
// its end, and its event is delivered once the other side has "taken" so many bytes.

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <csignal>
#include <cstdint>
#include <limits>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include "common/event_line.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/hash.hpp"
#include "waybill/in_order.hpp"
#include "waybill/transports/stdout.hpp"

namespace waybill {
namespace {

/// Keeps the writes of this thread from raising SIGPIPE while it lives. The signal would end a program that embeds a
/// relay, and ignoring it for the whole process is that program's decision.
class SigpipeGuard {
 public:
  SigpipeGuard() {
    ::sigemptyset(&sigpipe_);
    ::sigaddset(&sigpipe_, SIGPIPE);
    ::pthread_sigmask(SIG_BLOCK, &sigpipe_, &former_mask_);
  }
  ~SigpipeGuard() {
    if (::sigismember(&former_mask_, SIGPIPE) == 1) return;  // A pending signal may then be the program's own.
    const timespec at_once{};
    ::sigtimedwait(&sigpipe_, nullptr, &at_once);
    ::pthread_sigmask(SIG_SETMASK, &former_mask_, nullptr);
  }
  SigpipeGuard(const SigpipeGuard&) = delete;
  SigpipeGuard& operator=(const SigpipeGuard&) = delete;

 private:
  sigset_t sigpipe_{};
  sigset_t former_mask_{};
};

}  // namespace

/// A descriptor, and how far its other side has come. Thread-safe.
class detail::LineOutput {
 public:
  using Clock = std::chrono::steady_clock;
  /// Names the line of one delivery of an event, in a way that is the same at each attempt.
  using LineKey = std::tuple<std::int64_t, std::string, Timestamp, std::optional<Timestamp>, LineFormat, std::uint64_t>;

  /// In both results, `error` is an errno. EAGAIN means that the time is up, and ECANCELED that the relay stops.
  struct Written {
    std::int64_t start{0};  ///< The position before the first line.
    std::size_t size{0};    ///< So many bytes are written, or will be before any others.
    int error{0};
  };
  struct Taken {
    std::int64_t position{std::numeric_limits<std::int64_t>::min()};
    int error{0};
  };

  explicit LineOutput(int fd) : fd_(fd) {
    struct stat info {};
    if (::fstat(fd, &info) == 0) type_ = info.st_mode;
  }

  /// Writes whole lines, each with its line feed.
  [[nodiscard]] Written write(std::string_view lines, Clock::time_point deadline) {
    const std::lock_guard lock{writing_};
    const SigpipeGuard guard;
    Written written;
    torn_rest_.erase(0, write_bytes(torn_rest_, deadline, written.error));
    if (written.error != 0) return written;
    written.start = position_;
    written.size = write_bytes(lines, deadline, written.error);
    if (written.size > 0 && lines[written.size - 1] != '\n') {
      const std::string_view rest = lines.substr(written.size);
      torn_rest_ = rest.substr(0, rest.find('\n') + 1);
      written.size += torn_rest_.size();
    }
    return written;
  }

  /// No system call waits for a pipe to be empty, so this looks at it: at once, and then the more seldom the longer it
  /// takes. A quick reader then costs some microseconds, and one that stands still hardly any processor time.
  [[nodiscard]] Taken wait_until_taken(std::int64_t position, Clock::time_point deadline) const {
    if (S_ISREG(type_)) return sync_file();
    const Clock::time_point start = Clock::now();
    Taken taken;
    for (Clock::duration pause{0}; true; pause = (Clock::now() - start) / 8 + std::chrono::microseconds{10}) {
      taken.error = wait_for(0, std::min(deadline, Clock::now() + pause)) ? EPIPE : 0;
      taken.position = std::max(taken.position, position_of_reader());
      if (taken.position >= position) return {taken.position, 0};
      if (taken.error == 0) taken.error = reason_to_give_up(deadline);
      if (taken.error != 0) return taken;
    }
  }

  /// Returns the position that the reader has certainly reached. The unread bytes may include those of another writer,
  /// and a local socket counts its buffers and not their bytes. Node.js gives its children such sockets in place of
  /// pipes.
  [[nodiscard]] std::int64_t position_of_reader() const {
    const std::int64_t written = position_;  // Before the unread bytes are counted, since another worker may write.
    int unread = 0;
    if (S_ISFIFO(type_)) ::ioctl(fd_, FIONREAD, &unread);
    if (S_ISSOCK(type_)) {
      ::ioctl(fd_, TIOCOUTQ, &unread);
      if (wait_for(0, Clock::now())) return Taken{}.position;  // Closing a socket discards what was unread.
    }
    return written - unread;
  }

  /// Notes the position of a line that is in the output though its event is not delivered. Losing a note costs a
  /// repeat.
  void remember(LineKey line, std::int64_t position) {
    constexpr std::size_t kMostLines = 1U << 16;  // An event may never come back, as when it is cancelled.
    const std::lock_guard lock{remembering_};
    if (unconfirmed_.size() >= kMostLines) unconfirmed_.clear();
    unconfirmed_.emplace(std::move(line), position);
  }
  [[nodiscard]] bool remembers_any() const {
    const std::lock_guard lock{remembering_};
    return !unconfirmed_.empty();
  }
  /// Returns a remembered position, and forgets it.
  [[nodiscard]] std::optional<std::int64_t> recall(const LineKey& line) {
    const std::lock_guard lock{remembering_};
    const auto found = unconfirmed_.lower_bound(line);
    if (found == unconfirmed_.end() || found->first != line) return std::nullopt;
    return unconfirmed_.extract(found).mapped();
  }

 private:
  [[nodiscard]] static int reason_to_give_up(Clock::time_point deadline) {
    if (is_delivery_interrupted()) return ECANCELED;
    return Clock::now() >= deadline ? EAGAIN : 0;
  }

  /// Returns whether the descriptor has one of the events, an error or no reader. Waits at most kInterruptLook.
  [[nodiscard]] bool wait_for(short events, Clock::time_point until) const {
    const auto wait = std::clamp<std::chrono::nanoseconds>(until - Clock::now(), {}, kInterruptLook);
    const timespec time{0, static_cast<long>(wait.count())};
    pollfd entry{fd_, events, 0};
    return ::ppoll(&entry, 1, &time, nullptr) > 0;
  }

  /// Writes until all is out, an error, or the deadline. A blocking pipe that is writable takes PIPE_BUF bytes without
  /// blocking, so pipes are fed in such pieces: a reader that stands still costs the budget, not for ever.
  std::size_t write_bytes(std::string_view bytes, Clock::time_point deadline, int& error) {
    const bool may_block = !S_ISREG(type_);
    std::size_t written = 0;
    while (written < bytes.size() && error == 0) {
      if (may_block && !wait_for(POLLOUT, deadline)) {
        error = reason_to_give_up(deadline);
        continue;
      }
      const std::size_t left = bytes.size() - written;
      const ssize_t count =
          ::write(fd_, bytes.data() + written, may_block ? std::min<std::size_t>(left, PIPE_BUF) : left);
      if (count >= 0) {
        written += static_cast<std::size_t>(count);
        position_ += count;
      } else if (errno != EINTR && errno != EAGAIN) {
        error = errno == ECONNRESET ? EPIPE : errno;
      }
    }
    return written;
  }

  /// After an error the kernel may have dropped the bytes, and a later sync would not tell.
  [[nodiscard]] Taken sync_file() const {
    const std::int64_t written = position_;
    if (::fdatasync(fd_) == 0 || errno == EINVAL) return {written, 0};  // EINVAL: this file system can't sync.
    return {.error = errno};
  }

  int fd_;
  mode_t type_{0};
  std::atomic<std::int64_t> position_{0};
  std::mutex writing_;
  std::string torn_rest_;  ///< of the line that was written in part
  mutable std::mutex remembering_;
  std::multimap<LineKey, std::int64_t> unconfirmed_;
};

namespace {

using detail::LineOutput;

/// Lines are collected up to this many bytes, then written with one call: memory stays bounded whatever the batch.
constexpr std::size_t kChunkBytes = 256U << 10;

std::string describe(int error) {
  const std::string output = error_marks::kStandardOutput;
  switch (error) {
    case EPIPE:
      return "the reader of " + output + " is gone";
    case EBADF:
      return output + " is closed";
    case EAGAIN:
      return "the reader of " + output + " is too slow";
    default:
      return output + ": " + std::generic_category().message(error);
  }
}

Outcome outcome_of_error(int error) {
  if (error == ECANCELED) return Outcome::not_attempted("the relay stopped before its line was read");
  return Outcome::unavailable(describe(error));
}

class LineTransport final : public ITransport {
 public:
  LineTransport(std::shared_ptr<LineOutput> output, LineFormat format) : output_(std::move(output)), format_(format) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override;
  [[nodiscard]] std::string finished() const override { return final_error_ == 0 ? "" : describe(final_error_); }

 private:
  /// One call of deliver().
  struct Batch {
    LineOutput::Clock::time_point deadline;
    bool may_have_repeats;
    int error;  ///< why nothing more can be written
    /// The position of each line, or nullopt while it is not in the output.
    std::vector<std::optional<std::int64_t>> positions{};
    std::string chunk{};
    std::vector<std::pair<std::size_t, std::size_t>> chunk_lines{};  ///< index in `positions`, and end in `chunk`
  };

  /// A row's other columns change with each attempt. Its published_time tells a replay from the first delivery.
  [[nodiscard]] LineOutput::LineKey key_of(const Event& event) const {
    return {
        event.id, event.event_no, event.create_time, event.published_time, format_, detail::fnv1a(event.event_payload)};
  }
  /// `delivered` is provisional: the line may not be written yet.
  [[nodiscard]] Outcome add(Batch& batch, const Event& event);
  void flush(Batch& batch);

  std::shared_ptr<LineOutput> output_;
  LineFormat format_;
  int final_error_{0};
};

void LineTransport::flush(Batch& batch) {
  if (batch.error != 0) return;
  const LineOutput::Written written = output_->write(batch.chunk, batch.deadline);
  batch.error = written.error;
  for (const auto& [line, end] : batch.chunk_lines)
    if (end <= written.size) batch.positions[line] = written.start + static_cast<std::int64_t>(end);
  batch.chunk.clear();
  batch.chunk_lines.clear();
}

Outcome LineTransport::add(Batch& batch, const Event& event) {
  if (batch.error != 0) return outcome_of_error(batch.error);
  if (const auto position = batch.may_have_repeats ? output_->recall(key_of(event)) : std::nullopt) {
    batch.positions.push_back(position);
    return Outcome::delivered();
  }
  try {
    batch.chunk += transports::encode_line(event, format_);
  } catch (const InvalidEvent& error) {
    return Outcome::rejected(error.what());
  }
  batch.chunk += '\n';
  batch.chunk_lines.emplace_back(batch.positions.size(), batch.chunk.size());
  batch.positions.emplace_back();
  if (batch.chunk.size() >= kChunkBytes) flush(batch);
  return Outcome::delivered();
}

std::vector<Outcome> LineTransport::deliver(std::span<const Event> events, Duration budget) {
  Batch batch{LineOutput::Clock::now() + budget, output_->remembers_any(), final_error_};
  const std::int64_t position_at_start = output_->position_of_reader();
  std::vector<Outcome> outcomes = deliver_in_order(events, [&](const Event& event) { return add(batch, event); });
  if (batch.positions.empty()) return outcomes;
  flush(batch);
  const std::int64_t last = std::max_element(batch.positions.begin(), batch.positions.end())->value_or(0);
  const LineOutput::Taken taken =
      output_->wait_until_taken(last, batch.error == 0 ? batch.deadline : LineOutput::Clock::now());
  const int error = batch.error != 0 ? batch.error : taken.error;
  if (error == 0) return outcomes;
  if (error == EPIPE || error == EBADF) final_error_ = error;
  const bool may_yet_be_taken = taken.error == 0 || taken.error == EAGAIN || taken.error == ECANCELED;
  auto position = batch.positions.begin();
  for (std::size_t at = 0; at < events.size(); ++at) {
    if (outcomes[at].kind != Outcome::Kind::delivered) continue;
    const std::optional<std::int64_t> end = *position++;
    if (end && *end <= taken.position) continue;
    if (end && may_yet_be_taken) output_->remember(key_of(events[at]), *end);
    outcomes[at] = outcome_of_error(error);
  }
  // A slow reader is no outage. The batch ends all the same, so that what was read is recorded. The lines that are on
  // their way are remembered, so the next batch goes on where this one has stopped.
  if (error == EAGAIN && taken.position > position_at_start)
    for (Outcome& outcome : outcomes)
      if (outcome.kind == Outcome::Kind::unavailable) outcome.kind = Outcome::Kind::not_attempted;
  hold_back_followers(events, outcomes);
  return outcomes;
}

}  // namespace

LineSink::LineSink(int fd) : output_(std::make_shared<LineOutput>(fd)) {}

std::unique_ptr<ITransport> make_line_transport(const std::shared_ptr<LineSink>& sink, LineFormat format) {
  return std::make_unique<LineTransport>(sink->output_, format);
}

// A new output is at position 0, which its reader reaches when nothing is unread.
int wait_until_output_is_taken(int fd, std::optional<Duration> budget) {
  using Clock = LineOutput::Clock;
  return LineOutput(fd).wait_until_taken(0, budget ? Clock::now() + *budget : Clock::time_point::max()).error;
}

}  // namespace waybill
