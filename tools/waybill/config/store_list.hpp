#pragma once
// The [[store]]s of a configuration file: which one `--store NAME` means, and a session for each.

#include <string>

#include "session.hpp"

namespace waybill::cli {

/// When `common.store` is the name or the URL of a listed store, makes the options those of a file with that store
/// alone; any other URL replaces the list. With `to_given`, a flag or a variable overrides the store's routes.
/// Throws ConfigError for a name that is not listed.
void choose_store(CommonOptions& common, bool to_given);

/// Returns the session itself, or one for each listed store. Such a session is as if the file had only that store,
/// whose name begins each line of its log.
[[nodiscard]] std::vector<Session> store_sessions(const Session& session);

/// Returns a text such as `--store NAME, one of eu, us`
[[nodiscard]] std::string store_choices(const CommonOptions& common);

}  // namespace waybill::cli
