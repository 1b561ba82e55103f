#pragma once
// Finds what undoes a URL's option of security. Such URLs were accepted once, so they are named and not refused.

#include <string_view>
#include <vector>

#include "waybill/finding.hpp"

namespace waybill {
class IEventQueries;
}

namespace waybill::cli {

struct CommonOptions;

/// Returns warnings of the check `security`, which show no secret. A bad URL has none.
[[nodiscard]] std::vector<Finding> weak_security(std::string_view text);

/// The same for each route, source and subscription of the configuration, and for the routes that relays have noted in
/// the store, as far as those show their options. Throws StorageError.
[[nodiscard]] std::vector<Finding> weak_security(const CommonOptions& common, IEventQueries& store);

}  // namespace waybill::cli
