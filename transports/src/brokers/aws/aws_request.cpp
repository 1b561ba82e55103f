// Builds the bodies and headers of SQS's SendMessageBatch and SNS's PublishBatch requests.

#include "brokers/aws/aws_request.hpp"

#include <nlohmann/json.hpp>

#include "core/internal/quoting.hpp"

namespace waybill::brokers::aws {
namespace {

std::string sqs_send_message_batch_body(const std::string& queue, std::span<const BatchEntry> entries) {
  nlohmann::json request;
  request["QueueUrl"] = queue;
  for (const BatchEntry& entry : entries) {
    nlohmann::json& one = request["Entries"].emplace_back();
    one["Id"] = std::to_string(entry.tag);
    one["MessageBody"] = entry.body;
    if (!entry.group_id.empty()) one["MessageGroupId"] = entry.group_id;
    if (!entry.deduplication_id.empty()) one["MessageDeduplicationId"] = entry.deduplication_id;
    for (const auto& [name, value] : entry.attributes)
      one["MessageAttributes"][name] = {{"DataType", "String"}, {"StringValue", value}};
  }
  return request.dump();
}

std::string sns_publish_batch_body(const std::string& topic, std::span<const BatchEntry> entries) {
  std::string form = "Action=PublishBatch&Version=2010-03-31";
  append_form_field(form, "TopicArn", topic);
  std::size_t members = 0;
  for (const BatchEntry& entry : entries) {
    const std::string member = "PublishBatchRequestEntries.member." + std::to_string(++members);
    append_form_field(form, member + ".Id", std::to_string(entry.tag));
    append_form_field(form, member + ".Message", entry.body);
    if (!entry.group_id.empty()) append_form_field(form, member + ".MessageGroupId", entry.group_id);
    if (!entry.deduplication_id.empty())
      append_form_field(form, member + ".MessageDeduplicationId", entry.deduplication_id);
    std::size_t attributes = 0;
    for (const auto& [name, value] : entry.attributes) {
      const std::string attribute = member + ".MessageAttributes.entry." + std::to_string(++attributes);
      append_form_field(form, attribute + ".Name", name);
      append_form_field(form, attribute + ".Value.DataType", "String");
      append_form_field(form, attribute + ".Value.StringValue", value);
    }
  }
  return form;
}

}  // namespace

void append_form_field(std::string& form, std::string_view name, std::string_view value) {
  static constexpr PlainCharacters kPlain("");
  percent_encode(value, kPlain, form.append("&").append(name).append("="));
}

transports::Request batch_request(const Address& address, const std::string& path, std::span<const BatchEntry> entries,
                                  const Credentials& credentials) {
  // The URL has neither path nor query, which versions of libcurl sign in different ways.
  transports::Request request{address.base_url, {}, {}};
  if (address.service == Service::sqs) {
    request.headers = {"Content-Type: application/x-amz-json-1.0", "X-Amz-Target: AmazonSQS.SendMessageBatch"};
    request.body = sqs_send_message_batch_body(address.queue_url_or_topic_arn(path), entries);
  } else {
    request.headers = {kFormContentTypeHeader};
    request.body = sns_publish_batch_body(address.queue_url_or_topic_arn(path), entries);
  }
  if (!credentials.token.empty()) request.headers.push_back("X-Amz-Security-Token: " + credentials.token);
  request.aws_signer = {address.region + ":" + name_of(address.service), credentials.key_id, credentials.secret};
  request.wants_body = true;
  return request;
}

}  // namespace waybill::brokers::aws
