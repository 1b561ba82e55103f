#pragma once

#include <string>

namespace waybill {

/// One line of `waybill doctor`.
struct Finding {
  enum class Level { ok, warning, error };  ///< in this order: the exit status of `doctor`
  Level level{Level::ok};
  std::string name;    ///< short and stable: `schema`, `claim-plan`
  std::string detail;  ///< what was seen
  std::string advice;  ///< what to do; empty when ok
};

}  // namespace waybill
