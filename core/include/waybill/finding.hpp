#pragma once
// The result type of diagnostic checks, such as those of `waybill doctor` and `waybill setup`.

#include <string>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// Holds the result of one check, which `waybill doctor` prints as one line.
struct Finding {
  enum class Level { ok, warning, error };  ///< The values are the exit statuses of `doctor`: 0, 1 and 2.
  Level level{Level::ok};
  std::string name;    ///< The name is short and stable, such as `schema` or `claim-plan`.
  std::string detail;  ///< The detail says what the check found.
  std::string advice;  ///< The advice says what to do, and is empty when the level is `ok`.
};

}  // namespace waybill
