#pragma once
// Scheme -> factory, as a plain value built in `main`. Nothing registers itself.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/unknown_scheme.hpp"
#include "waybill/error.hpp"
#include "waybill/options.hpp"
#include "waybill/routing.hpp"
#include "waybill/table_model.hpp"
#include "waybill/telemetry.hpp"
#include "waybill/time.hpp"
#include "waybill/url.hpp"

namespace waybill {

enum class OpenMode {
  read_write,  ///< tables must be there and current
  read_only,   ///< questions only; works on a file one may not write
  create,      ///< `init`: creates or migrates the tables
};

class IEventRepository;

/// What a factory gets beside the URL.
struct OpenContext {
  OpenMode mode{OpenMode::read_write};
  std::shared_ptr<const IClock> clock;  ///< empty: the store's own
  LogSink log;                          ///< may be empty
  std::optional<TableModel> table{};    ///< of a store: a table of the user's that its configuration describes
  /// Of a transport: another connection to the relay's store, to replay from; may be empty.
  std::function<std::unique_ptr<IEventRepository>()> open_store{};
  RouteFilter routes{};  ///< of a transport: which of the store's events go to it; empty: all
  /// Of a transport: takes lines about each request and its answer, without secrets; empty unless somebody watches.
  std::function<void(std::string_view)> debug{};
  /// Of an HTTP transport: Standard Webhooks secrets to sign with, beside those that its URL names.
  std::vector<std::string> sign_secrets{};
  /// Of an HTTP transport: asked before each connection, with the IP address in digits; returns why it must not be
  /// made, or "". Where it is set, no proxy is used. May be empty.
  std::function<std::string(std::string_view address)> refuse_address{};
  /// Of a store with OpenMode::create: see SqliteOptions::trusts_clean_stop. init_store() sets it.
  bool trusts_clean_stop{false};
};

/// Copyable, thread-compatible. Add a scheme of your own with one `add()`.
template <class Interface>
class FactoryRegistry {
 public:
  using Factory = std::function<std::unique_ptr<Interface>(const Url&, const OpenContext&)>;
  struct Entry {
    Factory open;
    std::string usage;                      ///< `sqlite:PATH`
    std::string help;                       ///< one line
    std::span<const OptionSpec> options{};  ///< with static lifetime
    /// Of a transport: throws InvalidEvent if the URL gives that event no address. It opens nothing, and may be empty.
    std::function<void(const Url&, const Event&)> check_address{};
    /// Of a transport: throws ConfigError if `open` would refuse the URL. It connects to nothing, and may be empty.
    /// It is called before a subscription is stored.
    std::function<void(const Url&)> check_url{};
  };

  /// `kind` names the things in messages: "store", "transport".
  explicit FactoryRegistry(std::string kind) : kind_(std::move(kind)) {}

  /// Throws ConfigError when the scheme is taken.
  void add(const std::string& scheme, Entry entry) {
    if (std::erase(defaults_, scheme) > 0) entries_.erase(scheme);
    if (!entries_.emplace(scheme, std::move(entry)).second)
      throw ConfigError(kind_ + " scheme '" + scheme + "' is registered twice");
  }

  /// Adds an entry that gives way to an add() of the same scheme, whether that comes before or after.
  void add_default(const std::string& scheme, Entry entry) {
    if (entries_.emplace(scheme, std::move(entry)).second) defaults_.push_back(scheme);
  }

  [[nodiscard]] bool knows(std::string_view scheme) const { return entries_.find(scheme) != entries_.end(); }
  [[nodiscard]] const std::map<std::string, Entry, std::less<>>& entries() const { return entries_; }

  /// Throws ConfigError for a bad URL or an unknown scheme (listing those of this build), and what the factory throws.
  [[nodiscard]] std::unique_ptr<Interface> open(std::string_view text, const OpenContext& context = {}) const {
    const Url url = Url::parse(text);
    return entry_of(url).open(url, context);
  }

  /// Opens nothing. Throws ConfigError for a bad URL, an unknown scheme, an unknown or wrong option.
  void check(std::string_view text) const {
    const Url url = Url::parse(text);
    const Options options(url, entry_of(url).options);
  }

  /// Calls Entry::check_address. Throws ConfigError for a bad URL, too.
  void check_address(std::string_view text, const Event& event) const {
    const Url url = Url::parse(text);
    if (const Entry& entry = entry_of(url); entry.check_address) entry.check_address(url, event);
  }

  [[nodiscard]] std::string schemes() const {
    std::string list;
    for (const auto& [scheme, entry] : entries_) list += (list.empty() ? "" : ", ") + scheme;
    return list;
  }

 private:
  [[nodiscard]] const Entry& entry_of(const Url& url) const {
    const auto found = entries_.find(url.scheme);
    if (found != entries_.end()) return found->second;
    throw detail::UnknownScheme(url.scheme, "unknown " + kind_ + " scheme '" + url.scheme + "' in '" +
                                                redacted_with_unknown(url, {}) + "'; this build knows: " + schemes());
  }

  std::string kind_;
  std::map<std::string, Entry, std::less<>> entries_;
  std::vector<std::string> defaults_;
};

}  // namespace waybill
