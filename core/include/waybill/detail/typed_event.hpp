#pragma once
// Lets a header offer typed events without including nlohmann_json.

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// If the compiler calls this type incomplete, include waybill/typed.hpp.
template <class T>
struct TypedEvent;

}  // namespace waybill::detail
