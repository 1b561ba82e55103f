// Loads an optional shared library at run time with dlopen(), and names the package to install if it is missing.

#include "core/internal/shared_library.hpp"

#include <dlfcn.h>

#include <utility>

#include "waybill/error.hpp"

namespace waybill::detail {

SharedLibrary::SharedLibrary(std::string soname, const std::string& package)
    : soname_(std::move(soname)), handle_(::dlopen(soname_.c_str(), RTLD_NOW | RTLD_LOCAL)) {
  if (handle_ == nullptr)
    throw ConfigError("this URL needs " + soname_ + "; install the package " + package + " (" + ::dlerror() + ")");
}

void* SharedLibrary::address_of(const char* name) const {
  void* found = ::dlsym(handle_, name);
  if (found == nullptr) throw ConfigError(soname_ + " is too old: it lacks " + name);
  return found;
}

}  // namespace waybill::detail
