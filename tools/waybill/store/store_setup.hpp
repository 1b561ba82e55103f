#pragma once
// A store before the work begins: its tables are made, or it is tried without a change.

#include <memory>
#include <string>

#include "session.hpp"

namespace waybill::cli {

constexpr const char* kCreateTablesHelp = "create the tables if the store has none, as `waybill init` does";

/// Creates the tables or brings them up to date. A new SQLite file is for those whose folder it is in: root gives it to
/// the folder's owner, and the group of a set-group-ID folder may write it if it may write there.
[[nodiscard]] std::unique_ptr<IEventRepository> create_store(const Session& session, const Url& url);

/// `--create-tables`. Tables that are there stay as they are: older programs may share them, their indexes were chosen,
/// and this user may have no right to alter them.
void create_missing_tables(const Session& session);

/// `--check`: throws what opening the store for work would throw. False: there is nothing to open yet, since the start
/// will make it.
bool check_store(const Session& session, bool create_tables);

/// Whether this user could write the file, or else make it. Does neither.
[[nodiscard]] bool could_write(const std::string& path);

}  // namespace waybill::cli
