#pragma once
// Prepares a store for work: creates its tables, or checks it without changing it.

#include <memory>
#include <string>

#include "session.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::cli {

constexpr const char* kCreateTablesHelp = "create the tables if the store has none, as `waybill init` does";

/// Implements `--create-tables`. Existing tables are kept: older programs may share them, their indexes were chosen,
/// and this user may have no right to alter them.
/// A new store gets the order and retention among the options that flags have set, or its preset would overrule them.
void create_missing_tables(const Session& session, const ServiceOptions& flags);

/// Returns the command that mends this error, or "" if `init` does not.
[[nodiscard]] std::string init_command_for(const StorageError& error, const Session& session);

/// Implements `--check`: throws what opening the store for work would throw. Returns false if there is nothing to open
/// yet, because the start will create it.
bool check_store(const Session& session, bool create_tables);

/// Returns whether this user could write the file, or else make it. Does neither.
[[nodiscard]] bool is_writable_or_creatable(const std::string& path);

/// Returns the existing table that the store's URL or the configuration names. Throws ConfigError.
[[nodiscard]] std::optional<TableModel> adopted_table_of(const Session& session);

}  // namespace waybill::cli
