#pragma once
// Finds the sources that the command line or the configuration file names for a store. A source is a broker's topic or
// queue, or a database's log (binlog or WAL), whose messages are read and stored as events.

#include <span>

#include "session.hpp"
#include "waybill/transports/sources.hpp"

namespace waybill::cli {

#ifdef WAYBILL_WITH_LOG
inline constexpr bool kWithChangeLog = true;
#else
inline constexpr bool kWithChangeLog = false;
#endif

/// A source whose URL has been read: a broker or a database's log.
struct ResolvedSource {
  std::string name{};
  BrokerSourceOptions options{};
  std::shared_ptr<const IChangeLog> change_log{};  ///< The pointer is null for a broker.

  /// Throws ConfigError.
  [[nodiscard]] Source source() const;
  [[nodiscard]] RereadResult reread(const SourceContext& context, const std::function<bool()>& goes_on) const;
};

/// Returns a source for each of the `urls`, or if there is none for each [[source]] of the store, with a copy of
/// `options`. `check`, unless it is empty, is called for each. A ConfigError, also one of `check`, gets the source's
/// URL in front, unless `urls` has just that one.
[[nodiscard]] std::vector<ResolvedSource> resolve_sources(const Session& store, std::span<const std::string> urls,
                                                          const BrokerSourceOptions& options = {},
                                                          const std::function<void(const ResolvedSource&)>& check = {});
/// Returns ResolvedSource::source() for each of resolve_sources().
[[nodiscard]] std::vector<Source> sources_to_run(const Session& store, std::span<const std::string> urls,
                                                 const BrokerSourceOptions& options = {});
/// Returns the names of the store's [[source]]s, which its health expects to be read. One whose URL can't be understood
/// here, as when a variable is not set, is left out.
[[nodiscard]] std::vector<std::string> expected_sources(const Session& store);
/// Returns whether the URL is that of a database with a log, even if this build can't follow it.
[[nodiscard]] bool is_change_log_url(std::string_view url);

}  // namespace waybill::cli
