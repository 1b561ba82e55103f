#pragma once
// Decompresses gzip, zlib and raw deflate data, with a limit on the size of the output.

#include <memory>
#include <optional>

#include "transports/internal/byte_source.hpp"

namespace waybill::input {

inline constexpr std::string_view kGzipMark = "\x1F\x8B";

/// Names the header and checksum around deflated data.
enum class Wrapper { gzip, zlib, none };

/// Returns a source whose read() throws FormError where the data is damaged or cut short.
/// It takes the inflated bytes from the borrowed `allowance`, and throws FormError when that is used up.
[[nodiscard]] std::unique_ptr<ISource> inflating(ISource& packed, Wrapper wrapper, std::size_t& allowance);
/// Inflates all at once. Returns nullopt as soon as more than `most` bytes have come out.
[[nodiscard]] std::optional<std::string> inflated(std::string_view packed, Wrapper wrapper, std::size_t most);

}  // namespace waybill::input
