#pragma once
// Notes of the store that hold JSON, and that several processes change. Another version may have written them: what is
// missing, or of another type, reads as empty.

#include <cstdint>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/event_repository.hpp"

namespace waybill::cli {

/// null when there is none.
[[nodiscard]] nlohmann::json read_json_note(IEventQueries& store, std::string_view name);
/// Atomic: `edit` runs again when somebody else was faster. Writes nothing when it changes nothing.
void edit_json_note(IEventQueries& store, std::string_view name, const std::function<void(nlohmann::json&)>& edit);

/// null when it is not there.
[[nodiscard]] const nlohmann::json& member_at(const nlohmann::json& object, std::string_view key);
/// To be written to; both are made objects if they are none.
nlohmann::json& object_at(nlohmann::json& object, const std::string& key);
[[nodiscard]] std::string text_at(const nlohmann::json& object, const std::string& key);
[[nodiscard]] std::uint64_t count_at(const nlohmann::json& object, const std::string& key);
[[nodiscard]] std::optional<Timestamp> time_at(const nlohmann::json& object, const std::string& key);
[[nodiscard]] Duration duration_at(const nlohmann::json& object, const std::string& key);

}  // namespace waybill::cli
