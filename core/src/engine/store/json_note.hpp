#pragma once
// Reads and changes notes that hold JSON and are shared by several processes. Another version of
// Waybill may have written an entry, so a member that is missing or has another type reads as empty, and never throws.

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "core/internal/json_members.hpp"
#include "core/internal/notes.hpp"

namespace waybill {

using detail::push_object;
using detail::set_members;

[[nodiscard]] nlohmann::json json_object(detail::Members<nlohmann::json> members);
[[nodiscard]] nlohmann::json parse_json_note(std::string_view text);
[[nodiscard]] std::string json_note_text(const nlohmann::json& value);
/// The note reads as null if it is missing or damaged. An edit that leaves it null should return false.
template <class Name>
[[nodiscard]] constexpr Note<nlohmann::json, Name> json_note(Name name) {
  return {std::move(name), parse_json_note, json_note_text};
}

/// Returns null when the member does not exist.
[[nodiscard]] const nlohmann::json& member_at(const nlohmann::json& object, std::string_view key);
/// Returns the member `key` for writing. If `object` or the member is not a JSON object, it is replaced by an empty
/// one.
nlohmann::json& object_at(nlohmann::json& object, const std::string& key);
[[nodiscard]] std::string text_at(const nlohmann::json& object, std::string_view key);
[[nodiscard]] std::uint64_t count_at(const nlohmann::json& object, std::string_view key);
[[nodiscard]] std::optional<Timestamp> time_at(const nlohmann::json& object, std::string_view key);
[[nodiscard]] Duration duration_at(const nlohmann::json& object, std::string_view key);

}  // namespace waybill
