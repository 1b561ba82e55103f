#pragma once
// The interface through which a survey (survey.cpp) inspects a database before Waybill is set up on it.

#include <memory>
#include <string>
#include <vector>

#include "sql/times/zone_question.hpp"
#include "waybill/finding.hpp"
#include "waybill/registry.hpp"

namespace waybill::survey {

using backends::ServerZone;

/// A logical replication slot that Waybill has not made.
struct ForeignSlot {
  std::string name;
  bool belongs_to_debezium{false};  ///< Its reader, its name, its plugin or the table's publication says so.
  std::string why_unreadable{};     ///< Says why Waybill can't read it, or is empty.
};

/// What other programs have on the server to read a table's inserts.
struct ForeignReplication {
  std::vector<ForeignSlot> slots{};
  std::vector<std::string> publications{};
};

/// One connection that only reads, to a database that need not have Waybill's tables. Thread-confined.
class ISurveyedDatabase {
 public:
  virtual ~ISurveyedDatabase() = default;
  [[nodiscard]] virtual backends::Statements& statements() = 0;
  /// Returns the names of the tables that this account sees and that have "outbox" in their name.
  [[nodiscard]] virtual std::vector<std::string> outbox_names() = 0;
  [[nodiscard]] virtual std::vector<Finding> server_findings() = 0;
  /// Returns the server's zone where Waybill's own tables keep times without a zone, as on MySQL, and else nothing.
  [[nodiscard]] virtual std::optional<ServerZone> zone() { return std::nullopt; }
  /// Returns nothing unless the server keeps a place in its log for each reader, as PostgreSQL does with its slots.
  [[nodiscard]] virtual std::optional<ForeignReplication> foreign_replication(const std::string& /*table*/) {
    return std::nullopt;
  }
  /// Says whether this account could run `init` and then deliver from the table, which may be yet to be created. An
  /// empty `status` column means that the table is never updated.
  [[nodiscard]] virtual std::vector<Finding> check_init_privileges(const std::string& table,
                                                                   const std::string& status) = 0;
  /// Returns whether `init` has anything to do. Throws what `init` would throw for a table that does not fit.
  [[nodiscard]] virtual bool needs_init(const Url& url, const OpenContext& context) = 0;
};

/// Calls the one of the functions below that suits the URL. Throws ConfigError if none does.
[[nodiscard]] std::unique_ptr<ISurveyedDatabase> connect_for_survey(const Url& url, const OpenContext& context);
/// Each is defined if its store is built. They throw as opening that store does.
[[nodiscard]] std::unique_ptr<ISurveyedDatabase> surveyed_sqlite(const Url& url, const OpenContext& context);
[[nodiscard]] std::unique_ptr<ISurveyedDatabase> surveyed_mysql(const Url& url, const OpenContext& context);
[[nodiscard]] std::unique_ptr<ISurveyedDatabase> surveyed_postgres(const Url& url, const OpenContext& context);

}  // namespace waybill::survey
