#include "audit.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "core/internal/quoting.hpp"
#include "waybill/error.hpp"
#include "waybill/time.hpp"

namespace waybill::cli::api {
namespace {

using Json = nlohmann::ordered_json;

std::string line_of(const Operation& operation) {
  return Json{{"time", format_time(SystemClock{}.now())},
              {"name", operation.caller},
              {"operation", operation.name},
              {"filter", Json::parse(operation.filter)},
              {"count", operation.count}}
      .dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace

Audit::Audit(std::string file, LogSink log) : file_(std::move(file)), log_(std::move(log)) {
  if (!file_.empty() && !append({})) throw ConfigError("can't write the audit file " + file_);
}

/// Opened for each line, so that the file may be moved away at any time. It has what operators search for, so
/// other users may not read it.
bool Audit::append(const std::string& line) {
  const int file = ::open(file_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
  if (file < 0) return false;
  const bool is_written = ::write(file, line.data(), line.size()) == static_cast<ssize_t>(line.size());
  return ::close(file) == 0 && is_written;
}

void Audit::tell(const Operation& operation) noexcept {
  try {
    const std::string line = printable_json(line_of(operation));
    const std::lock_guard lock(mutex_);
    const bool written = !file_.empty() && append(line + "\n");
    if (written || !log_) return;
    log_(file_.empty() ? LogLevel::info : LogLevel::error,
         (file_.empty() ? "audit: " : "the audit file can't be written: ") + line);
  } catch (const std::exception& error) {
    if (log_)
      log_(LogLevel::error, "audit: " + operation.caller + " did something that can't be told: " + error.what());
  }
}

}  // namespace waybill::cli::api
