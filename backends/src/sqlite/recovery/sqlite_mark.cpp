// Reads and writes the small "sidecar" files beside a SQLite store, which keep facts that must survive damage to the
// store itself. `PATH-mark` begins with a checksummed record of the highest event id that the store has had (the
// high-water mark), by which lost events are detected. After it comes the state with which processes pace their use of
// the write lock (sqlite_pace.hpp). `PATH-suspect` is empty, and asks a relay to check the store for damage.

#include "sqlite/recovery/sqlite_mark.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>

namespace waybill::sqlite {
namespace {

constexpr const char* kSuspectFileSuffix = "-suspect";

struct MarkRecord {
  std::int64_t store_creation_time{0};
  std::int64_t last_id{0};
  std::int64_t checksum{0};  ///< Tells a valid record from zeros or a partial write.
};

std::int64_t checksum_of(const MarkRecord& record) { return ~(record.store_creation_time ^ record.last_id); }

int open_mark(const std::string& store_path, bool writes) {
  return writes ? open_sidecar_file(store_path, "-mark") : ::open((store_path + "-mark").c_str(), O_RDONLY | O_CLOEXEC);
}

MarkRecord read_mark(int file) {
  MarkRecord record;
  const bool whole = file >= 0 && ::pread(file, &record, sizeof record, 0) == static_cast<ssize_t>(sizeof record);
  return whole && record.checksum == checksum_of(record) ? record : MarkRecord{};
}

}  // namespace

std::int64_t read_high_water_mark(const std::string& store_path) {
  const backends::FileDescriptor file(open_mark(store_path, false));
  return read_mark(file.get()).last_id;
}

int open_sidecar_file(const std::string& store_path, const char* suffix) {
  struct stat store {};
  if (::stat(store_path.c_str(), &store) != 0) return -1;
  const int file =
      ::open((store_path + suffix).c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, store.st_mode & 0777);
  if (file < 0) return file;
  ::fchmod(file, store.st_mode & 0777);  // whatever the umask
  if (::geteuid() != 0) return file;
  [[maybe_unused]] const int changed = ::fchown(file, store.st_uid, store.st_gid);
  return file;
}

void report_suspected_damage(const std::string& store_path) noexcept {
  const backends::FileDescriptor file(open_sidecar_file(store_path, kSuspectFileSuffix));
  // Wakes the relay: it watches the WAL, and takes a new modification time for a write.
  const std::array<timespec, 2> times{{{0, UTIME_OMIT}, {0, UTIME_NOW}}};
  ::utimensat(AT_FDCWD, (store_path + "-wal").c_str(), times.data(), 0);
}

bool is_damage_suspected(const std::string& store_path) {
  return ::access((store_path + kSuspectFileSuffix).c_str(), F_OK) == 0;
}

void clear_suspected_damage(const std::string& store_path) { ::unlink((store_path + kSuspectFileSuffix).c_str()); }

std::string read_small_file(const std::string& path) {
  constexpr std::size_t kLongest = 32U << 10U;
  const backends::FileDescriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::string text(file.is_open() ? kLongest : 0, '\0');
  if (file.is_open())
    text.resize(static_cast<std::size_t>(std::max<ssize_t>(::read(file.get(), text.data(), kLongest), 0)));
  return text;
}

void replace_sidecar_file(const std::string& store_path, const std::string& suffix, const std::string& text) {
  const std::string path = store_path + suffix;
  if (read_small_file(path) == text) return;
  if (text.empty()) {
    ::unlink(path.c_str());
    return;
  }
  // A power cut or another writer must not leave half a file.
  const std::string draft = suffix + "." + std::to_string(::gettid());
  const backends::FileDescriptor file(open_sidecar_file(store_path, draft.c_str()));
  const bool is_written = file.is_open() && ::ftruncate(file.get(), 0) == 0 &&
                          ::write(file.get(), text.data(), text.size()) == std::ssize(text) && ::fsync(file.get()) == 0;
  if (!is_written || std::rename((store_path + draft).c_str(), path.c_str()) != 0)
    ::unlink((store_path + draft).c_str());
}

HighWaterMark::HighWaterMark(const std::string& store_path, std::int64_t store_creation_time, bool writes)
    : file_(open_mark(store_path, writes)), store_creation_time_(store_creation_time) {
  if (const MarkRecord record = read_mark(file_.get()); record.store_creation_time == store_creation_time_)
    highest_event_id_ = record.last_id;
}

void HighWaterMark::set(std::int64_t last_id) noexcept {
  highest_event_id_ = last_id;
  if (!file_.is_open()) return;
  MarkRecord record{store_creation_time_, last_id, 0};
  record.checksum = checksum_of(record);
  [[maybe_unused]] const auto written = ::pwrite(file_.get(), &record, sizeof record, 0);
}

Pace HighWaterMark::pace() const noexcept {
  Pace pace;
  return ::pread(file_.get(), &pace, sizeof pace, sizeof(MarkRecord)) == static_cast<ssize_t>(sizeof pace) ? pace
                                                                                                           : Pace{};
}

void HighWaterMark::set_pace(const Pace& pace) noexcept {
  [[maybe_unused]] const auto written = ::pwrite(file_.get(), &pace, sizeof pace, sizeof(MarkRecord));
}

}  // namespace waybill::sqlite
