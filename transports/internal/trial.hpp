#pragma once
// Transports for a dry run, which checks a destination's URL while a relay that uses it is still running. This header
// is internal and not meant for users.

#include <functional>
#include <memory>
#include <string>

#include "waybill/transports/builtin.hpp"

namespace waybill {

/// The function is told where a transport would listen: `tcp://ADDRESS:PORT`, or `ipc://PATH`, which is in use while
/// somebody has a flock(2) on `PATH.lock`. It may throw ConfigError.
using WouldListen = std::function<void(const std::string& endpoint)>;

/// Works like register_builtin_transports(), but these transports may only be opened, not used. They read the same
/// files and throw the same errors, but leave their endpoints alone and write nothing to the store.
void register_trial_transports(TransportRegistry& registry, const WouldListen& would_listen,
                               std::shared_ptr<const HandlerMap> handlers = {});

}  // namespace waybill
