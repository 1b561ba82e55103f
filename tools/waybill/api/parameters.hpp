#pragma once
// What a request may say, as query parameters or as the members of a JSON object. Each function throws ConfigError
// that names the parameter and says what to write.

#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

#include "api.hpp"
#include "search.hpp"

namespace waybill::cli::api {

using server::Fields;

/// Refuses what is neither in `own` nor, with_filter, a condition of read_search(); what is empty; what stands twice.
void check_names(const Fields& parameters, std::initializer_list<std::string_view> own, bool with_filter = false);

/// The conditions among the parameters: named as the columns, and status, aggregate, created_from, created_until,
/// min_retry_count, subscription, and those of search_terms(). Durations count from the store's now.
[[nodiscard]] Search read_search(const Fields& parameters, const Context& context);

[[nodiscard]] std::optional<std::string> read_text(const Fields& parameters, std::string_view name);
[[nodiscard]] bool read_flag(const Fields& parameters, std::string_view name);
struct Count {
  std::size_t least{0};
  std::size_t most{0};
  std::size_t otherwise{0};  ///< when nothing is said
};
[[nodiscard]] std::size_t read_number(const Fields& parameters, std::string_view name, const Count& count);

/// The members of a flat JSON object, after check_names().
[[nodiscard]] Fields read_body(const std::string& body, std::initializer_list<std::string_view> known);

}  // namespace waybill::cli::api
