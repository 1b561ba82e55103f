// A merge sort in bounded memory. Entries collect in a buffer, which is sorted and written to a temporary file (a run)
// when it is full. Whenever a level has kRunsPerMergeLevel runs, they are merged into one run of the next level, which
// keeps the number of open files small. Reading merges the runs that are left.

#include "waybill/detail/external_sort.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <system_error>

#include "waybill/detail/temporary_file.hpp"

namespace waybill::detail {
namespace {

constexpr std::size_t kSortBufferBytes = std::size_t{1} << 20U;
constexpr std::size_t kRunsPerMergeLevel = 12;

[[noreturn]] void fail_to_sort(int code) {
  throw std::system_error(code, std::generic_category(), "can't sort in a temporary file (TMPDIR names its directory)");
}

std::FILE* open_unnamed_file() {
  if (std::FILE* file = open_temporary_stream()) return file;
  fail_to_sort(errno);
}

}  // namespace

/// A file of sorted entries, which is written and then read once.
class ExternalSort::Run {
 public:
  void write(const Entry& entry) {
    const Sizes sizes{static_cast<std::uint32_t>(entry.first.size()), static_cast<std::uint32_t>(entry.second.size())};
    put(sizes.data(), sizeof sizes);
    put(entry.first.data(), sizes[0]);
    put(entry.second.data(), sizes[1]);
    ++unread_;
  }

  /// Ends the writing, and reads the first entry, which must exist.
  void rewind() {
    if (std::fflush(file_.get()) != 0 || std::fseek(file_.get(), 0, SEEK_SET) != 0) fail_to_sort(errno);
    advance();
  }

  bool advance() {
    if (unread_ == 0) return false;
    --unread_;
    Sizes sizes{};
    get(sizes.data(), sizeof sizes);
    head = {std::string(sizes[0], '\0'), std::string(sizes[1], '\0')};
    get(head.first.data(), sizes[0]);
    get(head.second.data(), sizes[1]);
    return true;
  }

  Entry head;

 private:
  using Sizes = std::array<std::uint32_t, 2>;

  void put(const void* bytes, std::size_t size) {
    if (std::fwrite(bytes, 1, size, file_.get()) != size) fail_to_sort(errno);
  }
  void get(void* bytes, std::size_t size) {
    if (std::fread(bytes, 1, size, file_.get()) != size) fail_to_sort(EIO);
  }

  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_{open_unnamed_file(), std::fclose};
  std::uint64_t unread_{0};
};

ExternalSort::ExternalSort() = default;
ExternalSort::~ExternalSort() = default;

void ExternalSort::add(std::string key, std::string value) {
  if (bytes_ >= kSortBufferBytes) spill();
  bytes_ += sizeof(Entry) + key.size() + value.size();
  buffer_.emplace_back(std::move(key), std::move(value));
}

std::optional<ExternalSort::Entry> ExternalSort::next() {
  if (!reading_) {
    if (!levels_.empty()) spill();
    reading_.emplace();
    for (Runs& level : levels_) std::move(level.begin(), level.end(), std::back_inserter(*reading_));
    std::sort(buffer_.rbegin(), buffer_.rend());
  }
  if (buffer_.empty()) return take_smallest(*reading_);
  Entry entry = std::move(buffer_.back());
  buffer_.pop_back();
  return entry;
}

void ExternalSort::spill() {
  std::sort(buffer_.begin(), buffer_.end());
  auto run = std::make_unique<Run>();
  for (const Entry& entry : buffer_) run->write(entry);
  buffer_.clear();
  bytes_ = 0;
  for (std::size_t height = 0;; ++height) {
    run->rewind();
    Runs& level = height < levels_.size() ? levels_[height] : levels_.emplace_back();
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
