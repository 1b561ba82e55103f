#pragma once
// Helpers that build JSON objects and serialize them for the output of the `waybill` command.

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "core/internal/json_members.hpp"

namespace waybill::cli {

using detail::push_object;
using detail::set_members;
using JsonMembers = detail::Members<nlohmann::ordered_json>;

[[nodiscard]] nlohmann::ordered_json json_object(JsonMembers members);
/// These return one line. Invalid UTF-8, which stored texts may hold, is replaced.
[[nodiscard]] std::string json_text(const nlohmann::ordered_json& object);
[[nodiscard]] std::string object_text(JsonMembers members);

}  // namespace waybill::cli
