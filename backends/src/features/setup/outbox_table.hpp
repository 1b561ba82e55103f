#pragma once
// Finds the outbox table in an application's database, and its layout: the known design that its columns follow, such
// as Debezium's.

#include "features/setup/surveyed.hpp"

namespace waybill::survey {

inline constexpr const char* kOwnOutbox = "biz_outbox_event";

struct FoundOutbox {
  std::string name{kOwnOutbox};
  bool table_exists{false};
  std::string layout{};  ///< It is empty for Waybill's own table, and for one that was only described.
  std::optional<TableModel> explicit_mapping{};  ///< The mapping, unless `table=LAYOUT` in the URL is enough.
  bool is_existing_table{false};                 ///< It is not biz_outbox_event.
  bool has_delivery_table{false};                ///< It is the user's, and `init` has made a delivery table for it.
  std::string status_column{
      "publish_status"};  ///< The column that says whether a row is sent, or empty if it has none.
  bool has_topic{true};
  std::string row_filter{};
  bool is_application_owned{true};  ///< The application has made it, whatever its name.
  /// The model for polling, if the table needs a delivery table of its own because another has the usual one.
  std::optional<TableModel> model_with_own_delivery_table{};
  bool has_integer_key{false};  ///< The aggregate's id is an integer column.
};

/// Returns the table that `table=NAME`, `layout=LAYOUT` and a description mean. Throws StorageError `schema` if it does
/// not fit.
[[nodiscard]] FoundOutbox named_outbox(backends::Statements& statements, const std::string& name,
                                       const std::optional<TableModel>& described, std::string_view layout = {});
/// Returns the one table that has a known layout, or else Waybill's own. Throws ConfigError if there are several, or
/// only one that is called an outbox and has none.
[[nodiscard]] FoundOutbox search_outbox(ISurveyedDatabase& database);

}  // namespace waybill::survey
