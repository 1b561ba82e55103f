#pragma once
// A dry run of the transports: to find what is wrong with a URL while a relay that uses it still runs.

#include <functional>
#include <memory>
#include <string>

#include "waybill/transports/builtin.hpp"

namespace waybill {

/// Hears where a transport would listen: `tcp://ADDRESS:PORT`, or `ipc://PATH`, which is taken while somebody has a
/// flock(2) on `PATH.lock`. May throw ConfigError.
using WouldListen = std::function<void(const std::string& endpoint)>;

/// As register_builtin_transports(), but these are only for being opened. They read the same files and throw the same
/// errors; they leave their endpoints alone and write nothing to the store.
void register_trial_transports(TransportRegistry& registry, const WouldListen& would_listen,
                               std::shared_ptr<const HandlerMap> handlers = {});

}  // namespace waybill
