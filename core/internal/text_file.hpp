#pragma once
// These read small hand-written files, such as configuration and keys. This header is internal, not meant for users.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// Returns the file with `\n` line ends and no byte-order mark; UTF-16 and UTF-32 with such a mark become UTF-8. Throws
/// ConfigError if it can't be read, is not text or exceeds 16 MiB. The message begins with `what`, the option that
/// names the file, and never quotes the content.
[[nodiscard]] std::string read_text_file(const std::string& path, std::string_view what);

/// Returns the file's trimmed lines, except empty ones and those that begin with #. Throws as read_text_file() does,
/// and also if no line is left.
[[nodiscard]] std::vector<std::string> read_setting_lines(const std::string& path, std::string_view what);

}  // namespace waybill
