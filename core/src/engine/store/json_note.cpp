// Reads and edits notes (the rows of `waybill_note`) that hold JSON. A member that is missing or
// has the wrong type reads as empty, since another version of Waybill may have written the entry.

#include "engine/store/json_note.hpp"

#include <nlohmann/json.hpp>

namespace waybill {

nlohmann::json parse_json_note(std::string_view text) {
  nlohmann::json value = nlohmann::json::parse(text, nullptr, false);
  if (!value.is_structured()) value = nullptr;
  return value;
}

std::string json_note_text(const nlohmann::json& value) {
  return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

nlohmann::json json_object(detail::Members<nlohmann::json> members) { return detail::object_of(members); }

const nlohmann::json& member_at(const nlohmann::json& object, std::string_view key) {
  static const auto& none = *new nlohmann::json;
  const auto found = object.find(std::string{key});
  return found == object.end() ? none : *found;
}

nlohmann::json& object_at(nlohmann::json& object, const std::string& key) {
  if (!object.is_object()) object = nlohmann::json::object();
  nlohmann::json& member = object[key];
  if (!member.is_object()) member = nlohmann::json::object();
  return member;
}

std::string text_at(const nlohmann::json& object, std::string_view key) {
  const nlohmann::json& member = member_at(object, key);
  return member.is_string() ? member.get<std::string>() : std::string{};
}

std::uint64_t count_at(const nlohmann::json& object, std::string_view key) {
  const nlohmann::json& member = member_at(object, key);
  return member.is_number_unsigned() ? member.get<std::uint64_t>() : 0;
}

std::optional<Timestamp> time_at(const nlohmann::json& object, std::string_view key) {
  return parse_time(text_at(object, key));
}

Duration duration_at(const nlohmann::json& object, std::string_view key) {
  return parse_duration(text_at(object, key)).value_or(Duration{0});
}

}  // namespace waybill
