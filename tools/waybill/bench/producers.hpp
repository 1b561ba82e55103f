#pragma once
// Many producers in one process.

#include <filesystem>

#include "context.hpp"

namespace waybill::bench {

/// Events per second of so many threads that append one at a time through one Appender.
[[nodiscard]] double through_appender(Context& context, const std::filesystem::path& file, std::size_t producers,
                                      std::size_t count);

}  // namespace waybill::bench
