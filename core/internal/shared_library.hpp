#pragma once
// Libraries that few users need are loaded at their first use: a program that uses no Kafka needs no librdkafka on its
// machine, and pays for it with neither memory nor time to start.

#include <string>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// Thread-safe. A library is never unloaded, because these libraries leave threads and exit handlers behind.
class SharedLibrary {
 public:
  /// Throws ConfigError, which names the package to install.
  SharedLibrary(std::string soname, const std::string& package);

  /// Throws ConfigError.
  template <class Pointer>
  [[nodiscard]] Pointer function(const char* name) const {
    return reinterpret_cast<Pointer>(address_of(name));
  }

 private:
  [[nodiscard]] void* address_of(const char* name) const;

  std::string soname_;
  void* handle_;
};

}  // namespace waybill::detail

/// Declares a member with a library function's name and type, in a struct that begins with `SharedLibrary library`.
// NOLINTNEXTLINE(bugprone-macro-parentheses): it declares the name
#define WAYBILL_IMPORT(name) decltype(&::name) name = library.function<decltype(&::name)>(#name)
