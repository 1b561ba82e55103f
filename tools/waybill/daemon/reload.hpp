#pragma once
// Configuration reloads. A reload executes the same command again in this process, so all files are read anew and the
// supervisor sees the same pid. The new run is given the texts that the old one ran with, in order to roll back. Call
// all of these functions on the main thread.

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

namespace waybill::cli {

/// Reads a file as read_text_file() does, and watches it for changes. After a rollback it returns the earlier text.
[[nodiscard]] std::string read_settings(const std::string& path, std::string_view what);
[[nodiscard]] bool has_watched_files();
/// Returns the paths of the watched files that have changed since this run read them, joined by commas.
[[nodiscard]] std::string changed_settings_files();

/// Starts this command with --check as a child, and returns nullopt if that fails.
[[nodiscard]] std::optional<pid_t> spawn_config_check();
/// Throws std::system_error when it can't be run.
[[noreturn]] void reexec_for_reload();

/// Returns whether this run was rolled back to the old settings, because the new ones did not start.
[[nodiscard]] bool was_reload_rolled_back();
/// Discards the old settings, so that no rollback follows when this run ends.
void discard_rollback_settings();
/// The last thing that main() does. Does not return when this run came of a reload and could not start: the old
/// settings are tried then, and if they fail as well, new and old in turn until SIGINT or SIGTERM.
void go_back_if_reload_failed();

}  // namespace waybill::cli
