// Describes Amazon SQS and SNS as brokers: their URL options, and the checks that run at startup.

#include <array>

#include "brokers/aws/aws_credentials.hpp"
#include "brokers/aws/aws_entry.hpp"
#include "brokers/aws/aws_producer.hpp"
#include "brokers/aws/pasted_address.hpp"
#include "components.hpp"

namespace waybill::brokers {
namespace {

constexpr std::array<OptionSpec, 7> kAwsOptions{{
    {"region", OptionType::text, "", "the AWS region; empty: the one in the host's name, or else AWS_REGION"},
    {"group_id", OptionType::text, "{aggregate_type}/{aggregate_id}",
     "the MessageGroupId; a queue or topic that is not FIFO gets it only if the URL has this option"},
    {"deduplication_id", OptionType::text, "{event_no}~{origin}~{delivery}",
     "the MessageDeduplicationId, by which a FIFO queue or topic drops duplicates"},
    {"attributes", OptionType::text,
     "ce-specversion,ce-id,ce-source,ce-type,ce-subject,ce-time,content-type,traceparent",
     "up to 8 headers that become message attributes; the attribute waybill-headers has all others as JSON. Unless "
     "mode is binary, the default is id,content-type,traceparent"},
    {"credentials_file", OptionType::text, "",
     "a shared credentials file; empty: AWS_SHARED_CREDENTIALS_FILE, or else ~/.aws/credentials"},
    {"profile", OptionType::text, "", "the profile in that file; empty: AWS_PROFILE, or else default"},
    {"metadata", OptionType::choice, "no",
     "get credentials from a metadata address. container: ECS or EKS Pod Identity; instance: EC2",
     "no|container|instance"},
}};

void check_aws(aws::Service service, const Settings& settings) {
  (void)aws::address_of(service, settings);
  (void)aws::BatchEntryWriter(settings.options);
  aws::check_credential_options(settings);
  if (settings.options.text("deduplication_id").find("{event_no}") == std::string::npos)
    throw ConfigError("deduplication_id needs {event_no}, or AWS would drop different events as duplicates");
}

template <aws::Service kService>
Broker aws_broker(std::string_view name, std::string_view scheme, std::string_view usage) {
  return {.name = name,
          .scheme = scheme,
          .port = 80,
          .tls_port = 443,
          .binding = {"ce-", "content-type"},
          .key_option = "group_id",
          .producer = {usage, kAwsOptions, [](const Settings& given) { return aws::connect_producer(kService, given); },
                       [](const Settings& given) { check_aws(kService, given); }},
          .id_option = "deduplication_id",
          .tls_by_default = true};
}

}  // namespace

const Broker& sns_broker() {
  static const Broker broker =
      aws_broker<aws::Service::sns>("Amazon SNS", "sns", "sns.REGION.amazonaws.com/ACCOUNT/TOPIC");
  return broker;
}

const Broker& sqs_broker() {
  static const Broker broker =
      aws_broker<aws::Service::sqs>("Amazon SQS", "sqs", "sqs.REGION.amazonaws.com/ACCOUNT/QUEUE");
  return broker;
}

extern "C" void waybill_component_aws(transports::Components& components) {
  components.brokers.push_back(&sns_broker());
  components.brokers.push_back(&sqs_broker());
  components.refuse_aws_address = aws::refuse_pasted_address;
}

}  // namespace waybill::brokers
