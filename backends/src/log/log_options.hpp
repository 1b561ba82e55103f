#pragma once
// What the URLs of all logs have in common.

#include <span>
#include <vector>

#include "waybill/change_log.hpp"
#include "waybill/registry.hpp"

namespace waybill::logs {

struct LogOptions {
  Options given;
  Url store_url{};  ///< The URL has only the options that a store on that server takes.
  IChangeLog::Settings settings{};
  TableModel model{};
  std::string slot{};
  bool reads_existing{true};
};

/// Returns the options of a log: the common ones, its `own`, and those of the `store` that concern the connection.
[[nodiscard]] std::vector<OptionSpec> log_option_specs(std::span<const OptionSpec> own,
                                                       std::span<const OptionSpec> store);
/// `kind` begins the source's name, whichever of its schemes the URL has. Throws ConfigError.
[[nodiscard]] LogOptions read_log_options(const std::string& kind, const Url& url, const OpenContext& context,
                                          std::span<const OptionSpec> specs, std::span<const OptionSpec> store);

/// Each is defined if its store is built.
[[nodiscard]] FactoryRegistry<IChangeLog>::Entry mysql_log(const std::string& scheme);
[[nodiscard]] FactoryRegistry<IChangeLog>::Entry postgres_log(const std::string& scheme);

}  // namespace waybill::logs
