#pragma once
// Runs a program that prints a secret, for URL options such as `password_command`. This header is internal.
// No message quotes the program's arguments or its output.

#include <string>

#include "waybill/options.hpp"
#include "waybill/time.hpp"

namespace waybill::detail {

inline constexpr OptionSpec kPasswordCommandOption{
    "password_command", OptionType::text, "",
    "program, with its arguments, that prints the password or a short-lived token for each new connection"};

/// Throws ConfigError unless the first word of `command` is a program that may be run. `option` is for the message.
void check_secret_command(const std::string& option, const std::string& command);

/// Runs the command, and returns its standard output. Throws ConfigError if it fails, is late, or prints over 64 KiB.
[[nodiscard]] std::string run_secret_command(const std::string& option, const std::string& command, Duration limit);

/// Returns the one line that the command prints. Throws ConfigError. Thread-safe: those who ask while the same command
/// is running share its result, so workers that reconnect together start one program.
[[nodiscard]] std::string password_from_command(const std::string& command, Duration limit);

}  // namespace waybill::detail
