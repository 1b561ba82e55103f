#include "service.hpp"

#include <optional>
#include <utility>

#include "content_coding.hpp"
#include "transports/internal/compression.hpp"

namespace waybill::cli::api {
namespace {

/// What the sender does next: nothing that waiting mends is 4xx, or a relay would give its events up.
HttpResponse refusal_of(const StorageError& error) {
  const auto later = [&](const char* seconds) {
    HttpResponse response = error_response(503, to_string(error.code()), error.what());
    response.headers.emplace_back("Retry-After", seconds);
    return response;
  };
  switch (error.code()) {
    case ErrorCode::busy:
    case ErrorCode::outcome_unknown:
      return later("1");
    case ErrorCode::unavailable:
      return later("5");
    case ErrorCode::full:
      return later("30");
    case ErrorCode::invalid:
      return error_response(400, "invalid", error.what());
    case ErrorCode::corrupt:
    case ErrorCode::schema:
    case ErrorCode::denied:
      break;
  }
  return later("60");  // a person has to mend it; 500 would cost the events of a relay their attempts until then
}

/// The next part of a path, without its slash.
std::string_view next_part(std::string_view& path) {
  path.remove_prefix(path.starts_with('/') ? 1 : 0);
  const std::string_view part = path.substr(0, path.find('/'));
  path.remove_prefix(part.size());
  return part;
}

/// What stands in the path for each {…}, the last one with all its slashes; nullopt when it is another path.
std::optional<std::vector<std::string>> match(std::string_view pattern, std::string_view path) {
  std::vector<std::string> arguments;
  while (!pattern.empty() && !path.empty()) {
    const std::string_view wanted = next_part(pattern);
    const bool takes_all = pattern.empty() && wanted.starts_with('{');
    const std::string_view part = takes_all ? std::exchange(path, {}).substr(1) : next_part(path);
    if (wanted.starts_with('{') && !part.empty())
      arguments.emplace_back(part);
    else if (wanted != part)
      return std::nullopt;
  }
  if (!pattern.empty() || !path.empty()) return std::nullopt;
  return arguments;
}

/// Where a request leads.
struct FoundEndpoint {
  const Endpoint* endpoint{nullptr};
  std::vector<std::string> arguments{};
  std::string methods{};  ///< without an endpoint: those that its path takes
};

FoundEndpoint find_endpoint(const HttpRequest& request) {
  std::string methods;
  for (const auto endpoints : {read_endpoints(), survey_endpoints(), operate_endpoints(), control_endpoints(),
                               ingest_endpoints(), subscription_endpoints(), page_endpoints()})
    for (const Endpoint& endpoint : endpoints) {
      auto arguments = match(endpoint.path, request.path);
      if (!arguments) continue;
      if (endpoint.method == request.method || (endpoint.method == "GET" && request.method == "HEAD"))
        return {&endpoint, std::move(*arguments)};
      methods.append(methods.empty() ? "" : ", ").append(endpoint.method);
    }
  return {.methods = std::move(methods)};
}

server::Load load_of(const HttpRequest& request, std::size_t body_bytes) {
  if (request.path == "/livez") return {"alive"};  // not behind those who wait for the store
  constexpr std::size_t kUnpacksTo =
      100;  // times its size: more than events do, and enough that bombs go two at a time
  if (!request.header("Content-Encoding").empty() || request.body.starts_with(input::kGzipMark))
    return {"packed bodies", kUnpacksTo * body_bytes};
  // By half: beside a full batch that is written and one that waits, a third must get in to be told 429.
  if (body_bytes > server::HttpServerOptions::kShortBody) return {"long bodies", body_bytes / 2};
  const Endpoint* endpoint = find_endpoint(request).endpoint;
  return endpoint != nullptr && endpoint->load != nullptr ? endpoint->load(request) : server::Load{};
}

bool is_coded(const HttpRequest& request) {
  return !request.body.empty() && !request.header("Content-Encoding").empty();
}

/// What it returns, or the refusal that its exception stands for.
template <class Work>
HttpResponse answer_of(const Work& work) {
  try {
    return work();
  } catch (const StorageError& error) {
    return refusal_of(error);
  } catch (const ConfigError& error) {
    return error_response(400, "invalid", error.what());
  }
}

}  // namespace

std::string table_of(const Session& session) {
  const Url store = session.store_url();
  const std::string* given = store.option("table");
  if (session.common.table || store.option("layout") != nullptr) return {};
  if (given == nullptr) return "biz_outbox_event";
  return *given == "biz_message_event" ? *given : std::string{};
}

std::string store_title(const Session& session) {
  if (!session.common.listed_as.empty()) return session.common.listed_as;
  Url store = session.store_url();
  store.user.clear();
  store.password.reset();
  std::erase_if(store.query, [](const auto& option) { return option.first != "table"; });
  return store.to_string();
}

HttpResponse json_response(std::string body, unsigned status) {
  return {status, std::move(body) + "\n", "application/json", {{"Cache-Control", "no-store"}}};
}

void Service::advise(server::HttpServerOptions& options) const {
  options.begin = [this](const HttpRequest& request, std::function<void()> ready) {
    return begin(request, std::move(ready));
  };
  options.wants_body = [this](const HttpRequest& request) { return wants_body(request); };
  options.load = load_of;
}

bool Service::wants_body(const HttpRequest& request) const {
  const Endpoint* endpoint = find_endpoint(request).endpoint;
  if (endpoint == nullptr || endpoint->method == "GET") return false;
  return !endpoint->role || std::holds_alternative<Caller>(access_.check(request, *endpoint->role));
}

HttpResponse Service::answer(const HttpRequest& request) const {
  auto [endpoint, arguments, methods] = find_endpoint(request);
  if (endpoint != nullptr) return call(*endpoint, request, std::move(arguments));
  if (methods.empty()) return error_response(404, "no_such_path", "no such path; /api/v1/openapi.json lists them");
  HttpResponse response = error_response(405, "wrong_method", "this path takes " + methods);
  response.headers.emplace_back("Allow", methods);
  return response;
}

HttpResponse Service::call(const Endpoint& endpoint, const HttpRequest& request,
                           std::vector<std::string> arguments) const {
  const auto checked = endpoint.role ? access_.check(request, *endpoint.role) : Caller{};
  if (const auto* refused = std::get_if<HttpResponse>(&checked)) return *refused;
  std::optional<HttpRequest> decoded;  // only now: a stranger's body is not worth the work
  if (endpoint.method != "GET" && is_coded(request)) {
    auto body = decoded_body(request, context_.max_body);
    if (const auto* refused = std::get_if<HttpResponse>(&body)) return *refused;
    decoded = {request.method, request.path, request.query, request.headers, std::get<std::string>(std::move(body))};
  }
  return answer_of([&] {
    return endpoint.answer(context_, {decoded ? *decoded : request, std::move(arguments), std::get<Caller>(checked)});
  });
}

// Whatever is wrong with a request, answer() finds it again and says so.
server::LateAnswer Service::begin(const HttpRequest& request, std::function<void()> ready) const noexcept {
  try {
    for (const Endpoint& endpoint : ingest_endpoints()) {
      if (endpoint.begin == nullptr || endpoint.path != request.path || endpoint.method != request.method) continue;
      const auto checked = access_.check(request, *endpoint.role);
      const auto* caller = std::get_if<Caller>(&checked);
      if (caller == nullptr || is_coded(request)) return {};
      auto answer = endpoint.begin(context_, {request, {}, *caller}, std::move(ready));
      if (answer) return [answer = std::move(answer)] { return answer_of(answer); };
    }
  } catch (const std::exception&) {
  }
  return {};
}

}  // namespace waybill::cli::api
