#pragma once
// Serves the read-only dashboard and /check from inside a running relay. That matters most for a store in memory, which
// no other process can open.

#include "api/service.hpp"
#include "relay/relay_job.hpp"

namespace waybill::cli {

/// Nothing can be changed through it. A port for metrics is often open to other machines, and to all users of this
/// one. So without --listen-tokens payloads are never shown, and other machines get only the names that the metrics
/// have too. Thread-safe. The session and the figures must outlive it.
class RelayDashboard {
 public:
  /// Throws ConfigError.
  RelayDashboard(const Session& store, server::StoreFigures& figures, const RelayArguments& arguments);

  /// Returns nullopt for a path that is not its own.
  [[nodiscard]] std::optional<server::HttpResponse> answer(const server::HttpRequest& request) const;

 private:
  [[nodiscard]] server::HttpResponse answer_health_check(const server::HttpRequest& request) const;

  const Session& session_;
  const server::StoreFigures& figures_;
  const bool listens_on_loopback_;
  const server::Access access_;
  mutable server::StorePool stores_;
  api::Audit audit_;
  const AllowedDestinations destinations_{};
  const api::Service service_;
};

/// Returns who may see a relay's dashboard. Throws ConfigError for a file of tokens that can't be used.
[[nodiscard]] server::Access access_to_dashboard(const RelayArguments& arguments);

}  // namespace waybill::cli
