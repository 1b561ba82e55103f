#pragma once
// Small files that people write in an editor: configuration, tokens, keys, passwords.

#include <string>
#include <string_view>
#include <vector>

namespace waybill {

/// The whole file with `\n` at the ends of its lines and without byte-order mark; UTF-16 and UTF-32 that have one
/// become UTF-8. Throws ConfigError, which begins with `what` (the option that names the file) and holds none of its
/// text, when it can't be read, is no text or has more than 16 MiB.
[[nodiscard]] std::string read_text_file(const std::string& path, std::string_view what);

/// Its lines without the blanks around them; empty ones and those that begin with # are left out. Throws as
/// read_text_file(), and when none is left.
[[nodiscard]] std::vector<std::string> read_setting_lines(const std::string& path, std::string_view what);

}  // namespace waybill
