#pragma once
// Creates the `Observer` that exports to OpenTelemetry. It wraps stores and transports in decorators, which record a
// span for each event that is appended, claimed or delivered.

#include <memory>

#include "otlp/settings.hpp"
#include "relay/observer.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::otlp {

/// Contacts nobody before its start_exporting(). Throws ConfigError.
[[nodiscard]] std::unique_ptr<cli::Observer> open_observer(Settings settings, const LogSink& log);

}  // namespace waybill::otlp
