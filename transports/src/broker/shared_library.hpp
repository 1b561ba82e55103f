#pragma once
// A broker's client library is loaded when a URL asks for it: a program that uses no Kafka needs no librdkafka on its
// machine, and pays for it with neither memory nor time to start.

#include <dlfcn.h>

#include <string>
#include <utility>

#include "waybill/error.hpp"

namespace waybill::brokers {

/// Thread-safe. A library is never unloaded, because these libraries leave threads and exit handlers behind.
class SharedLibrary {
 public:
  /// Throws ConfigError, which names the package to install.
  SharedLibrary(std::string soname, const std::string& package)
      : soname_(std::move(soname)), handle_(::dlopen(soname_.c_str(), RTLD_NOW | RTLD_LOCAL)) {
    if (handle_ == nullptr)
      throw ConfigError("this URL needs " + soname_ + "; install the package " + package + " (" + ::dlerror() + ")");
  }

  /// Throws ConfigError.
  template <class Pointer>
  [[nodiscard]] Pointer function(const char* name) const {
    void* found = ::dlsym(handle_, name);
    if (found == nullptr) throw ConfigError(soname_ + " is too old: it lacks " + name);
    return reinterpret_cast<Pointer>(found);
  }

 private:
  std::string soname_;
  void* handle_;
};

}  // namespace waybill::brokers

/// Declares a member with a library function's name and type, in a struct that begins with `SharedLibrary library`.
// NOLINTNEXTLINE(bugprone-macro-parentheses): it declares the name
#define WAYBILL_IMPORT(name) decltype(&::name) name = library.function<decltype(&::name)>(#name)
