// The dashboard's files. They tell nothing, so anybody may have them; what they show comes from the API.

#include <array>
#include <functional>

#include "api.hpp"
#include "dashboard.hpp"

namespace waybill::cli::api {
namespace {

const char* media_type_of(std::string_view name) {
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : "text/javascript; charset=utf-8";
}

/// The browser asks each time, and gets the text only when it is another one.
HttpResponse answer(const HttpRequest& request, std::string_view text, const char* type) {
  const std::string tag = '"' + std::to_string(std::hash<std::string_view>{}(text)) + '"';
  const bool has_it = request.header("If-None-Match") == tag;
  HttpResponse response{has_it ? 304U : 200U, has_it ? std::string{} : std::string{text}, type};
  response.headers = {{"ETag", tag},
                      {"Cache-Control", "no-cache"},
                      // Nothing from elsewhere, nothing inline, in nobody's frame: what an event carries can't act.
                      {"Content-Security-Policy",
                       "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; "
                       "frame-ancestors 'none'; require-trusted-types-for 'script'"},
                      {"Cross-Origin-Resource-Policy", "same-origin"},
                      {"Referrer-Policy", "no-referrer"}};
  return response;
}

HttpResponse index(const Context&, const Call& call) {
  return answer(call.request, embedded::index_html, "text/html; charset=utf-8");
}

/// All files are served from one folder, whichever subfolder of dashboard/ they are in.
HttpResponse file(const Context&, const Call& call) {
  const std::string& wanted = call.arguments.front();
  for (const auto& [name, text] : embedded::dashboard_files)
    if (name == (wanted == "chart.js" ? "chart.min.js" : wanted) && name != "index.html")
      return answer(call.request, text, media_type_of(name));
  return error_response(404, "no_such_path", "the dashboard has no such file");
}

constexpr auto kPageEndpoints = std::to_array<Endpoint>({
    {"GET", "/", std::nullopt, index},
    {"GET", "/dashboard/{file}", std::nullopt, file},
});

}  // namespace

std::span<const Endpoint> page_endpoints() { return kPageEndpoints; }

}  // namespace waybill::cli::api
