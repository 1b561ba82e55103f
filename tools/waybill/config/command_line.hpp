#pragma once
// Command lines: that of this process, and those that it prints for people to copy.

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::cli {

class Session;

/// Keeps a copy of main()'s arguments, then overwrites the secrets of their URLs, which `ps` shows to every user.
/// Call it once, before any thread starts.
void take_arguments(std::span<char*> arguments);
/// Returns the arguments as they were given, the program's name first.
[[nodiscard]] const std::vector<std::string>& own_arguments();
/// Returns false for a value that came from the configuration file.
[[nodiscard]] bool is_among_arguments(std::string_view value);

/// Returns `waybill VERB --store URL`, with --config if there is one, quoted for the shell, without the password.
[[nodiscard]] std::string command_for(const Session& session, std::string_view verb);
/// Puts the store's URL, without the password, where the library's message says `--store 'URL?OPTION'`.
[[nodiscard]] std::string with_store_in_commands(std::string message, const Session& session);

}  // namespace waybill::cli
