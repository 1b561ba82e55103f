#pragma once
// The step of a salvage (sqlite_salvage.hpp) that inserts the readable rows of the rebuilt tables into the draft, and
// adds the views and triggers.

#include "features/salvage/sqlite_draft.hpp"
#include "features/salvage/sqlite_lost_rows.hpp"
#include "features/salvage/sqlite_plan.hpp"

namespace waybill::sqlite::salvage {

/// Call it in a transaction on a draft that has only the tables which the plan copies. `reader` has read the
/// definitions. `marked_id` is the last event id that the file's mark knows, or 0.
void rebuild(const RawFile& damaged, BtreeReader& reader, const SalvagePlan& plan, DraftDatabase& draft,
             std::int64_t marked_id, LostRows& lost);

}  // namespace waybill::sqlite::salvage
