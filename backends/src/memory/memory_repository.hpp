#pragma once
// Opens a connection to an in-memory database, for the store whose URL is `memory:`.

#include "waybill/backends/memory.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::in_memory {

/// Like make_memory_repository(), but the connection tells `log` of the events that its appends drop.
[[nodiscard]] std::unique_ptr<IEventRepository> connect(std::shared_ptr<MemoryDatabase> database, LogSink log);

}  // namespace waybill::in_memory
