#pragma once
// The verbs about running relays.

#include "verb.hpp"

namespace waybill::cli {

Action define_pause(CLI::App& app, Session& session);
Action define_resume(CLI::App& app, Session& session);
Action define_try(CLI::App& app, Session& session);
Action define_who(CLI::App& app, Session& session);

}  // namespace waybill::cli
