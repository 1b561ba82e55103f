#pragma once
// `waybill relay --handlers`. An application (the "service") that uses Waybill's package for Java, Python, Node.js or
// Go starts the relay as its child process. The relay delivers events by calling the application's handler functions
// over its standard input and output. See docs/contributing/handlers.md.

#include "relay/relay_job.hpp"

namespace waybill::cli {

/// Takes the store and the handlers' route from the service, and then returns what `run` does. That is to run the relay
/// with the arguments and the session, which have been changed by then.
[[nodiscard]] int run_as_child_of_service(RelayArguments& arguments, Session& session, const std::function<int()>& run);

}  // namespace waybill::cli
