// Converts a message into an entry of an SQS or SNS batch request, within the limits of those services.
//
// AWS takes only text as a body, and ten attributes. So a body that is binary or empty is encoded, and the attribute
// `waybill-encoding` says how. The headers that the URL's option `attributes` lists become attributes of their own, and
// all others go into `waybill-headers` as one JSON object.

#include "brokers/aws/aws_entry.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "http/webhook_signature.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/limits.hpp"

namespace waybill::brokers::aws {
namespace {

constexpr std::string_view kOtherHeadersAttribute = "waybill-headers";
constexpr std::string_view kBodyEncodingAttribute = "waybill-encoding";
constexpr std::size_t kMaxUserChosenAttributes = 8;  // The two above make it ten.

/// SQS takes no empty text, and only the characters of XML 1.0, which exclude U+FFFE, U+FFFF and most control
/// characters. SNS is held to the same, since it passes messages to queues.
bool is_valid_sqs_text(std::string_view text) {
  const auto is_control = [](unsigned char c) { return c < ' ' && c != '\t' && c != '\n' && c != '\r'; };
  return !text.empty() && std::ranges::none_of(text, is_control) && utf8_length(text) &&
         text.find("\xEF\xBF\xBE") == std::string_view::npos && text.find("\xEF\xBF\xBF") == std::string_view::npos;
}

bool is_attribute_name(std::string_view name) {
  static constexpr PlainCharacters kPlain("");
  const std::string lower = detail::folded(name);
  return name.size() <= 256 && std::ranges::all_of(name, [](char c) { return kPlain.has(c) && c != '~'; }) &&
         ("." + lower + ".").find("..") == std::string::npos && !lower.starts_with("aws.") &&
         !lower.starts_with("amazon.") && name != kOtherHeadersAttribute && name != kBodyEncodingAttribute;
}

/// An id that AWS would refuse is hashed. Cutting it could make two events one, and the second would be dropped.
std::string valid_or_hashed_id(const std::string& id) {
  if (!id.empty() && id.size() <= 128 && std::ranges::all_of(id, [](char c) { return c > ' ' && c <= '~'; })) return id;
  return transports::digest_of(id);
}

}  // namespace

std::size_t BatchEntry::bytes() const {
  std::size_t sum = body.size();
  for (const auto& [name, value] : attributes) sum += name.size() + std::string_view{"String"}.size() + value.size();
  return sum;
}

BatchEntryWriter::BatchEntryWriter(const Options& options)
    : always_sets_group_id_(options.given("group_id") && !options.text("group_id").empty()) {
  std::string_view list = options.text("attributes");
  if (!options.given("attributes") && options.text("mode") != "binary") list = "id,content-type,traceparent";
  while (!list.empty())
    if (!is_attribute_name(attribute_names_.emplace_back(detail::trim(detail::cut_word(list, ',')))))
      throw ConfigError("attributes: '" + printable_line(attribute_names_.back()) +
                        "' is reserved, or not a valid name in AWS");
  if (attribute_names_.size() > kMaxUserChosenAttributes)
    throw ConfigError("attributes takes at most 8 names: AWS allows 10, and Waybill needs 2 of them");
}

BatchEntry BatchEntryWriter::write(std::size_t tag, const Message& message) const {
  BatchEntry entry{.tag = tag};
  if (is_valid_sqs_text(message.body)) {
    entry.body = message.body;
  } else {
    entry.body = message.body.empty() ? "-" : base64_encode(message.body);
    entry.attributes.emplace_back(kBodyEncodingAttribute, message.body.empty() ? "empty" : "base64");
  }
  nlohmann::json others;
  for (const auto& header : message.headers) {
    if (std::ranges::find(attribute_names_, header.first) == attribute_names_.end() ||
        !is_valid_sqs_text(header.second))
      others[header.first] = header.second;
    else if (std::ranges::none_of(entry.attributes, [&](const auto& one) { return one.first == header.first; }))
      entry.attributes.push_back(header);
  }
  if (!others.empty())
    entry.attributes.emplace_back(
        kOtherHeadersAttribute, others.dump(-1, ' ', /*ensure_ascii=*/true, nlohmann::json::error_handler_t::replace));
  const bool is_fifo = message.topic.ends_with(".fifo");
  if (is_fifo || always_sets_group_id_) entry.group_id = valid_or_hashed_id(message.key);
  if (is_fifo) entry.deduplication_id = valid_or_hashed_id(message.id);
  return entry;
}

}  // namespace waybill::brokers::aws
