#pragma once
// Warnings of settings that work, but hardly as they were meant.

#include <string>
#include <string_view>

#include "waybill/telemetry.hpp"

namespace waybill::cli {

class Session;

/// Of a file with a key, token or password that every user may read. Nothing for an empty path or a missing file.
void warn_if_all_may_read(const LogSink& log, const std::string& path);

/// Of such files among the options of a URL, and of a {name} in it that nothing fills in. Nothing for a bad URL.
void warn_of_url(const LogSink& log, std::string_view text);

/// Of the store's URL, and of a configuration file that all may read although its URLs hold secrets.
void warn_of_settings(const Session& session);

}  // namespace waybill::cli
