// Serializes JSON for the command's output, on one line and with invalid UTF-8 replaced.

#include "output/json_text.hpp"

#include <nlohmann/json.hpp>

namespace waybill::cli {

nlohmann::ordered_json json_object(JsonMembers members) { return detail::object_of(members); }

std::string json_text(const nlohmann::ordered_json& object) {
  return object.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

std::string object_text(JsonMembers members) { return json_text(json_object(members)); }

}  // namespace waybill::cli
