#pragma once
// The sources of a store, as the command line or the configuration file names them.

#include <span>

#include "session.hpp"
#include "waybill/transports/sources.hpp"

namespace waybill::cli {

#ifdef WAYBILL_WITH_LOG
inline constexpr bool kWithLog = true;
#else
inline constexpr bool kWithLog = false;
#endif

/// A broker or a database's log.
struct ChosenSource {
  std::string name{};
  BrokerSourceOptions options{};
  std::shared_ptr<const IChangeLog> log{};  ///< The log is empty for a broker.

  /// Throws ConfigError.
  [[nodiscard]] Source source() const;
  [[nodiscard]] RereadResult reread(const SourceContext& context, const std::function<bool()>& goes_on) const;
};

/// Returns the sources of the URLs, or without any those of the file. Each gets a copy of `options`. `check` may be
/// empty. A ConfigError, also of `check`, names the source if that is one of the file.
[[nodiscard]] std::vector<ChosenSource> chosen_sources(const Session& store, std::span<const std::string> urls,
                                                       const BrokerSourceOptions& options = {},
                                                       const std::function<void(const ChosenSource&)>& check = {});
/// Does the same, and makes a Source of each.
[[nodiscard]] std::vector<Source> sources_to_run(const Session& store, std::span<const std::string> urls,
                                                 const BrokerSourceOptions& options = {});
/// Returns whether the URL is that of a database.
[[nodiscard]] bool names_log(std::string_view url);

}  // namespace waybill::cli
