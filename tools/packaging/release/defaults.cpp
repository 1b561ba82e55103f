// A shared library that the portable build of waybill loads before all others, so that its getenv(), secure_getenv()
// and curl_easy_init() take the place of the real ones, which they then call. The bundled libraries are Debian's, and
// look for their modules and data at Debian's paths. This library leads them to the bundled files, and to the
// certificates of the system that it runs on.
//
// Environment variables could do most of that, but programs that waybill starts would inherit them, and load modules
// that were made for another C library. So getenv() answers with these defaults, and the environment stays as it is.

#include <curl/curl.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <iconv.h>
#include <nss.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

namespace {

/// Returns the function of that name in the libraries that were loaded after this one.
template <class Function>
Function* next_library_symbol(const char* name) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

/// Returns the path of `name` in lib/waybill. The text is never freed, because exit handlers still call getenv().
const char* bundled_file_path(const char* name) {
  Dl_info own{};
  ::dladdr(reinterpret_cast<const void*>(&bundled_file_path), &own);
  const std::string_view file = own.dli_fname;
  return (new std::string(std::string(file.substr(0, file.rfind('/') + 1)) + name))->c_str();
}

/// The system's file has the authorities that its operator has added or removed, so the bundled one comes last.
const char* find_ca_bundle() {
  for (const char* file : {"/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu, Alpine, Arch
                           "/etc/pki/tls/certs/ca-bundle.crt",                   // Red Hat, Amazon Linux
                           "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora
                           "/etc/ssl/ca-bundle.pem",                             // SUSE
                           "/etc/ssl/cert.pem"})
    if (::access(file, F_OK) == 0) return file;
  return bundled_file_path("ca-certificates.crt");
}

const char* default_for_variable(std::string_view name) {
  if (name == "SSL_CERT_FILE") {
    static const char* const authorities = find_ca_bundle();
    return authorities;
  }
  if (name == "TZDIR") {
    static const char* const zones =
        ::access("/usr/share/zoneinfo/UTC", F_OK) == 0 ? nullptr : bundled_file_path("zoneinfo");
    return zones;
  }
  if (name == "MARIADB_PLUGIN_DIR" || name == "OPENSSL_MODULES" || name == "SASL_PATH") {
    static const char* const modules = bundled_file_path("modules");
    return modules;
  }
  return nullptr;
}

char* value_or_default(char* value, const char* name) {
  return value != nullptr ? value : const_cast<char*>(default_for_variable(name));
}

/// Returns a path of the folder that is safe in a colon-separated list such as GCONV_PATH. If its own path has a colon,
/// the folder is opened, kept open, and named as /proc/self/fd/N.
std::string path_without_colon(const char* folder) {
  if (std::strchr(folder, ':') == nullptr) return folder;
  const int opened = ::open(folder, O_PATH | O_CLOEXEC);
  const int kept = ::fcntl(opened, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  ::close(opened);
  return "/proc/self/fd/" + std::to_string(kept);
}

/// Points iconv at the bundled conversion modules. glibc reads GCONV_PATH without calling this library's getenv(), but
/// only once. So the variable is really set, a dummy iconv_open() makes glibc read it, and the old value is put back.
void use_bundled_encodings() {
  constexpr const char* kVariable = "GCONV_PATH";
  const char* const given = std::getenv(kVariable);
  const std::optional<std::string> before = given != nullptr ? std::optional<std::string>(given) : std::nullopt;
  ::setenv(kVariable, path_without_colon(bundled_file_path("gconv")).c_str(), 1);
  ::iconv_close(::iconv_open("UTF-8", "ASCII"));
  if (before)
    ::setenv(kVariable, before->c_str(), 1);
  else
    ::unsetenv(kVariable);
}

[[gnu::constructor]] void initialize_bundled_defaults() {
  use_bundled_encodings();
  // Look up names only in files and DNS, which are built into the bundled C library. Other sources in the system's
  // nsswitch.conf would load modules that were made for the system's own C library.
  ::__nss_configure_lookup("hosts", "files dns");
  for (const char* database : {"passwd", "group", "services"}) ::__nss_configure_lookup(database, "files");
}

}  // namespace

#pragma GCC visibility push(default)
extern "C" {

char* getenv(const char* name) noexcept {
  static auto* const next = next_library_symbol<char*(const char*)>("getenv");
  return value_or_default(next(name), name);
}

char* secure_getenv(const char* name) noexcept {
  static auto* const next = next_library_symbol<char*(const char*)>("secure_getenv");
  return value_or_default(next(name), name);
}

/// Unlike OpenSSL, libcurl asks no variable for its authorities.
CURL* curl_easy_init() {
  static auto* const next = next_library_symbol<CURL*()>("curl_easy_init");
  static auto* const set = next_library_symbol<CURLcode(CURL*, CURLoption, ...)>("curl_easy_setopt");
  CURL* const easy = next();
  if (easy == nullptr) return nullptr;
  for (const CURLoption option : {CURLOPT_CAINFO, CURLOPT_PROXY_CAINFO}) set(easy, option, getenv("SSL_CERT_FILE"));
  return easy;
}

}  // extern "C"
#pragma GCC visibility pop
