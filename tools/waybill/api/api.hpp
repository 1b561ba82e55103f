#pragma once
// What `waybill serve` answers. Each file of this folder has the endpoints of one kind; service.cpp lists them all.

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "audit.hpp"
#include "metrics/store_figures.hpp"
#include "server/access.hpp"
#include "server/http_server.hpp"
#include "server/store_pool.hpp"
#include "session.hpp"
#include "waybill/appender.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill::cli::api {

using server::Caller;
using server::error_response;
using server::HttpRequest;
using server::HttpResponse;
using server::Role;

/// What the endpoints work with. Thread-safe, all of it.
struct Context {
  server::StorePool& stores;  ///< read and write
  Appender* appender;         ///< one transaction for many requests; null where nobody has the role ingest
  server::StoreFigures& figures;
  bool payloads{true};   ///< false: event_payload and event_headers are not shown
  Audit& audit;          ///< is told each operation by hand
  std::string table;     ///< whose rows have an event_no; empty: an adopted one, with columns of its own
  std::size_t max_body;  ///< bytes, also of a body that is unpacked
  const TransportRegistry& transports;
  const AllowedDestinations& destinations;  ///< of subscriptions that are saved or tested here
  std::string store;                        ///< its name for people, without secrets
};

/// Returns the value for Context::table.
[[nodiscard]] std::string table_of(const Session& session);
/// Returns the value for Context::store.
[[nodiscard]] std::string store_title(const Session& session);

/// One request that found its endpoint.
struct Call {
  const HttpRequest& request;
  std::vector<std::string> arguments;  ///< what stood in the path for each {…}
  const Caller& caller;
};

struct Endpoint {
  std::string_view method;
  std::string_view path;     ///< `/api/v1/events/{event_no}`: {…} stands for one part, at the end for all the rest
  std::optional<Role> role;  ///< nullopt: anybody may ask, and the caller has no name
  HttpResponse (*answer)(const Context& context, const Call& call);
  /// As server::BeginAnswer; nullptr: `answer` does it all.
  server::LateAnswer (*begin)(const Context& context, const Call& call, std::function<void()> ready){nullptr};
  /// For one whose answers may be long.
  server::Load (*load)(const HttpRequest& request){nullptr};
};

[[nodiscard]] std::span<const Endpoint> read_endpoints();
[[nodiscard]] std::span<const Endpoint> survey_endpoints();
[[nodiscard]] std::span<const Endpoint> operate_endpoints();
[[nodiscard]] std::span<const Endpoint> ingest_endpoints();
[[nodiscard]] std::span<const Endpoint> control_endpoints();
[[nodiscard]] std::span<const Endpoint> subscription_endpoints();
[[nodiscard]] std::span<const Endpoint> page_endpoints();

/// A JSON body, with status 200.
[[nodiscard]] HttpResponse json_response(std::string body, unsigned status = 200);

}  // namespace waybill::cli::api
