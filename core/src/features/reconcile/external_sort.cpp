// A merge sort in bounded memory. Entries collect in a buffer, which is sorted and written to a temporary file (a run)
// when it is full. Whenever a level has kRunsPerMergeLevel runs, they are merged into one run of the next level, which
// keeps the number of open files small. Reading merges the runs that are left.

#include "core/internal/external_sort.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <system_error>

#include "core/internal/temporary_file.hpp"

namespace waybill::detail {
namespace {

constexpr std::size_t kSortBufferBytes = std::size_t{1} << 20U;
constexpr std::size_t kRunsPerMergeLevel = 12;

[[noreturn]] void throw_temporary_file_error(int code) {
  throw std::system_error(code, std::generic_category(), "can't sort in a temporary file (TMPDIR names its directory)");
}

std::FILE* open_unnamed_file() {
  if (std::FILE* file = open_temporary_stream()) return file;
  throw_temporary_file_error(errno);
}

}  // namespace

/// A file of sorted entries, which is written and then read once.
class ExternalSort::Run {
 public:
  void write(const Entry& entry) {
    const KeyAndValueSizes sizes{static_cast<std::uint32_t>(entry.first.size()),
                                 static_cast<std::uint32_t>(entry.second.size())};
    write_bytes(sizes.data(), sizeof sizes);
    write_bytes(entry.first.data(), sizes[0]);
    write_bytes(entry.second.data(), sizes[1]);
    ++unread_entries_;
  }

  /// Ends the writing, and reads the first entry, which must exist.
  void rewind() {
    if (std::fflush(file_.get()) != 0 || std::fseek(file_.get(), 0, SEEK_SET) != 0) throw_temporary_file_error(errno);
    advance();
  }

  bool advance() {
    if (unread_entries_ == 0) return false;
    --unread_entries_;
    KeyAndValueSizes sizes{};
    read_bytes(sizes.data(), sizeof sizes);
    head = {std::string(sizes[0], '\0'), std::string(sizes[1], '\0')};
    read_bytes(head.first.data(), sizes[0]);
    read_bytes(head.second.data(), sizes[1]);
    return true;
  }

  Entry head;  ///< The entry that advance() has read last, which is the smallest one not yet taken.

 private:
  using KeyAndValueSizes = std::array<std::uint32_t, 2>;

  void write_bytes(const void* bytes, std::size_t size) {
    if (std::fwrite(bytes, 1, size, file_.get()) != size) throw_temporary_file_error(errno);
  }
  void read_bytes(void* bytes, std::size_t size) {
    if (std::fread(bytes, 1, size, file_.get()) != size) throw_temporary_file_error(EIO);
  }

  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_{open_unnamed_file(), std::fclose};
  std::uint64_t unread_entries_{0};
};

ExternalSort::ExternalSort() = default;
ExternalSort::~ExternalSort() = default;

void ExternalSort::add(std::string key, std::string value) {
  if (buffered_bytes_ >= kSortBufferBytes) spill();
  buffered_bytes_ += sizeof(Entry) + key.size() + value.size();
  buffer_.emplace_back(std::move(key), std::move(value));
}

std::optional<ExternalSort::Entry> ExternalSort::next() {
  // The first call ends the adding. If any run exists, the buffer becomes one too. Otherwise all entries are in the
  // buffer, which is sorted in descending order so that they can be taken from its back.
  if (!runs_being_read_) {
    if (!runs_by_merge_level_.empty()) spill();
    runs_being_read_.emplace();
    for (Runs& level : runs_by_merge_level_)
      std::move(level.begin(), level.end(), std::back_inserter(*runs_being_read_));
    std::sort(buffer_.rbegin(), buffer_.rend());
  }
  if (buffer_.empty()) return take_smallest(*runs_being_read_);
  Entry entry = std::move(buffer_.back());
  buffer_.pop_back();
  return entry;
}

void ExternalSort::spill() {
  std::sort(buffer_.begin(), buffer_.end());
  auto run = std::make_unique<Run>();
  for (const Entry& entry : buffer_) run->write(entry);
  buffer_.clear();
  buffered_bytes_ = 0;
  for (std::size_t height = 0;; ++height) {
    run->rewind();
    Runs& level =
        height < runs_by_merge_level_.size() ? runs_by_merge_level_[height] : runs_by_merge_level_.emplace_back();
    level.push_back(std::move(run));
    if (level.size() < kRunsPerMergeLevel) return;
    run = std::make_unique<Run>();
    while (const std::optional<Entry> entry = take_smallest(level)) run->write(*entry);
  }
}

std::optional<ExternalSort::Entry> ExternalSort::take_smallest(Runs& runs) {
  const auto first = std::min_element(runs.begin(), runs.end(), [](auto& a, auto& b) { return a->head < b->head; });
  if (first == runs.end()) return std::nullopt;
  Entry entry = std::move((*first)->head);
  if (!(*first)->advance()) runs.erase(first);
  return entry;
}

}  // namespace waybill::detail
