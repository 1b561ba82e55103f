// Implements init_store() and open_store(), which turn a URL into a Store.

#include "waybill/backends/open.hpp"

#include <list>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/internal/store_url.hpp"
#include "waybill/backends/builtin.hpp"

namespace waybill {
namespace {

/// Implements Store::listen(). It passes the store's warnings and errors to the first listener, and keeps a few of them
/// while there is none. Thread-safe.
class BufferedStoreLog : public std::enable_shared_from_this<BufferedStoreLog> {
 public:
  void write(LogLevel level, std::string_view line) {
    constexpr std::size_t kMaxBufferedWarnings = 20;
    const std::lock_guard lock(mutex_);
    if (level == LogLevel::info) return;
    if (!listeners_.empty()) return listeners_.front()(level, line);
    // Errors get more room, so that warnings about a full buffer can't displace the report of a data loss.
    if (buffered_messages_.size() < (level == LogLevel::error ? 2 : 1) * kMaxBufferedWarnings)
      buffered_messages_.emplace_back(level, line);
  }

  std::shared_ptr<void> listen(LogSink log) {
    if (!log) return nullptr;
    const std::lock_guard lock(mutex_);
    for (const auto& [level, line] : std::exchange(buffered_messages_, {})) log(level, line);
    const auto own = listeners_.insert(listeners_.end(), std::move(log));
    return {this, [self = shared_from_this(), own](void*) {
              const std::lock_guard leaving(self->mutex_);
              self->listeners_.erase(own);
            }};
  }

 private:
  std::recursive_mutex mutex_;  ///< A program's log may use the store.
  std::list<LogSink> listeners_;
  std::vector<std::pair<LogLevel, std::string>> buffered_messages_;
};

/// Returns true the first time that this process initialises the store. A program that calls init_store() again may
/// have met damage, so the file must then be checked even if it was closed cleanly.
bool is_first_init(const Url& url) {
  static std::mutex mutex;
  static auto& paths = *new std::set<std::string>;  // A thread may come here while the process exits.
  const std::lock_guard lock(mutex);
  return paths.insert(url.path).second;
}

/// Opens one connection in `first_mode` and closes it again, which creates or checks the tables and reports errors
/// early. The Store that it returns opens each further connection in the mode of `context`.
Store make_store_from_url(std::string_view text, OpenContext context, OpenMode first_mode) {
  const auto log = std::make_shared<BufferedStoreLog>();
  if (!context.log) context.log = [log](LogLevel level, std::string_view line) { log->write(level, line); };
  BackendRegistry backends("store");
  register_builtin_backends(backends);
  const std::string ours = detail::as_store_url(text);
  backends.check(ours);
  Url url = Url::parse(ours);
  // Without a name, each connection would get a database of its own.
  if (url.scheme == "memory" && !url.has_authority && url.path.empty()) url.path = "store";
  const BackendRegistry::Factory& open = backends.entries().at(url.scheme).open;

  OpenContext first = context;
  first.mode = first_mode;
  first.trusts_clean_stop = first_mode == OpenMode::create && is_first_init(url);
  open(url, first);
  return Store([open, url, context] { return open(url, context); },
               [log](LogSink listener) { return log->listen(std::move(listener)); });
}

}  // namespace

Store init_store(std::string_view url, const OpenContext& context) {
  return make_store_from_url(url, context, OpenMode::create);
}

Store open_store(std::string_view url, const OpenContext& context) {
  return make_store_from_url(url, context, context.mode);
}

}  // namespace waybill
