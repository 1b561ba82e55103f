#pragma once
// The interface through which a command such as `waybill relay` has its stores and transports traced, and its metrics
// exported, with OpenTelemetry.

#include <functional>
#include <memory>
#include <string>

#include "waybill/event_repository.hpp"
#include "waybill/transport.hpp"

namespace waybill::server {
class MetricsPage;
}

namespace waybill::cli {

/// The base class does nothing; otlp/ has the one that exports. Thread-safe. It must outlive all that it returns.
class Observer {
 public:
  using WriteMetrics = std::function<void(server::MetricsPage&)>;

  virtual ~Observer() = default;

  /// With spans for append and claim. The result is an IEventRepository only, whatever else `store` is.
  [[nodiscard]] virtual std::unique_ptr<IEventRepository> trace_store(std::unique_ptr<IEventRepository> store) {
    return store;
  }
  /// With spans for deliveries.
  [[nodiscard]] virtual std::unique_ptr<ITransport> trace_route(const std::string& /*name*/,
                                                                std::unique_ptr<ITransport> transport) {
    return transport;
  }
  [[nodiscard]] virtual bool wants_metrics() const { return false; }
  /// Exports in the background while the result lives; its end sends what is left. `write` may be empty, and is only
  /// called if wants_metrics().
  [[nodiscard]] virtual std::shared_ptr<void> start_exporting(const WriteMetrics& /*write*/) { return nullptr; }
};

}  // namespace waybill::cli
