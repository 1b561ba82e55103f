// The outbox tables of other products, as their own sources define them.

#include "waybill/table_model.hpp"

namespace waybill {

std::vector<TableModel> product_layouts(std::string_view product) {
  if (product != "debezium") return {};
  TableModel model;
  model.table = "outboxevent";
  model.columns = {{"event_no", "id"},
                   {"aggregate_type", "aggregatetype"},
                   {"aggregate_id", "aggregateid"},
                   {"event_type", "type"},
                   {"event_payload", "payload"}};
  model.constants = {{"topic", "outbox.event.{aggregate_type}"}};
  return {model};
}

std::vector<std::string> product_names() { return {"debezium"}; }

}  // namespace waybill
