#pragma once
// The privileges that a relay needs on a database server, and the findings of `doctor` about them.

#include "sql/table.hpp"

namespace waybill::remote {

/// The privileges that are required on one table.
struct RequiredPrivileges {
  std::string table;
  std::string column{};  ///< A column that a relay may update, for servers that can only be asked with a statement.
  std::string privileges{"SELECT, INSERT, UPDATE, DELETE"};
};

/// Those of the required privileges that the account does not have.
struct MissingPrivileges {
  std::string privileges;  ///< They are in the order in which they were asked for. Empty if the account has them all.
  std::string grant_sql;   ///< The statements that give them.
};

/// Returns all of Waybill's tables that delivery, counts and upkeep of this table use. A relay needs the same four
/// privileges on each, so that no new statement makes the list wrong.
[[nodiscard]] std::vector<RequiredPrivileges> privileges_on_own_tables(backends::Table& table);

/// Returns the finding `rights`, and `more-rights` for what only some uses need on a table of the application's. A
/// check that fails is a finding too.
[[nodiscard]] std::vector<Finding> privilege_findings(
    backends::Table& table, const std::function<std::string()>& account,
    const std::function<MissingPrivileges(const RequiredPrivileges&)>& lacking_of);

}  // namespace waybill::remote
