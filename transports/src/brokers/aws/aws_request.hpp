#pragma once
// Writes the requests SendMessageBatch of SQS, which is JSON, and PublishBatch of SNS, which is a form.

#include <span>
#include <string>
#include <string_view>

#include "brokers/aws/aws_address.hpp"
#include "brokers/aws/aws_credentials.hpp"
#include "brokers/aws/aws_entry.hpp"
#include "http/http_message.hpp"

namespace waybill::brokers::aws {

inline constexpr const char* kFormContentTypeHeader = "Content-Type: application/x-www-form-urlencoded; charset=utf-8";

/// Appends `&NAME=VALUE`.
void append_form_field(std::string& form, std::string_view name, std::string_view value);

/// `path` is `ACCOUNT/NAME`. Each entry's tag is its id in the request.
[[nodiscard]] transports::Request batch_request(const Address& address, const std::string& path,
                                                std::span<const BatchEntry> entries, const Credentials& credentials);

}  // namespace waybill::brokers::aws
