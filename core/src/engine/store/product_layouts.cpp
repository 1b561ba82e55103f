// The built-in mappings ("layouts") for the outbox tables of Debezium, Spring Modulith, CAP and MassTransit. Each says
// which column holds which field of an event, so that users need not write a mapping for such a table (see
// docs/reference/existing-tables.md). A product has several layouts if its table comes in several variants.
//
// In a TableModel, `columns` maps a field of an event to a column of the product's table, `constants` gives fixed
// values to fields and settings, and `paths` says where a field is within a JSON column. `filter` is an SQL condition
// on the table `t`. The first layout of a product that fits the table is used, so the most specific one comes first.

#include <array>
#include <utility>

#include "waybill/table_model.hpp"

namespace waybill {
namespace {

/// The outbox event router's documented table, and that of Debezium's Quarkus extension, which adds a time. The
/// router reads the binary log, so neither has a status, and writers often delete a row in its own transaction. The
/// router sends a binary payload as bytes whatever they look like, and gives a key the type of its column.
std::vector<TableModel> debezium_layouts() {
  TableModel documented;
  documented.table = "outboxevent";
  documented.columns = {{"event_no", "id"},
                        {"aggregate_type", "aggregatetype"},
                        {"aggregate_id", "aggregateid"},
                        {"event_type", "type"},
                        {"event_payload", "payload"}};
  documented.constants = {
      {"topic", "outbox.event.{aggregate_type}"}, {"content_type", "application/octet-stream"}, {"key_type", "column"}};

  TableModel quarkus = documented;
  quarkus.table = "OutboxEvent";
  quarkus.columns.emplace("create_time", "timestamp");
  quarkus.order = "timestamp";
  quarkus.time_zone = "+00:00";  // Hibernate writes an Instant in UTC
  return {quarkus, documented};
}

/// Spring Modulith's event publication registry: one row for each event and listener. JPA makes the same columns as
/// the JDBC schema of its version, with a binary key and DATETIME for TIMESTAMP. The rows of other listeners are
/// work that the application still has to do.
std::vector<TableModel> modulith_layouts() {
  TableModel first;
  first.table = "EVENT_PUBLICATION";
  first.columns = {
      {"event_no", "ID"},        {"event_type", "EVENT_TYPE"},        {"event_payload", "SERIALIZED_EVENT"},
      {"remark", "LISTENER_ID"}, {"create_time", "PUBLICATION_DATE"}, {"published_time", "COMPLETION_DATE"}};
  first.constants = {{"header.__TypeId__", "{event_type}"}};  // Spring's JSON converters choose the class by it.
  first.filter = "t.LISTENER_ID = 'waybill'";
  first.order = "PUBLICATION_DATE";
  first.time_zone = "+00:00";

  // Modulith 2 takes a row for complete only when its status says so too. The time still decides, since only that has
  // an index and rows from Modulith 1 have no status. COMPLETION_ATTEMPTS counts a listener's calls and is left alone.
  TableModel second = first;
  second.columns.emplace("publish_status", "STATUS");
  second.status.succeeded = {"COMPLETED"};
  second.status.text = true;
  return {second, first};
}

/// DotNetCore.CAP writes the application's local time. ExpiresAt is when a delayed message is due, and also when CAP
/// deletes a row that is Succeeded or Failed. A row that waits for a retry is Scheduled and a dead one has no due time,
/// so CAP deletes nothing that is still owed. Its Kafka transport takes the key from a header, or else the Id.
/// CAP sets a delayed message's ExpiresAt only after the commit, so until then a header has to say when that is due.
std::vector<TableModel> cap_layouts() {
  TableModel model;
  model.table = "cap.published";
  model.columns = {{"event_no", "Id"},           {"event_type", "Name"},           {"topic", "Name"},
                   {"event_payload", "Content"}, {"event_headers", "Content"},     {"publish_status", "StatusName"},
                   {"retry_count", "Retries"},   {"next_retry_time", "ExpiresAt"}, {"create_time", "Added"}};
  model.paths = {{"event_payload", "$.Value"},
                 {"event_headers", "$.Headers"},
                 {"aggregate_id", "$.Headers.cap-kafka-key"},
                 {"delay", "$.Headers.cap-delaytime"}};
  model.constants = {{"while_delayed", "pass"}};  // Later events of the aggregate overtake a delayed one.
  // The lists are for pending, in progress, retrying, succeeded, dead and cancelled. `true` says that they are texts.
  model.status = {{"Scheduled", "Delayed", "Queued"}, {}, {}, {"Succeeded"}, {"Failed"}, {}, true};
  return {model};
}

/// MassTransit's table for Entity Framework Core, with and without MessageType, which later versions added. It keeps
/// the order within one OutboxId, but leaves a delay to the broker, where it holds nothing back. A row with an
/// InboxMessageId was written by a consumer, which sends it itself.
std::vector<TableModel> masstransit_layouts() {
  TableModel untyped;
  untyped.table = "OutboxMessage";
  untyped.columns = {{"event_no", "MessageId"},         {"aggregate_id", "OutboxId"}, {"topic", "DestinationAddress"},
                     {"event_payload", "Body"},         {"event_headers", "Headers"}, {"create_time", "SentTime"},
                     {"next_retry_time", "EnqueueTime"}};
  untyped.constants = {{"while_delayed", "pass"}};
  untyped.filter = "t.InboxMessageId IS NULL";
  untyped.time_zone = "+00:00";

  TableModel typed = untyped;
  typed.columns.emplace("event_type", "MessageType");

  // Consumers choose their deserializer by the content type. The forms without these columns serve the copies that
  // earlier versions of waybill have set up.
  const auto with_properties = [](TableModel model) {
    model.columns.insert({{"content_type", "ContentType"}, {"routing_key", "Properties"}});
    model.paths = {{"routing_key", "$.RMQ-RoutingKey or $.RabbitMQ-RoutingKey"}};
    return model;
  };
  return {with_properties(typed), typed, with_properties(untyped), untyped};
}

/// A table with the columns of biz_outbox_event that is not waybill's own, so that it is adopted like any other.
TableModel outbox_event_layout() {
  TableModel model;
  model.table = "biz_outbox_event";
  for (const std::string& name : model_columns()) model.columns.emplace(name, name);
  model.status = known_table("biz_message_event")->status;
  return model;
}

constexpr std::array<std::pair<std::string_view, std::vector<TableModel> (*)()>, 4> kProducts{
    {{"debezium", debezium_layouts},
     {"modulith", modulith_layouts},
     {"cap", cap_layouts},
     {"masstransit", masstransit_layouts}}};

}  // namespace

std::vector<TableModel> product_layouts(std::string_view product) {
  for (const auto& [name, layouts] : kProducts)
    if (name == product) return layouts();
  if (product == "biz_outbox_event") return {outbox_event_layout()};
  const TableModel* known = known_table(product);
  if (known == nullptr) return {};
  TableModel model = *known;
  model.time_zone.clear();  // Only waybill's own job queue is in the store's zone.
  return {model};
}

std::vector<std::string> product_names() {
  std::vector<std::string> names;
  names.reserve(kProducts.size());
  for (const auto& [name, layouts] : kProducts) names.emplace_back(name);
  return names;
}

}  // namespace waybill
