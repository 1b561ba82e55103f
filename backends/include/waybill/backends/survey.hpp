#pragma once
// Inspects a database and recommends how to deliver from it, as `waybill setup` does. See docs/start/setup.md.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/finding.hpp"
#include "waybill/table_model.hpp"

namespace waybill {

/// How a relay takes the place of a connector, such as Debezium's, that sends the table's rows today.
enum class Takeover {
  none,
  /// The table is Debezium's, and MySQL keeps nothing that would show a connector. If there is one, survey the URL
  /// again with `existing=skip`.
  unknown,
  slot,     ///< The connector stops, and the relay goes on in its replication slot.
  overlap,  ///< Waybill marks its start, and the connector stops only when it has sent all that lies before that.
};

struct DatabaseSurvey {
  /// The URL with the options that were found to be needed, such as `table` and `time_zone`. It is for open_log() if
  /// `follows_log` is set, and for init_store() otherwise.
  std::string url{};
  std::optional<TableModel> table{};  ///< It goes with the URL, where that can't say all about the table.
  std::string table_name{};           ///< The name is spelt as in the database.
  bool has_topic{true};               ///< The table can give its events a topic.
  bool is_applications_table{false};  ///< Waybill has not made the table, and will not.
  bool follows_log{false};
  std::string preset{};             ///< The preset that the store has already, or an empty text.
  std::string reason{};             ///< One sentence says why the table is polled, or the log followed.
  std::vector<Finding> findings{};  ///< After an error among them, no relay could work.
  Takeover takeover{Takeover::none};
  bool has_store{false};        ///< The table is in use as a store, so `init` gives it no preset unasked.
  bool has_integer_key{false};  ///< The aggregate's id is an integer column.
};

/// Finds the outbox table, unless the URL or `described` names it, and checks the server, the account's rights and the
/// log. It changes nothing and creates no file. Throws StorageError if the database can't be read or the table does not
/// fit, and ConfigError for a bad URL or if the caller has to choose a table, a slot or a publication. The URL may have
/// the options `slot` and `publication` of a log.
[[nodiscard]] DatabaseSurvey survey_database(std::string_view url, const std::optional<TableModel>& described = {});

}  // namespace waybill
