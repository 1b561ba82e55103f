#pragma once
// Finds the settings that defeat a URL's security options. They give warnings and not errors, so that existing
// configurations keep working.

#include <string_view>
#include <vector>

#include "waybill/finding.hpp"

namespace waybill {
class IEventRepository;
}

namespace waybill::cli {

struct CommonOptions;

/// Returns warnings of the check `security`, which show no secret. A bad URL has none.
[[nodiscard]] std::vector<Finding> find_security_weaknesses(std::string_view text);

/// The same for each route, source and subscription of the configuration, and for the routes that relays have noted in
/// the store, as far as those show their options. Throws StorageError.
[[nodiscard]] std::vector<Finding> find_security_weaknesses(const CommonOptions& common, IEventRepository& store);

}  // namespace waybill::cli
