#pragma once
// Fits a message into what SQS and SNS take: ten attributes, the characters of XML, and short ASCII ids.

#include <string>
#include <utility>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers::aws {

/// One message of a batch request.
struct BatchEntry {
  std::size_t tag{0};
  std::string body{};
  std::vector<std::pair<std::string, std::string>> attributes{};
  std::string group_id{};          ///< It is not sent if it is empty.
  std::string deduplication_id{};  ///< It is not sent if it is empty.

  /// Returns the size that counts against the limits of AWS.
  [[nodiscard]] std::size_t bytes() const;
};

/// Turns messages into entries. Immutable and thread-safe.
class BatchEntryWriter {
 public:
  /// Throws ConfigError.
  explicit BatchEntryWriter(const Options& options);
  [[nodiscard]] BatchEntry write(std::size_t tag, const Message& message) const;

 private:
  /// These headers become attributes. The list is fixed, because a filter must find its attribute in every message.
  std::vector<std::string> attribute_names_;
  bool always_sets_group_id_;
};

}  // namespace waybill::brokers::aws
