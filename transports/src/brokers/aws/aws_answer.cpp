// Parses the answers of SQS (JSON) and SNS (XML), and maps their error codes to kinds of receipts.

#include "brokers/aws/aws_answer.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "core/internal/error_marks.hpp"
#include "core/internal/text.hpp"

namespace waybill::brokers::aws {
namespace {

/// Returns the content of the next such element, and removes all up to its end. The elements that are read here have
/// no attributes and don't nest in themselves, so this needs no XML library.
std::string_view consume_xml_element(std::string_view& xml, const std::string& name) {
  const std::size_t begin = xml.find("<" + name + ">");
  const std::size_t end = xml.find("</" + name + ">", begin);
  const std::string_view content =
      end == std::string_view::npos ? "" : xml.substr(0, end).substr(begin + name.size() + 2);
  xml.remove_prefix(std::min(end, xml.size()));
  return content;
}

std::string element_text(std::string_view xml, const std::string& name) {
  constexpr std::array<std::pair<std::string_view, char>, 5> kEntities{
      {{"&lt;", '<'}, {"&gt;", '>'}, {"&amp;", '&'}, {"&quot;", '"'}, {"&apos;", '\''}}};
  std::string text;
  for (std::string_view rest = detail::trim(consume_xml_element(xml, name)); !rest.empty();) {
    const auto* entity = std::ranges::find_if(kEntities, [&](const auto& one) { return rest.starts_with(one.first); });
    text += entity == kEntities.end() ? rest.front() : entity->second;
    rest.remove_prefix(entity == kEntities.end() ? 1 : entity->first.size());
  }
  return text;
}

std::string member_text(const nlohmann::json& object, const std::string& name) {
  const auto found = object.find(name);
  if (found == object.end()) return {};
  if (found->is_boolean()) return found->dump();
  return found->is_string() ? found->get<std::string>() : "";
}

bool contains_any_of(const std::string& text, std::initializer_list<std::string_view> parts) {
  return std::ranges::any_of(parts, [&](std::string_view part) { return text.find(part) != std::string::npos; });
}

}  // namespace

std::string response_field(std::string_view answer, const std::string& name) {
  const auto json = nlohmann::json::parse(answer, nullptr, false);
  return json.is_object() ? member_text(json, name) : element_text(answer, name);
}

AwsError parse_error_response(long status, std::string_view answer) {
  const std::string type = response_field(answer, "__type");  // such as com.amazonaws.sqs#QueueDoesNotExist
  AwsError refusal{type.empty() ? response_field(answer, "Code") : type.substr(type.rfind('#') + 1),
                   response_field(answer, "message")};
  if (refusal.code.empty()) refusal.code = "HTTP " + std::to_string(status);
  if (refusal.message.empty()) refusal.message = response_field(answer, "Message");
  return refusal;
}

std::map<std::string, std::optional<AwsError>> parse_batch_results(std::string_view answer) {
  std::map<std::string, std::optional<AwsError>> results;
  const auto json = nlohmann::json::parse(answer, nullptr, false);
  for (const std::string list : {"Successful", "Failed"}) {
    const auto take = [&](const auto& field) {
      std::optional<AwsError>& result = results[field("Id")];
      if (list == "Failed") result = AwsError{field("Code"), field("Message"), field("SenderFault") == "true"};
    };
    if (json.contains(list)) {
      for (const nlohmann::json& member : json.at(list))
        take([&](const char* name) { return member_text(member, name); });
    } else if (std::string_view xml = answer; json.is_discarded()) {
      for (std::string_view members = consume_xml_element(xml, list); !members.empty();)
        take(
            [member = consume_xml_element(members, "member")](const char* name) { return element_text(member, name); });
    }
  }
  return results;
}

// Decides what an error means for the events, by parts of its code, since SQS and SNS spell their codes differently:
// - `no_topic`: this queue or topic takes nothing now, and its events wait.
// - `no_broker`: no request can succeed, because of the credentials or the clock.
// - `rejected`: AWS will never take this entry.
// - `suspect`: the whole request was refused because of some entry, so each is sent again alone.
ErrorClassification classify_aws_error(const AwsError& refusal) {
  using Kind = Receipt::Kind;
  const std::string code = detail::folded(refusal.code);
  const std::string message = detail::folded(refusal.message);
  // These come first because AWS calls them the sender's fault too, though nothing is wrong with the message.
  if (contains_any_of(code, {"throttl", "limitexceeded", "overlimit", "toomanyrequests", "http 429"}))
    return {Kind::no_topic, error_marks::kThrottledByAws};
  if (contains_any_of(code, {"kms"})) return {Kind::no_topic, error_marks::kKmsKeyUnusable};
  if (contains_any_of(code, {"accessdenied", "authorization"})) return {Kind::no_topic, "not authorized"};
  if (contains_any_of(code, {"queuedoesnotexist", "nonexistentqueue", "notfound"}))
    return {Kind::no_topic, error_marks::kNoSuchQueue};
  if (contains_any_of(code, {"requestexpired", "skewed"}) ||
      (contains_any_of(code, {"signature"}) && contains_any_of(message, {"signature expired", "not yet current"})))
    return {Kind::no_broker, error_marks::kClockDiffersFromAws};
  if (contains_any_of(code, {"token", "signature", "unrecognizedclient", "invalidsecurity", "accesskey"}))
    return {Kind::no_broker, "authentication failed"};

  const Kind bad = refusal.is_sender_fault_of_entry ? Kind::rejected : Kind::suspect;
  if (contains_any_of(code, {"toolong", "toolarge", "http 413"}) ||
      (contains_any_of(code, {"parameter"}) && contains_any_of(message, {"message too long", "must be shorter"})))
    return {bad, "the message is too large"};
  if (refusal.is_sender_fault_of_entry || contains_any_of(code, {"invalidmessagecontents"}))
    return {bad, "the message is invalid"};
  // An invalid parameter of a whole request may be the topic's ARN, and no event should die of that.
  return {Kind::no_topic, "not accepted"};
}

}  // namespace waybill::brokers::aws
