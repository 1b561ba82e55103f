// Creates a store's tables for `init` and `--create-tables`, and checks for `--check` that the store could be opened.

#include "store/store_setup.hpp"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <string_view>

#include "config/command_line.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/notes.hpp"
#include "store/store_file.hpp"

namespace waybill::cli {
namespace {

std::filesystem::path containing_folder(const std::string& path) {
  return std::filesystem::path{path}.parent_path() / ".";
}

bool is_absent(const std::string& path) { return ::access(path.c_str(), F_OK) != 0 && errno == ENOENT; }

Url without_recover_option(Url url) {
  std::erase_if(url.query, [](const auto& option) { return option.first == "recover"; });
  return url;
}

bool lacks_tables(const StorageError& error) {
  return error.schema_fault() == SchemaFault::new_store || error.schema_fault() == SchemaFault::missing_table;
}

/// Opens the store for writing, and throws what that throws. If the URL names a preset, and the store has no rules and
/// no relay has run on it, stores that preset.
///
/// Such a store exists if a migration tool has run the SQL of an earlier release, which had no rules. Once a relay
/// has run, only an operator may adopt a preset, since it deletes old events.
void apply_preset_to_unused_store(const Session& session) {
  Url url = session.store_url();
  const std::string preset = url.option("preset") != nullptr ? *url.option("preset") : "";
  // Open without `preset`, since the store would warn that it lacks the preset that it is about to get. `drop_order`
  // goes too, because its value may be valid only with that preset.
  if (!preset.empty())
    std::erase_if(url.query, [](const auto& one) { return one.first == "preset" || one.first == "drop_order"; });
  const auto store = session.open(url, OpenMode::read_write);
  if (preset.empty() || notes::kRules.exists(*store) || store->note(notes::kRoutes)) return;
  change_rules(*store, {{"preset", preset}});
  session.log()(LogLevel::info, "gave " + session.store_name() + " the preset " + preset);
}

void record_flags_as_rules(IEventRepository& store, const ServiceOptions& flags) {
  RuleValues values;
  if (flags.ordering) values["order"] = flags.ordering == Ordering::none ? "none" : "aggregate";
  if (flags.dead_head) values["dead-head"] = flags.dead_head == DeadHead::skip ? "skip" : "block";
  const auto [archive_after, purge_after] = flags.maintenance.retention;
  if (archive_after) values["archive-after"] = format_duration(*archive_after);
  // Who archives and names no age for purging means to keep the archive.
  if (archive_after || std::count(flags.named.begin(), flags.named.end(), "purge-after") != 0)
    values["purge-after"] = purge_after ? format_duration(*purge_after) : "never";
  // The store may only have lacked a side table, so nothing but a preset's values is replaced.
  const StoreRules rules = read_rules(store);
  std::erase_if(values, [&](const auto& one) {
    const Rule* known = rules.find(one.first);
    return known != nullptr && known->origin != Rule::Origin::preset;
  });
  if (!values.empty() && rules.find("preset") != nullptr) change_rules(store, values, "--create-tables");
}

void require_writable_store(const std::string& path) {
  const std::string real = std::filesystem::weakly_canonical(path).string();
  for (const char* suffix : {"", "-wal", "-shm"})
    if (!is_writable_or_creatable(real + suffix))
      throw StorageError(ErrorCode::denied, "can't write '" + real + suffix +
                                                "': its folder must be there, and both writable for this user");
}

}  // namespace

void create_missing_tables(const Session& session, const ServiceOptions& flags) {
  try {
    apply_preset_to_unused_store(session);
  } catch (const StorageError& error) {
    if (!lacks_tables(error)) throw;
    const std::string path = store_file(session.store_url()).path;
    // The file PATH-mark holds the highest event id of a SQLite store. If it is there alone, the store was lost.
    if (!path.empty() && is_absent(path) && ::access((path + "-mark").c_str(), F_OK) == 0)
      session.log()(LogLevel::error, "the store that was at '" + path +
                                         "' is gone, with its events; `waybill restore` brings a backup back");
    record_flags_as_rules(*session.open(session.store_url(), OpenMode::create), flags);
    session.log()(LogLevel::info, "created the tables of " + session.store_name());
  }
}

std::string init_command_for(const StorageError& error, const Session& session) {
  if (error.schema_fault() == SchemaFault::other) return {};
  const std::string command = command_for(session, "init");
  if (error.schema_fault() != SchemaFault::new_store) return command;
  const Url url = session.store_url();
  if (url.option("preset") != nullptr) return command;
  const std::string* profile = url.option("profile");
  const bool is_device = profile != nullptr && !detail::find_choice(*profile, "device").empty();
  return is_device ? command + " --preset device" : command;
}

std::optional<TableModel> adopted_table_of(const Session& session) {
  const Url url = session.store_url();
  const auto option = [&](std::string_view name) { return url.option(name) == nullptr ? "" : *url.option(name); };
  return chosen_table(option("table"), session.common.table, option("layout"));
}

bool check_store(const Session& session, bool create_tables) {
  const Url url = session.store_url();
  const std::string path = store_file(url).path;
  if (!path.empty()) require_writable_store(path);
  try {
    (void)session.open(OpenMode::read_only);
    // An adopted table is an outbox table that Waybill did not create. Its rows are validated only when it is opened
    // for writing. That is done without `recover`, since a check must not repair anything.
    if (adopted_table_of(session)) (void)session.open(without_recover_option(url), OpenMode::read_write);
    return true;
  } catch (const StorageError& error) {
    const std::string* recover = url.option("recover");
    const auto recovers_by = [&](std::string_view choices) {
      return recover != nullptr && !detail::find_choice(*recover, choices).empty();
    };
    if (create_tables && lacks_tables(error))
      session.log()(LogLevel::info, "the tables of " + session.store_name() + " will be created");
    else if (error.code() == ErrorCode::corrupt && recovers_by("salvage"))
      session.log()(LogLevel::warning, "'" + path + "' is damaged, and will be salvaged");
    else if (error.code() == ErrorCode::corrupt && recovers_by("quarantine|verify"))
      session.log()(LogLevel::warning, "'" + path + "' is damaged, and will be set aside with all its tables");
    else
      throw;
    return false;
  }
}

bool is_writable_or_creatable(const std::string& path) {
  if (::access(path.c_str(), W_OK) == 0) return !std::filesystem::is_directory(path);
  return errno == ENOENT && ::access(containing_folder(path).c_str(), W_OK) == 0;
}

}  // namespace waybill::cli
