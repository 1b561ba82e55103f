#pragma once
// The example store of docs/reference/extending.md. The build takes its code from that page.

#include "waybill/store.hpp"

/// Returns a new, empty store.
[[nodiscard]] waybill::Store vector_store(std::shared_ptr<const waybill::IClock> clock);
