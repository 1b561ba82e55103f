#pragma once
// Helps `waybill setup` replace a Debezium connector without a change for its consumers. It samples the records that
// the connector has written to Kafka, and finds the URL options with which Waybill writes the same format. See
// docs/start/setup.md.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/finding.hpp"

namespace waybill {

struct ConnectorFormat {
  std::string url{};                ///< The route's URL, with the options that make it write that format.
  bool has_records{false};          ///< The topics have records of Debezium's outbox event router.
  std::vector<Finding> findings{};  ///< An error among them means that Waybill can't write that format.
};

/// Reads the last records of the topics of a Kafka route, where `{topic}` stands for `outbox.event.*`. A URL that has a
/// `mode`, or is not Kafka's, stays as it is. `has_integer_key` says that the aggregate's id is an integer column.
/// Throws ConfigError for a bad URL.
[[nodiscard]] ConnectorFormat survey_connector_format(std::string_view url, bool has_integer_key);

}  // namespace waybill
