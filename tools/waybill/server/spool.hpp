#pragma once
// Buffering of bodies while a client takes its time to send or read them.

#include <atomic>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace waybill::server {

/// What the spools of one server hold together, in bytes. Thread-safe.
struct SpoolSpace {
  const std::size_t most_in_memory;
  const std::size_t most;
  std::atomic<std::size_t> in_memory{0};
  std::atomic<std::size_t> all{0};
};

/// One body: in memory while the space has some left, then in a file without a name under $TMPDIR or /tmp. So nobody
/// waits for memory that slow clients hold. Where no file can be made it stays in memory. Thread-compatible.
class Spool {
 public:
  static constexpr std::size_t kSmall = 16 << 10;  ///< so many bytes always find room, in memory

  explicit Spool(SpoolSpace& space) : space_(space) {}
  ~Spool() { clear(); }
  Spool(const Spool&) = delete;
  Spool& operator=(const Spool&) = delete;

  /// false: the space or the disk is full, and the spool is empty now.
  [[nodiscard]] bool append(std::string_view bytes);
  /// Fills `into` with what begins at `offset`, which must be there. false: the file can't be read.
  [[nodiscard]] bool read(std::size_t offset, std::span<char> into) const;
  /// All of it, which leaves it empty. Throws std::system_error when the file can't be read.
  [[nodiscard]] std::string take();
  void clear();
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] bool is_in_memory() const noexcept { return file_ < 0; }

 private:
  [[nodiscard]] bool keep(std::string_view bytes);
  std::string take_memory();

  SpoolSpace& space_;
  std::string memory_;  ///< empty once there is a file
  int file_{-1};
  std::size_t size_{0};
};

}  // namespace waybill::server
