#pragma once
// Reads a request's query parameters, or the members of its JSON body. Each function throws a ConfigError that names
// the parameter and says what to write.

#include <initializer_list>
#include <nlohmann/json_fwd.hpp>

#include "api.hpp"
#include "waybill/admin.hpp"

namespace waybill::cli::api {

using server::Fields;
using Names = std::initializer_list<std::string_view>;

/// Refuses a parameter that is empty, is given twice, or is neither in `own` nor, `with_filter`, a search term.
void check_names(const Fields& parameters, Names own, bool with_filter = false);
/// Makes a search of the parameters that are search terms.
[[nodiscard]] Search read_search(const Fields& parameters, const Context& context);

[[nodiscard]] std::optional<std::string> read_text(const Fields& parameters, std::string_view name);
[[nodiscard]] bool read_flag(const Fields& parameters, std::string_view name);
struct Count {
  std::size_t least{0};
  std::size_t most{0};
  std::size_t otherwise{0};  ///< A request without the parameter gets this value.
};
[[nodiscard]] std::size_t read_number(const Fields& parameters, std::string_view name, const Count& count);

/// Returns the members of a flat JSON object, after check_names().
[[nodiscard]] Fields read_body(const std::string& body, Names known);
/// Reads a body that selects events by `event_no`, `filter` or `all`. Sets `audited` to that selection.
[[nodiscard]] ChangeRequest read_change(const Context& context, const std::string& body, Names known,
                                        nlohmann::ordered_json& audited);

/// Answers with the object. Invalid UTF-8, which stored texts may hold, is replaced.
[[nodiscard]] HttpResponse object_response(const nlohmann::ordered_json& object);

}  // namespace waybill::cli::api
