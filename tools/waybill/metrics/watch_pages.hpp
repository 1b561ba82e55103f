#pragma once
// These are the pages by which a running relay or server is monitored.

#include <functional>
#include <optional>
#include <string>

#include "metrics/prometheus.hpp"
#include "server/access.hpp"
#include "server/http_server.hpp"

namespace waybill::server {

/// Answers /metrics, /livez (the process runs) and /readyz (503 while it can't do its work). Thread-safe.
class WatchPages {
 public:
  /// Both are called from many threads at once.
  struct Sources {
    std::function<void(MetricsPage& page)> write_metrics;
    std::function<std::string()> readiness_problem;  ///< Returns why the work is not done, or an empty text.
  };
  /// With `access`, metrics are only for those who may read.
  explicit WatchPages(Sources sources, const std::optional<Access>& access = {})
      : callbacks_(std::move(sources)), access_(access ? std::optional(access->copy_for_metrics()) : std::nullopt) {}

  /// Returns nullopt for a request of any other path.
  [[nodiscard]] std::optional<HttpResponse> answer(const HttpRequest& request) const;

 private:
  [[nodiscard]] HttpResponse metrics(const HttpRequest& request) const;

  Sources callbacks_;
  std::optional<Access> access_;
};

}  // namespace waybill::server
