#pragma once
// Holds the binlog events of one transaction until it is known that they were committed.

#include <algorithm>
#include <cstdio>
#include <memory>
#include <optional>
#include <utility>

#include "core/internal/temporary_file.hpp"
#include "features/log/mysql/binlog_events.hpp"

namespace waybill::mysql {

/// A queue that is first written and then read. Beyond kMaxBytesInMemory, its contents go to a temporary file, so that
/// a transaction of any size can be held. Throws StorageError.
class TransactionEventBuffer {
 public:
  static constexpr std::size_t kMaxBytesInMemory = std::size_t{512} << 10U;

  [[nodiscard]] std::uint64_t size() const noexcept { return spilled_bytes_ + memory_buffer_.size(); }

  void add(std::string_view event) {
    if (memory_buffer_.size() >= kMaxBytesInMemory) {
      if (!file_) file_.reset(detail::open_temporary_stream());
      require_file_io_succeeded(file_ && seek(spilled_bytes_) &&
                                std::fwrite(memory_buffer_.data(), memory_buffer_.size(), 1, file_.get()) == 1);
      spilled_bytes_ += memory_buffer_.size();
      memory_buffer_.clear();
    }
    logs::append_little_endian(memory_buffer_, event.size(), 4);
    memory_buffer_ += event;
  }

  /// Drops what was added since size() had that value.
  void truncate_to(std::uint64_t earlier) {
    memory_buffer_.resize(static_cast<std::size_t>(std::clamp(earlier, spilled_bytes_, size()) - spilled_bytes_));
    spilled_bytes_ = std::min(spilled_bytes_, earlier);
  }

  /// The event is valid until the next call. At the end it returns nullopt, and the object is empty again.
  [[nodiscard]] std::optional<std::string_view> next() {
    if (read_offset_ < size())
      return read_next_bytes(static_cast<std::size_t>(ByteReader(read_next_bytes(4)).little_endian(4)));
    *this = {};
    return std::nullopt;
  }

 private:
  struct FileCloser {
    void operator()(std::FILE* file) const noexcept { (void)std::fclose(file); }
  };

  static void require_file_io_succeeded(bool has_worked) {
    if (!has_worked)
      throw StorageError(ErrorCode::full, "a large transaction with XA or savepoints needs room for a file in " +
                                              detail::temporary_folder());
  }
  [[nodiscard]] bool seek(std::uint64_t offset) {
    return ::fseeko(file_.get(), static_cast<off_t>(offset), SEEK_SET) == 0;
  }

  /// The file has the first spilled_bytes_ of the contents, and memory_buffer_ the rest. Only whole events are spilled,
  /// so no read spans both. The file is read in sequence, so only the first read has to seek.
  std::string_view read_next_bytes(std::size_t count) {
    const std::uint64_t from = std::exchange(read_offset_, read_offset_ + count);
    if (from >= spilled_bytes_)
      return std::string_view(memory_buffer_).substr(static_cast<std::size_t>(from - spilled_bytes_), count);
    file_read_buffer_.resize(count);
    require_file_io_succeeded((from > 0 || seek(0)) &&
                              std::fread(file_read_buffer_.data(), count, 1, file_.get()) == 1);
    return file_read_buffer_;
  }

  std::unique_ptr<std::FILE, FileCloser> file_;
  std::uint64_t spilled_bytes_{0};
  std::uint64_t read_offset_{0};
  std::string memory_buffer_;
  std::string file_read_buffer_;
};

}  // namespace waybill::mysql
