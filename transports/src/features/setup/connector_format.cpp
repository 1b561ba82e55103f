// Helps `waybill setup` take over from a Debezium connector. It reads the last records of the connector's Kafka topics,
// infers which converters wrote them, and chooses the `mode_option` in which Waybill writes the same format.

#include "waybill/transports/connector_format.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "brokers/durability.hpp"
#include "brokers/kafka/last_records.hpp"
#include "core/internal/quoting.hpp"
#include "waybill/transports/broker.hpp"
#ifdef WAYBILL_WITH_SHAPING
#include "features/shaping/shaping.hpp"
#endif

namespace waybill {
namespace {

using brokers::Message;

/// What a connector's converters make of a row.
struct DebeziumRecordFormat {
  std::string_view converters;     ///< Their description, for messages.
  std::string_view mode_option{};  ///< It is empty if Waybill can't write such records.
  std::string_view key_option{};   ///< The value that the URL's option `key` needs, or empty for its default.
};

constexpr DebeziumRecordFormat kStringConverterFormat{"StringConverter", "debezium"};
constexpr const char* kFormatsDocReference = " (docs/reference/other-outboxes.md)";

/// Infers the converters from a record's first bytes. JsonConverter puts quotes around a string, StringConverter does
/// not, and a key from an integer column has none with either. A payload is "expanded" if the router has parsed it into
/// a structure. A leading zero byte is the mark of a schema registry's format, such as Avro.
DebeziumRecordFormat detect_record_format(const Message& record, bool has_integer_key) {
  const auto has_schema = [](const std::string& text) {
    return text.starts_with('\0') ||
           (text.starts_with(R"({"schema":{"type":)") && text.find(R"(},"payload":)") != std::string::npos);
  };
  if (has_schema(record.key) || has_schema(record.body)) return {"a converter with schemas"};
  if (record.body.starts_with("Struct{")) return {"StringConverter with an envelope or an expanded payload"};
  const bool quotes_key = record.key.starts_with('"');
  if (!record.body.starts_with('"'))
    return quotes_key
               ? DebeziumRecordFormat{"JsonConverter with an expanded payload", "debezium", R"("{aggregate_id}")"}
               : kStringConverterFormat;
  if (quotes_key || has_integer_key) return {"JsonConverter", "debezium-json"};
  return {"StringConverter for keys and JsonConverter for values"};
}

/// Returns the latest record of Debezium's outbox router in each topic that matches the glob. Such a record has a body
/// and the header `id`. One with `ce_id` is a CloudEvent, which the router does not write.
std::map<std::string, Message> latest_debezium_records([[maybe_unused]] Url url,
                                                       [[maybe_unused]] const std::string& glob) {
  std::map<std::string, Message> latest;
#ifdef WAYBILL_WITH_KAFKA
#ifdef WAYBILL_WITH_SHAPING
  transports::check_and_remove_shaping(url);
#endif
  brokers::Settings settings = settings_of(brokers::kafka_broker(), brokers::Role::producer, url);
  run_password_command(settings);
  for (const Message& record : last_kafka_records(settings, glob)) {
    const auto has = [&](std::string_view name) {
      return std::ranges::any_of(record.headers, [&](const auto& header) { return header.first == name; });
    };
    if (has("id") && !has("ce_id") && !record.body.empty()) latest[record.topic] = record;
  }
#endif
  return latest;
}

void add_header_findings(const std::map<std::string, Message>& records, std::vector<Finding>& findings) {
  std::set<std::string> names;
  for (const auto& one : records)
    for (const auto& header : one.second.headers) names.insert(header.first);
  names.erase("id");
  if (std::erase_if(names, [](const std::string& name) { return name.starts_with("__debezium."); }) != 0)
    findings.push_back({Finding::Level::ok,
                        "connector-headers",
                        "the headers __debezium.context.* describe the connector, and end with it",
                        {}});
  std::string list;
  for (const std::string& name : names) list.append(list.empty() ? "" : ", ").append(name);
  if (list.empty()) return;
  findings.push_back({Finding::Level::warning, "headers",
                      printable_line("the connector also sends the headers " + list),
                      "if consumers need them, map each as columns.header.NAME in the description of the table "
                      "(docs/reference/existing-tables.md)"});
}

/// Says whether Waybill can write `form`, the format of the first topic. It is an error if another topic's differs.
Finding format_finding(const std::map<std::string, Message>& records, const DebeziumRecordFormat& form,
                       bool has_integer_key) {
  std::string seen = "topic '" + records.begin()->first + "' has records as of " + std::string{form.converters};
  for (const auto& [topic, record] : records)
    if (const DebeziumRecordFormat other = detect_record_format(record, has_integer_key);
        other.converters != form.converters)
      return {Finding::Level::error, "format",
              seen.append(", but '").append(topic).append("' as of ").append(other.converters),
              std::string{"add the mode= of this table's connector to the Kafka URL"} + kFormatsDocReference};
  if (!form.mode_option.empty())
    return {Finding::Level::ok, "format", seen + "; mode=" + std::string{form.mode_option} + " writes the same", {}};
  return {Finding::Level::error, "format", seen + ", which Waybill can't write",
          std::string{"prepare the consumers for another format, and add its mode= to the Kafka URL"} +
              kFormatsDocReference};
}

}  // namespace

ConnectorFormat survey_connector_format(std::string_view text, bool has_integer_key) {
  ConnectorFormat format{std::string{text}};
  Url url = Url::parse(text);
  if (url.scheme != "kafka" || url.path.empty()) return format;
  // If the topic comes from each event, look in the topics that the router uses by default.
  const std::string glob = url.path == "/{topic}" ? "outbox.event.*" : brokers::glob_of_address(url.path.substr(1));
  std::map<std::string, Message> records;
  std::string unseen = "no record of the connector can be read in " + glob;
  try {
    records = latest_debezium_records(url, glob);
  } catch (const TransportError& error) {
    unseen.append(" (").append(error.what()).append(")");
  }
  format.has_records = !records.empty();
  add_header_findings(records, format.findings);
  if (url.option("mode") != nullptr) return format;
  const DebeziumRecordFormat form =
      records.empty() ? kStringConverterFormat : detect_record_format(records.begin()->second, has_integer_key);
  const Finding assumed{Finding::Level::warning, "format", unseen + ", so StringConverter is assumed",
                        std::string{"compare the route with the connector's converters and route.topic.replacement"} +
                            kFormatsDocReference};
  format.findings.insert(format.findings.begin(),
                         records.empty() ? assumed : format_finding(records, form, has_integer_key));
  if (!form.mode_option.empty()) url.query.emplace_back("mode", form.mode_option);
  if (!form.key_option.empty() && url.option("key") == nullptr) url.query.emplace_back("key", form.key_option);
  format.url = url.to_string();
  return format;
}

}  // namespace waybill
