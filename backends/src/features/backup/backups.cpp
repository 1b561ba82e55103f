// The parts of backup and restore that all stores share: writing a file under a temporary name until it is complete
// (AtomicFileWriter), and recording a restore so that `waybill doctor` can report it.

#include "features/backup/backups.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <set>
#include <system_error>

#include "core/internal/notes.hpp"
#include "sql/dialect.hpp"

namespace waybill::backends {
namespace {

[[noreturn]] void refuse_replacing(const std::string& path) {
  throw StorageError(ErrorCode::invalid, "'" + path + "' exists; --force replaces it");
}

}  // namespace

void throw_file_error(const std::string& doing, const std::string& path) {
  const int number = errno;
  throw StorageError(number == ENOSPC ? ErrorCode::full : ErrorCode::unavailable,
                     "can't " + doing + " '" + path + "': " + std::generic_category().message(number));
}

void write_all(int file, std::string_view bytes, const std::string& path) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(file, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) throw_file_error("write", path);
    if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
  }
}

void sync_folder_of(const std::string& path) {
  const int folder = ::open(std::filesystem::absolute(path).parent_path().c_str(), O_RDONLY | O_CLOEXEC);
  if (folder < 0) return;  // A folder can be writable without being readable.
  ::fsync(folder);
  ::close(folder);
}

AtomicFileWriter::AtomicFileWriter(const BackupFile& target)
    : target_(target.path), replaces_existing_(target.replace) {
  std::error_code ignored;
  if (std::filesystem::exists(target_, ignored)) {
    if (!std::filesystem::is_regular_file(target_, ignored))
      throw StorageError(ErrorCode::invalid, "'" + target_ + "' is not a regular file; give the path of one");
    if (!replaces_existing_) refuse_replacing(target_);
    target_ = std::filesystem::canonical(target_);  // Replace a symlink's target, not the link.
  }
  path_ = target_ + ".partial-XXXXXX";
  file_ = ::mkostemp(path_.data(), O_CLOEXEC);
  if (file_ < 0) throw_file_error("create", target_);
}

AtomicFileWriter::~AtomicFileWriter() {
  if (file_ < 0) return;
  ::close(file_);
  ::unlink(path_.c_str());
}

void AtomicFileWriter::write(std::string_view bytes) { write_all(file_, bytes, target_); }

void AtomicFileWriter::commit() {
  if (::fsync(file_) != 0) throw_file_error("write", target_);
  // Unlike rename(), link() fails if the target exists. On a file system without links, the best that can be done is to
  // check for the target just before renaming.
  if (!replaces_existing_ && ::link(path_.c_str(), target_.c_str()) == 0) {
    ::unlink(path_.c_str());
  } else {
    if (!replaces_existing_ && ::access(target_.c_str(), F_OK) == 0) refuse_replacing(target_);
    if (std::rename(path_.c_str(), target_.c_str()) != 0) throw_file_error("write", target_);
  }
  ::close(std::exchange(file_, -1));
  sync_folder_of(target_);
}

std::uint64_t count_stored_events(Statements& statements, const std::optional<TableModel>& chosen) {
  const Driver& driver = statements.driver();
  std::int64_t count = 0;
  std::set<std::string_view> tables(kEventTableNames.begin(), kEventTableNames.end());
  // The events of an existing table are counted in the last table of its mapping: that of its copies, or else the table
  // itself. The name is empty if the database has no such table.
  const std::string own =
      tolerating({ErrorCode::schema}, [&] { return chosen ? tables_of_mapping(statements, *chosen).back() : ""; });
  if (!own.empty()) tables.insert(own);
  for (const std::string_view table : tables)
    if (has_table(statements, table))
      count +=
          first_integer(*driver.prepare("SELECT COUNT(*) FROM " + driver.dialect->quoted_table(table))).value_or(0);
  return static_cast<std::uint64_t>(count);
}

std::string record_restore(Statements& statements, Timestamp now, const std::string& taken, const std::string& more) {
  std::string words = "restored from " + (taken.empty() ? "a copy" : "the backup of " + taken) + more;
  notes::kRestored.write(statements, format_time(now) + ": " + words);
  return words;
}

std::pair<std::string_view, std::string_view> split_time_and_text(std::string_view note) {
  const std::size_t end = note.find(": ");
  return {note.substr(0, end), end == std::string_view::npos ? note : note.substr(end + 2)};
}

std::optional<std::string> recent_note(Statements& statements, std::string_view name, Timestamp now) {
  try {
    std::string note = statements.note(name).value_or("");
    const std::optional<Timestamp> time = parse_time(split_time_and_text(note).first);
    if (time && *time > now - std::chrono::days{30}) return note;
  } catch (const StorageError&) {
    // Other findings say why the notes can't be read.
  }
  return std::nullopt;
}

// The finding is not a warning: the restore was intended, and nothing could be done to clear it.
void add_restore_finding(Statements& statements, Timestamp now, std::vector<Finding>& findings) {
  if (const auto note = recent_note(statements, notes::kRestored, now))
    findings.push_back({Finding::Level::ok, "restored", *note, {}});
}

}  // namespace waybill::backends
