#pragma once
// Creates the transport that delivers events to handler functions in the application that started this relay as its
// child process (the "service"). See docs/contributing/handlers.md.

#include <memory>

#include "local/handler_pipe/open_calls.hpp"
#include "local/handler_pipe/parent_pipes.hpp"

namespace waybill::transports {

/// What the transports of all workers share. It must outlive them.
struct LinkedService {
  const ServiceHandlers& handlers;
  ParentPipes& pipes;
  OpenCalls& calls;
};

/// Passes events to the service's handlers in calls: aggregates side by side, and the events of one in turn.
[[nodiscard]] std::unique_ptr<ITransport> make_service_transport(LinkedService service);

}  // namespace waybill::transports
