#pragma once
// Character encodings, by iconv.

#include <memory>

#include "waybill/transports/detail/byte_source.hpp"

namespace waybill::input {

/// Returns whether it is one of the names that `iconv -l` lists.
[[nodiscard]] bool is_encoding(const std::string& name);

/// Returns the bytes as UTF-8, or nullptr when they need no change. What their beginning shows wins over the encoding
/// that is `named`, which may be empty. Throws FormError for a kind of file that is no text; read() does for bytes that
/// the encoding does not have.
[[nodiscard]] std::unique_ptr<ISource> decoding(Window& bytes, const std::string& named);

/// Throws FormError unless the text is UTF-8, because an encoding without a byte-order mark cannot be guessed.
void require_utf8(std::string_view text, std::uint64_t line);
/// Throws FormError when the line begins an object in another encoding than that of the lines before it.
void require_same_encoding(std::string_view text, std::uint64_t line);

}  // namespace waybill::input
