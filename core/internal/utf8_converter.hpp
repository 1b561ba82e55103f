#pragma once
// Converts text of another encoding to UTF-8, with iconv. This header is internal.

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// Converts one text, piece by piece. Thread-confined.
class Utf8Converter {
 public:
  /// `encoding` is a name for iconv_open().
  explicit Utf8Converter(const std::string& encoding);

  /// Returns whether this system knows the encoding. Call convert() only if it does.
  [[nodiscard]] bool is_open() const { return handle_ != nullptr; }

  /// Converts the whole characters at the front of `bytes` that fit into `room`, and removes from both what it has
  /// used. Returns false if it has stopped at bytes that are invalid in the encoding. Empty `bytes` mean the end of the
  /// text, at which some encodings give a letter that they have held back for its accent.
  bool convert(std::string_view& bytes, std::span<char>& room);

 private:
  std::unique_ptr<void, int (*)(void*)> handle_;
};

}  // namespace waybill::detail
