#pragma once
// The pipes between this relay and the service that started it as a child process (docs/contributing/handlers.md).

#include <sys/types.h>

#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "transports/internal/service_link.hpp"

namespace waybill::transports {

/// Lines from the parent process, and bytes to it. Thread-safe, but only one thread may read.
///
/// Writing never blocks, so that time limits and a stop also hold while the parent stands still. What the pipe does
/// not take at once is written by the thread that waits in read_line().
class ParentPipes {
 public:
  explicit ParentPipes(ServiceLink::Descriptors descriptors);
  ~ParentPipes();
  ParentPipes(const ParentPipes&) = delete;
  ParentPipes& operator=(const ParentPipes&) = delete;

  /// Returns nullopt after interrupt(). Throws TransportError when the parent is gone, or a line has no end.
  [[nodiscard]] std::optional<std::string> read_line();
  void write(std::string_view bytes);
  void interrupt() noexcept;

 private:
  void await_input();
  /// Returns whether bytes are left.
  bool flush();

  const ServiceLink::Descriptors descriptors_;
  const int wake_eventfd_;
  const pid_t parent_pid_;
  std::atomic<bool> interrupted_{false};
  std::string input_buffer_;
  std::mutex mutex_;
  std::string output_buffer_;
  std::size_t output_bytes_written_{0};  ///< How many bytes of `output_buffer_` were written to the pipe.
};

}  // namespace waybill::transports
