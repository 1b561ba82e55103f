#pragma once
// Finds the endpoint of a request, checks who asks, turns errors into statuses.

#include "api.hpp"

namespace waybill::cli::api {

/// Thread-safe.
class Service {
 public:
  Service(Context context, server::Access access) : context_(std::move(context)), access_(std::move(access)) {}
  [[nodiscard]] HttpResponse answer(const HttpRequest& request) const;
  /// Sets what a server asks before it calls answer(): `begin`, `wants_body` and `load`. This must outlive the server.
  void advise(server::HttpServerOptions& options) const;

 private:
  /// As server::BeginAnswer.
  [[nodiscard]] server::LateAnswer begin(const HttpRequest& request, std::function<void()> ready) const noexcept;
  [[nodiscard]] bool wants_body(const HttpRequest& request) const;
  [[nodiscard]] HttpResponse call(const Endpoint& endpoint, const HttpRequest& request,
                                  std::vector<std::string> arguments) const;

  const Context context_;
  const server::Access access_;
};

}  // namespace waybill::cli::api
