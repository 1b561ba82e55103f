#pragma once
// Parses the URL options that the logs of all servers have in common.

#include <span>
#include <vector>

#include "waybill/change_log.hpp"
#include "waybill/registry.hpp"

namespace waybill::logs {

/// The parsed URL of a source that follows a log.
struct LogOptions {
  Options url_options;  ///< All options of the URL.
  Url store_url{};      ///< The same URL with only the options that a store on that server accepts.
  IChangeLog::Settings settings{};
  TableModel model{};
  /// The name under which the position is saved. On PostgreSQL it also names the replication slot.
  std::string slot{};
  std::string publication{};       ///< Only PostgreSQL has one.
  bool reads_existing_rows{true};  ///< Whether the first start delivers the rows that the table already has.
  std::string database{};
  std::string address{};  ///< The server's hosts and ports, or its socket, as the URL has them.
};

/// Returns the options of a log: the common ones, its `own`, and those of the `store` that concern the connection.
[[nodiscard]] std::vector<OptionSpec> log_option_specs(std::span<const OptionSpec> own,
                                                       std::span<const OptionSpec> store);
/// `kind` begins the source's name, whichever of its schemes the URL has. Throws ConfigError.
[[nodiscard]] LogOptions read_log_options(const std::string& kind, const Url& url, const OpenContext& context,
                                          std::span<const OptionSpec> specs, std::span<const OptionSpec> store);

/// Returns the registry's entry for a `Log`, which is made of its LogOptions and the OpenContext.
template <class Log>
[[nodiscard]] FactoryRegistry<IChangeLog>::Entry log_registry_entry(const std::string& scheme,
                                                                    std::span<const OptionSpec> store) {
  static const auto& specs = *new auto(log_option_specs(Log::kOwnOptions, store));
  const auto open = [store](const Url& url, const OpenContext& context) {
    return std::make_unique<Log>(read_log_options(Log::kKind, url, context, specs, store), context);
  };
  return {open, scheme + "://USER@HOST[:PORT]/DATABASE", Log::kSummary, specs};
}

/// Each of the next two is defined only if Waybill is built with that database's store.
[[nodiscard]] FactoryRegistry<IChangeLog>::Entry mysql_log(const std::string& scheme);
[[nodiscard]] FactoryRegistry<IChangeLog>::Entry postgres_log(const std::string& scheme);

}  // namespace waybill::logs
