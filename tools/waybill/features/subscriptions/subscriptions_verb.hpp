#pragma once
// Declares the subcommands ("verbs") `waybill subscriptions` and `waybill replay`.

#include "verb.hpp"

namespace waybill::cli {

Action define_subscriptions(CLI::App& app, Session& session);
Action define_replay(CLI::App& app, Session& session);

}  // namespace waybill::cli
