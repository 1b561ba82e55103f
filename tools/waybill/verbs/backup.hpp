#pragma once
// `waybill backup` and `waybill restore`.

#include "verb.hpp"

namespace waybill::cli {

Action define_backup(CLI::App& app, Session& session);
Action define_restore(CLI::App& app, Session& session);

}  // namespace waybill::cli
