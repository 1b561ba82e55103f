#pragma once
// Declares the subcommands ("verbs") that control running relays: `pause`, `resume`, `try` and `who`.

#include "verb.hpp"

namespace waybill::cli {

constexpr const char* kNoRelayListedAdvice =
    "`waybill who` lists no running relay: start one, unless one runs on a schedule";

/// Returns who runs this command, as a pause names them.
[[nodiscard]] std::string operator_name();

Action define_pause(CLI::App& app, Session& session);
Action define_resume(CLI::App& app, Session& session);
Action define_try(CLI::App& app, Session& session);
Action define_who(CLI::App& app, Session& session);

}  // namespace waybill::cli
