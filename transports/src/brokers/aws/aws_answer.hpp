#pragma once
// Reads the answers of AWS, in JSON or XML, and says what their errors mean. All functions take any bytes.

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers::aws {

/// The error of a request, or of one of its entries. Its texts may repeat what was sent.
struct AwsError {
  std::string code{};
  std::string message{};
  bool is_sender_fault_of_entry{false};  ///< It is about one entry, and has SenderFault set.
};

struct ErrorClassification {
  Receipt::Kind kind{Receipt::Kind::no_topic};
  std::string_view summary{};
};

/// Returns the text of a JSON object's member, or of the first XML element with this name, or an empty string.
[[nodiscard]] std::string response_field(std::string_view answer, const std::string& name);
/// Reads an answer whose status is not 200.
[[nodiscard]] AwsError parse_error_response(long status, std::string_view answer);
/// Reads the answer to a batch. It maps the id of each entry that it names to the refusal, or to nullopt for success.
[[nodiscard]] std::map<std::string, std::optional<AwsError>> parse_batch_results(std::string_view answer);
[[nodiscard]] ErrorClassification classify_aws_error(const AwsError& refusal);

}  // namespace waybill::brokers::aws
