#pragma once
// The error for a URL whose scheme this build lacks. This header is internal to Waybill and not meant for users.

#include <exception>
#include <string>
#include <utility>

#include "waybill/error.hpp"

namespace waybill::detail {

/// A ConfigError that names the scheme, so that the command can say which one was probably meant.
class UnknownScheme : public ConfigError {
 public:
  UnknownScheme(std::string scheme, const std::string& what) : ConfigError(what), scheme_(std::move(scheme)) {}
  [[nodiscard]] const std::string& scheme() const noexcept { return scheme_; }

 private:
  std::string scheme_;
};

/// Returns the error with `prefix` before its text. An UnknownScheme stays one.
[[nodiscard]] inline std::exception_ptr with_message_prefix(const std::string& prefix, const ConfigError& error) {
  if (const auto* unknown = dynamic_cast<const UnknownScheme*>(&error))
    return std::make_exception_ptr(UnknownScheme(unknown->scheme(), prefix + error.what()));
  return std::make_exception_ptr(ConfigError(prefix + error.what()));
}

}  // namespace waybill::detail
