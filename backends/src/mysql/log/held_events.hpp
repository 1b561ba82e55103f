#pragma once
// Holds the binlog events of one transaction until it is known that they were committed.

#include <algorithm>
#include <cstdio>
#include <memory>
#include <optional>
#include <utility>

#include "mysql/log/binlog_events.hpp"
#include "waybill/detail/temporary_file.hpp"

namespace waybill::mysql {

/// A queue that is first written and then read. Beyond kMostInMemory, its contents go to a temporary file, so that a
/// transaction of any size can be held. Throws StorageError.
class HeldEvents {
 public:
  static constexpr std::size_t kMostInMemory = std::size_t{512} << 10U;

  [[nodiscard]] std::uint64_t size() const noexcept { return in_file_ + newest_.size(); }

  void add(std::string_view event) {
    if (newest_.size() >= kMostInMemory) {
      if (!file_) file_.reset(detail::open_temporary_stream());
      require(file_ && seek(in_file_) && std::fwrite(newest_.data(), newest_.size(), 1, file_.get()) == 1);
      in_file_ += newest_.size();
      newest_.clear();
    }
    logs::append_little_endian(newest_, event.size(), 4);
    newest_ += event;
  }

  /// Drops what was added since size() had that value.
  void cut_to(std::uint64_t earlier) {
    newest_.resize(static_cast<std::size_t>(std::clamp(earlier, in_file_, size()) - in_file_));
    in_file_ = std::min(in_file_, earlier);
  }

  /// The event is valid until the next call. At the end it returns nullopt, and the object is empty again.
  [[nodiscard]] std::optional<std::string_view> next() {
    if (read_ < size()) return bytes(static_cast<std::size_t>(ByteReader(bytes(4)).little_endian(4)));
    *this = {};
    return std::nullopt;
  }

 private:
  struct Close {
    void operator()(std::FILE* file) const noexcept { (void)std::fclose(file); }
  };

  static void require(bool has_worked) {
    if (!has_worked)
      throw StorageError(ErrorCode::full, "a large transaction with XA or savepoints needs room for a file in " +
                                              detail::temporary_folder());
  }
  [[nodiscard]] bool seek(std::uint64_t offset) {
    return ::fseeko(file_.get(), static_cast<off_t>(offset), SEEK_SET) == 0;
  }

  std::string_view bytes(std::size_t count) {
    const std::uint64_t from = std::exchange(read_, read_ + count);
    if (from >= in_file_) return std::string_view(newest_).substr(static_cast<std::size_t>(from - in_file_), count);
    read_back_.resize(count);
    require((from > 0 || seek(0)) && std::fread(read_back_.data(), count, 1, file_.get()) == 1);
    return read_back_;
  }

  std::unique_ptr<std::FILE, Close> file_;
  std::uint64_t in_file_{0};
  std::uint64_t read_{0};
  std::string newest_;
  std::string read_back_;
};

}  // namespace waybill::mysql
