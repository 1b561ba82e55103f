#pragma once
// Buffers bodies while a client takes its time to send or read them.

#include <atomic>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace waybill::server {

/// The limits and current totals of all spools of one server, in bytes. Thread-safe.
struct SpoolBudget {
  const std::size_t max_memory_bytes;
  const std::size_t max_total_bytes;
  std::atomic<std::size_t> used_memory_bytes{0};
  std::atomic<std::size_t> used_total_bytes{0};
};

/// Holds one body in memory while the limit allows, and then in an unlinked file under $TMPDIR or /tmp, so that nobody
/// waits for memory that slow clients hold. If no file can be made, it stays in memory. Thread-compatible.
class Spool {
 public:
  static constexpr std::size_t kAlwaysInMemoryBytes = 16 << 10;  ///< A body up to this size always stays in memory.

  explicit Spool(SpoolBudget& space) : budget_(space) {}
  ~Spool() { clear(); }
  Spool(const Spool&) = delete;
  Spool& operator=(const Spool&) = delete;

  /// Returns false, and empties the spool, if the limit is reached or the disk is full.
  [[nodiscard]] bool append(std::string_view bytes);
  /// Fills `into` from `offset` on; the spool must have those bytes. Returns false if the file can't be read.
  [[nodiscard]] bool read(std::size_t offset, std::span<char> into) const;
  /// Returns the whole body and empties the spool. Throws std::system_error if the file can't be read.
  [[nodiscard]] std::string take();
  void clear();
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] bool is_in_memory() const noexcept { return fd_ < 0; }

 private:
  [[nodiscard]] bool write_to_memory_or_file(std::string_view bytes);
  std::string release_memory_buffer();

  SpoolBudget& budget_;
  std::string memory_;  ///< The buffer is empty once there is a file.
  int fd_{-1};
  std::size_t size_{0};
};

}  // namespace waybill::server
