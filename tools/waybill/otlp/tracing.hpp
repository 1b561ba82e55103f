#pragma once
// The observer that exports: decorators of store and transport, which make a span for each event of a call.

#include <memory>

#include "otlp/settings.hpp"
#include "relay/observer.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::otlp {

/// Contacts nobody before its start(). Throws ConfigError.
[[nodiscard]] std::unique_ptr<cli::Observer> open_observer(Settings settings, const LogSink& log);

}  // namespace waybill::otlp
