// Works out the AWS region, the endpoint and the queue's URL or topic's ARN from an sqs: or sns: URL.

#include "brokers/aws/aws_address.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "brokers/aws/pasted_address.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"

namespace waybill::brokers::aws {
namespace {

/// An AWS partition, which is a group of regions with a domain and an ARN prefix of its own.
struct AwsPartition {
  std::string_view region_prefix;  ///< The prefix of the names of its regions.
  std::string_view name;
  std::string_view domain;
};

constexpr std::array<AwsPartition, 4> kPartitions{{{"cn-", "aws-cn", ".amazonaws.com.cn"},
                                                   {"eusc-", "aws-eusc", ".amazonaws.eu"},
                                                   {"us-gov-", "aws-us-gov", ".amazonaws.com"},
                                                   {"", "aws", ".amazonaws.com"}}};

const AwsPartition& partition_of(std::string_view region) {
  return *std::ranges::find_if(kPartitions,
                               [&](const AwsPartition& one) { return region.starts_with(one.region_prefix); });
}

bool is_amazon_host(std::string_view host) {
  if (host.ends_with('.')) host.remove_suffix(1);
  return host.ends_with(".api.aws") ||
         std::ranges::any_of(kPartitions, [&](const AwsPartition& one) { return host.ends_with(one.domain); });
}

/// Returns whether the text is not empty, and has only letters, digits, `-` and `_`.
bool is_plain_aws_name(std::string_view text) {
  static constexpr PlainCharacters kPlain("");
  return !text.empty() && std::ranges::all_of(text, [](char c) { return kPlain.has(c) && c != '.' && c != '~'; });
}

bool looks_like_region(std::string_view label) {
  return std::ranges::count(label, '-') >= 2 && detail::parse_number<unsigned>(label.substr(label.rfind('-') + 1));
}

/// Reads `sqs.REGION.…`, also with `-fips` or behind the name of a VPC endpoint, and the older `REGION.queue.…`.
std::string region_in_host(const std::string& service, std::string_view host) {
  if (service == "sqs" && host == "queue.amazonaws.com") return "us-east-1";
  for (std::string_view before = detail::cut_word(host, '.'); !host.empty();) {
    const std::string_view label = detail::cut_word(host, '.');
    if ((before == service || before == service + "-fips") && looks_like_region(label)) return std::string{label};
    if (service == "sqs" && label == "queue" && looks_like_region(before)) return std::string{before};
    before = label;
  }
  return {};
}

bool has_account_and_name(std::string_view path) {
  return is_plain_aws_name(detail::cut_word(path, '/')) && !path.empty() && path.find('/') == std::string_view::npos;
}

/// If the text is an ARN such as `arn:aws:sqs:REGION:ACCOUNT:NAME`, throws a ConfigError with the URL to write instead.
void throw_if_sqs_or_sns_arn(std::string_view arn) {
  const std::vector<std::string_view> parts = detail::split_at(':', arn);
  if (parts.size() != 6 || parts[0] != "arn" || (parts[2] != "sqs" && parts[2] != "sns")) return;
  throw ConfigError(printable_line("in place of this ARN, write " + std::string{parts[2]} + "://" +
                                   regional_host(parts[2], parts[3]) + "/" + std::string{parts[4]} + "/" +
                                   std::string{parts[5]}));
}

}  // namespace

std::string environment_variable(const char* name, const std::string& otherwise) {
  const char* value = std::getenv(name);
  return value == nullptr || *value == '\0' ? otherwise : value;
}

std::string regional_host(std::string_view service, std::string_view region) {
  return std::string{service}.append(".").append(region).append(partition_of(region).domain);
}

std::string Address::queue_url_or_topic_arn(std::string path) const {
  if (service == Service::sqs) return base_url + path;
  std::ranges::replace(path, '/', ':');
  return "arn:" + std::string{partition_of(region).name} + ":sns:" + region + ":" + path;
}

std::string invalid_name_reason(Service service, std::string_view path) {
  constexpr std::string_view kFifo = ".fifo";
  const std::size_t longest = service == Service::sqs ? 80 : 256;
  (void)detail::cut_word(path, '/');
  if (path.size() <= longest &&
      is_plain_aws_name(path.substr(0, path.size() - (path.ends_with(kFifo) ? kFifo.size() : 0))))
    return {};
  return "'" + printable_line(path) + "' is not a " + error_marks::kInvalidAwsName + ", which takes up to " +
         std::to_string(longest) + " letters, digits, - and _, and the ending .fifo";
}

Address address_of(Service service, const Settings& settings) {
  const std::string scheme = name_of(service);
  const std::string host = detail::folded(settings.hosts.front().name);
  throw_if_sqs_or_sns_arn(settings.path);
  if (!has_account_and_name(settings.path))
    throw ConfigError("write " + scheme + "://" + regional_host(scheme, "REGION") + "/ACCOUNT/NAME");
  if (settings.path.find('{') == std::string::npos)
    if (const std::string fault = invalid_name_reason(service, settings.path); !fault.empty()) throw ConfigError(fault);
  if (!settings.tls.on && is_amazon_host(host)) throw ConfigError("tls=no is for emulators; leave it out for AWS");

  std::string region = settings.options.text("region");
  if (region.empty()) region = region_in_host(scheme, host);
  if (region.empty()) region = environment_variable("AWS_REGION", environment_variable("AWS_DEFAULT_REGION"));
  if (!is_plain_aws_name(region))
    throw ConfigError(scheme + "://" + host + " needs a region; write the host " + regional_host(scheme, "REGION") +
                      ", or add region=REGION");

  std::string server = (settings.tls.on ? "https://" : "http://") + Host{host, settings.hosts.front().port}.text();
  if (server.ends_with(settings.tls.on ? ":443" : ":80")) server.erase(server.rfind(':'));
  return {service, server + "/", region};
}

// Throws a ConfigError with the right URL if a destination is an ARN or a queue's https: URL, as AWS shows them.
void refuse_pasted_address(std::string_view text, const TransportRegistry& registry) {
  const Url url = Url::parse(text);
  if (url.scheme == "arn" && !registry.knows("arn")) throw_if_sqs_or_sns_arn("arn:" + url.path);
  if (url.scheme != "https" || !is_amazon_host(url.host) || region_in_host("sqs", url.host).empty()) return;
  // With these options, a plain HTTP request can be made into one that a queue takes.
  for (const char* option : {"query", "header", "header_file", "content_type", "proxy"})
    if (url.option(option) != nullptr) return;
  throw ConfigError("an SQS queue takes no webhooks; write sqs://" + url.host + printable_line(url.path));
}

}  // namespace waybill::brokers::aws
