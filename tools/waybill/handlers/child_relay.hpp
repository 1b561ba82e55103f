#pragma once
// `waybill relay --handlers`: the relay as the child of a service whose handlers it calls.

#include "relay/relay_job.hpp"

namespace waybill::cli {

/// Takes the store and the handlers' route from the service, and then returns what `run` does. That is to run the relay
/// with the arguments and the session, which have been changed by then.
[[nodiscard]] int run_for_service(RelayArguments& arguments, Session& session, const std::function<int()>& run);

}  // namespace waybill::cli
