#pragma once
// "Did you mean" hints for the error messages about unknown subcommands, flags, keys and URL schemes. A hint is only
// printed, and never acted on. Each function returns an empty text if it has no hint, as all do in the small build for
// devices (WAYBILL_SMALL).

#include <string>
#include <string_view>

#include "session.hpp"

namespace waybill::cli {

/// Takes a word that is no verb, but is one in other programs.
[[nodiscard]] std::string guess_for_verb(std::string_view word);
/// Takes the name, without dashes, of a flag that other programs have, or of a key of a [[route]].
[[nodiscard]] std::string guess_for_flag(std::string_view name, const CLI::App& app);
/// Takes the name of a flag or a key that is an option of a store's or a destination's URL.
[[nodiscard]] std::string guess_for_url_option(std::string_view name);
/// Takes a key that the configuration file has in the wrong section, or under the name that other programs give it.
[[nodiscard]] std::string guess_for_key(std::string_view key);
/// Takes an argument that lacks its flag.
[[nodiscard]] std::string guess_for_argument(const std::string& word, const CLI::App& app);
/// Takes a URL's scheme that this build does not know, but other programs may use.
[[nodiscard]] std::string guess_for_scheme(std::string_view scheme);
/// Takes what was given as an event's number, and may be an id or a status. `verb` is the one to be named with
/// --status. Throws StorageError.
[[nodiscard]] std::string hint_for_unknown_event(const std::string& number, IEventRepository& store,
                                                 std::string_view verb);

}  // namespace waybill::cli
