#include "sqlite/recovery/sqlite_recovery.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "common/file_descriptor.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/recovery/sqlite_wal_damage.hpp"
#include "sqlite/salvage/sqlite_dependents.hpp"
#include "sqlite/salvage/sqlite_salvage.hpp"
#include "sqlite/sqlite_pace.hpp"

namespace waybill::sqlite {
namespace {

namespace fs = std::filesystem;

/// The folder's lock: two processes must not both replace the file, or the second would replace the sound one. The lock
/// lasts until `opened` is closed.
void lock_folder(const backends::FileDescriptor& opened, const fs::path& folder) {
  if (opened.is_open() && ::flock(opened.get(), LOCK_EX) == 0) return;
  const std::string why = std::strerror(errno);
  throw StorageError(ErrorCode::unavailable, "lock '" + folder.string() + "': " + why);
}

enum class State { sound, empty, damaged };

State look_at(SqliteOptions options, Doubt doubt) {
  options.mode = OpenMode::read_write;
  try {
    Connection connection(options);
    if (connection.statements().integer("SELECT count(*) FROM sqlite_schema") == 0) return State::empty;
    if (is_cut_within_a_page(connection)) return State::damaged;
    if (doubt == Doubt::none || (doubt == Doubt::left_open && is_open_elsewhere(connection.real_path(), 1)))
      return State::sound;
    const Check check = options.salvage && doubt == Doubt::damage ? Check::thorough : Check::quick;
    return find_damage(connection, check).empty() ? State::sound : State::damaged;
  } catch (const StorageError& error) {
    if (error.code() == ErrorCode::corrupt) return State::damaged;
    throw;
  }
}

std::string aside_name(const std::string& path, int number) { return path + ".corrupt-" + std::to_string(number); }

int next_number(const std::string& path) {
  int number = 1;
  while (fs::exists(aside_name(path, number))) ++number;
  return number;
}

void set_aside(const std::string& path, const std::string& name) {
  fs::rename(path, name);
  for (const char* suffix : {"-wal", "-shm", "-mark"})
    if (fs::exists(path + suffix)) fs::rename(path + suffix, name + suffix);
}

void mend_search_indexes(SqliteOptions options) {
  options.mode = OpenMode::read_write;
  const Connection connection(options);
  const std::string words = salvage::mend_virtual_tables(connection.handle(), false);
  if (!words.empty() && options.log)
    options.log(LogLevel::error, "'" + options.path + "' had a damaged full-text index" + words);
}

State salvage_if_damaged(const SqliteOptions& options, const std::string& path, int next, Doubt doubt) {
  const auto has_draft = [&](int number) { return is_on_disk(salvage::draft_of(aside_name(path, number))); };
  const int number = has_draft(next - 1) ? next - 1 : next;
  const bool was_interrupted = has_draft(number);
  const std::string kept = aside_name(path, number);
  const State state = look_at(options, was_interrupted ? Doubt::damage : doubt);
  if (state == State::sound || (state == State::empty && marked_id(path) == 0)) {
    if (was_interrupted) salvage::remove_draft(kept);
    if (state == State::sound && doubt == Doubt::damage) mend_search_indexes(options);
    return state;
  }
  const std::string losses = salvage::salvage_file(options, kept);
  if (options.log) options.log(LogLevel::error, "'" + options.path + "' was damaged, and is salvaged: " + losses);
  return State::damaged;
}

}  // namespace

Recovery recover_if_damaged(const SqliteOptions& options, Doubt doubt, const std::function<void()>& start_fresh) {
  const std::string path = real_path_of(options.path);
  const fs::path folder = fs::absolute(path).parent_path();
  if (!fs::is_directory(folder)) return {};
  const backends::FileDescriptor opened(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  lock_folder(opened, folder);
  const int next = next_number(path);
  Recovery recovery;
  if (options.salvage) {
    recovery.wal_loss = keep_damaged_wal(path);
    if (fs::exists(path) && salvage_if_damaged(options, path, next, doubt) == State::empty) start_fresh();
    return recovery;
  }
  recovery.last_id = marked_id(path);
  if (!fs::exists(path)) {
    if (next == 1) return {};  // there never was one
    recovery.set_aside = aside_name(path, next - 1);
    if (recovery.last_id == 0) recovery.last_id = marked_id(recovery.set_aside);
  } else {
    const State state = look_at(options, doubt);
    if (state == State::sound) return {};
    if (state == State::damaged) {
      recovery.set_aside = aside_name(path, next);
      set_aside(path, recovery.set_aside);
    }
  }
  start_fresh();
  recovery.fresh = true;
  return recovery;
}

}  // namespace waybill::sqlite
