#pragma once
// Detects the character encoding of an input, and converts it to UTF-8 with iconv.

#include <memory>

#include "transports/internal/byte_source.hpp"

namespace waybill::input {

/// Returns whether it is one of the names that `iconv -l` lists.
[[nodiscard]] bool is_encoding(const std::string& name);

/// Returns a source that converts the bytes to UTF-8, or nullptr if they need no change. An encoding that the first
/// bytes reveal wins over the one that is `named`, which may be empty. Throws FormError for a kind of file that is not
/// text. The result's read() throws it for bytes that are invalid in the encoding.
[[nodiscard]] std::unique_ptr<ISource> decoding(Window& bytes, const std::string& named);

/// Throws FormError unless the text is UTF-8, because an encoding without a byte-order mark cannot be guessed.
void require_utf8(std::string_view text, std::uint64_t line);
/// Throws FormError when the line begins an object in another encoding than that of the lines before it.
void require_same_encoding(std::string_view text, std::uint64_t line);

}  // namespace waybill::input
