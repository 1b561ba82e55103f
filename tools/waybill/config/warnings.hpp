#pragma once
// Warns of settings that work, but probably not as they were meant.

#include <string>
#include <string_view>

#include "waybill/telemetry.hpp"

namespace waybill::cli {

class Session;

/// Warns if every user may read this file of secrets. An empty path or a missing file is ignored.
void warn_if_world_readable(const LogSink& log, const std::string& path);

/// Warns of such files among the options of a URL, of its weak_security(), and of a {name} that nothing fills in. A bad
/// URL is ignored.
void warn_about_risky_url(const LogSink& log, std::string_view text);

/// Warns of the store's URL, and of a configuration file that all may read although its URLs hold secrets.
void warn_of_settings(const Session& session);

}  // namespace waybill::cli
