#pragma once
// Reads the TOML file of `--config`. Its keys are the long names of flags, either at the top level or in a table named
// like the subcommand ("verb"). [table] describes an existing outbox table, each [[route]] says where events go, and
// each [[store]] is one of several stores.

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "session.hpp"
#include "verb.hpp"

namespace waybill::cli {

/// Holds the long names of a verb's options, so that the whole file can be checked whichever verb runs.
struct VerbNames {
  std::string_view verb;
  std::vector<std::string> options;
};

/// Returns the long names of an app's options, without `help` and `config`.
[[nodiscard]] std::vector<std::string> option_names(const CLI::App& app);

/// Gives each option that was not on the command line the value the file has for it: from [verb], else from the top
/// level, else from the table the verb also reads. Throws ConfigError, with file and line, for a file that can't be
/// read, a table or key no verb knows (naming the nearest) and a value that does not fit. [table], the
/// [[route]]s and the [[store]]s go to `common`, as choose_store() leaves them.
void apply_config(const std::string& path, const Verb& verb, std::span<const VerbNames> known, CLI::App& app,
                  CommonOptions& common);

}  // namespace waybill::cli
