#pragma once
// The hash by which a relay identifies an aggregate in memory.

#include "core/internal/hash.hpp"

namespace waybill {

[[nodiscard]] constexpr std::uint64_t aggregate_hash(std::string_view type, std::string_view id) noexcept {
  return detail::fnv1a(id, detail::fnv1a({"\0", 1}, detail::fnv1a(type)));
}

}  // namespace waybill
