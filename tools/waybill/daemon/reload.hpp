#pragma once
// A reload runs the same command again in this process: whatever its files say holds then, and the supervisor sees no
// other process. The new run is handed the text of the files that the old one ran with, to go back to.
// All of this is for the main thread.

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

namespace waybill::cli {

/// read_text_file() for a file whose change is a reason to reload. In a run that went back: the text it had before.
[[nodiscard]] std::string read_settings(const std::string& path, std::string_view what);
[[nodiscard]] bool has_settings();
/// The paths of those that differ now from what this run has read, joined by commas.
[[nodiscard]] std::string changed_settings();

/// Starts this command with --check as a child, and returns nullopt if that fails.
[[nodiscard]] std::optional<pid_t> start_check();
/// Throws std::system_error when it can't be run.
[[noreturn]] void run_again();

/// Whether this run has the old settings, because the new ones did not start.
[[nodiscard]] bool went_back();
/// From now on the end of this run is the end of the process.
void forget_way_back();
/// The last thing that main() does. Does not return when this run came of a reload and could not start: the old
/// settings are tried then, and if they fail as well, new and old in turn until SIGINT or SIGTERM.
void go_back_if_reload_failed();

}  // namespace waybill::cli
