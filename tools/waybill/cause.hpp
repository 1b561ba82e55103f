#pragma once
// What failures have in common that differ only in ids and times.

#include <string>

#include "waybill/glance.hpp"

namespace waybill::cli {

/// The event's reason with a `*` for each id, number, time and mail address; status and error codes stay. As a glob it
/// matches the reason: `HTTP 422: order 4711 is unknown` is `HTTP 422: order * is unknown`.
[[nodiscard]] std::string cause_of(const Glance& event);

}  // namespace waybill::cli
