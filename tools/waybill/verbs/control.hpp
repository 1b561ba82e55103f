#pragma once
// Declares the subcommands ("verbs") that control running relays: `pause`, `resume`, `try` and `who`.

#include "verb.hpp"

namespace waybill::cli {

/// The wording allows for relays that deliver without being listed; see is_relay_listed().
constexpr const char* kNoRelayListedAdvice =
    "`waybill who` lists no running relay: start one, unless an unlisted one runs (device, drain, embedded)";

/// Returns who runs this command, as a pause names them.
[[nodiscard]] std::string operator_name();

Action define_pause(CLI::App& app, Session& session);
Action define_resume(CLI::App& app, Session& session);
Action define_try(CLI::App& app, Session& session);
Action define_who(CLI::App& app, Session& session);

}  // namespace waybill::cli
