// Answers the monitoring endpoints /metrics, /livez and /readyz.

#include "metrics/watch_pages.hpp"

#include "metrics/store_figures.hpp"

namespace waybill::server {

std::optional<HttpResponse> WatchPages::answer(const HttpRequest& request) const {
  const bool known = request.path == "/metrics" || request.path == "/livez" || request.path == "/readyz";
  if (!known) return std::nullopt;
  if (request.method != "GET" && request.method != "HEAD")
    return HttpResponse{.status = 405, .body = "only GET\n", .headers = {{"Allow", "GET"}}};
  if (request.path == "/metrics") return metrics(request);
  if (request.path == "/livez") return HttpResponse{200, "alive\n"};
  const std::string problem = callbacks_.readiness_problem();
  return problem.empty() ? HttpResponse{200, "ready\n"} : HttpResponse{503, problem + "\n"};
}

HttpResponse WatchPages::metrics(const HttpRequest& request) const {
  if (access_) {
    const auto checked = access_->check(request, Role::read);
    if (const auto* refused = std::get_if<HttpResponse>(&checked)) return *refused;
  }
  MetricsPage page;
  callbacks_.write_metrics(page);
  write_process_metrics(page);
  return {200, page.text(), "text/plain; version=0.0.4; charset=utf-8"};
}

}  // namespace waybill::server
