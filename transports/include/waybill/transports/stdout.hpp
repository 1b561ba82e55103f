#pragma once
// One line of JSON an event, to a file descriptor.

#include <memory>
#include <optional>

#include "waybill/transport.hpp"

namespace waybill {

enum class LineFormat { cloudevents, event, payload };

namespace detail {
class LineOutput;
}

/// The descriptor that several workers write to; whole lines never mix. Thread-safe.
///
/// A write that fails in the middle of a line (full disk, slow reader) leaves a torn line behind. The sink keeps the
/// rest of that line and writes it before anything else, so that every line of the output stays whole JSON. When an
/// event is tried again whose line is torn or still unread, the sink waits for that line and writes no second one.
class LineSink {
 public:
  /// Does not own `fd`.
  explicit LineSink(int fd);

 private:
  friend std::unique_ptr<ITransport> make_line_transport(const std::shared_ptr<LineSink>& sink, LineFormat format);

  std::shared_ptr<detail::LineOutput> output_;
};

/// An event counts as delivered when the other side has its whole line: the reader of a pipe or a local socket has read
/// it, a file has it on its disk, or a device has taken it. When the reader is gone, finished() says so.
[[nodiscard]] std::unique_ptr<ITransport> make_line_transport(const std::shared_ptr<LineSink>& sink, LineFormat format);

/// Waits until the other side has, in that same sense, all that was written to `fd`. Returns 0, or else an errno:
/// EAGAIN if a budget is used up, and EPIPE if the reader is gone.
[[nodiscard]] int wait_until_output_is_taken(int fd, std::optional<Duration> budget = std::nullopt);

}  // namespace waybill
