#pragma once
// Every method of a store, in every way that takes a statement of its own.

#include "support/manual_clock.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/table_model.hpp"

namespace waybill::test {

/// Also with more blocked events in front than a claim looks at. For an empty store.
void claim_in_every_way(IEventRepository& store, ManualClock& clock);
void settle_in_every_way(IEventRepository& store, ManualClock& clock);
/// PREFIX1 to PREFIXcount, each once, claimed together; nothing else may be due.
std::vector<Settlement> fail_many(IEventRepository& store, const std::string& prefix, int count);
/// What people ask, and upkeep.
void ask_in_every_way(IEventRepository& store, ManualClock& clock);
/// And purges, at last in the background, where it leaves the connection. For an empty store.
void subscribe_in_every_way(IEventRepository& store, ManualClock& clock);
/// Uses each operation of write-once delivery, and appends with an id. The store must be empty.
void write_once_in_every_way(IEventRepository& store);
/// And purges. Also for an adopted table.
void finish_under_a_wrong_clock(IEventRepository& store, ManualClock& clock);
/// Tables without event numbers, without a status, with a key of two columns, with two filters, and with a row that
/// can't be marked. `adopt` opens a store as `init` does, and `run` is the user's program.
void adopt_in_every_way(const std::function<std::unique_ptr<IEventRepository>(const TableModel&)>& adopt,
                        const std::function<void(const std::string&)>& run);

}  // namespace waybill::test
