// Serves a read-only dashboard and /check from inside a running relay.

#include "relay/relay_dashboard.hpp"

#include "daemon/reload.hpp"
#include "relay/check_page.hpp"

namespace waybill::cli {

server::Access access_to_dashboard(const RelayArguments& arguments) {
  const std::string& file = arguments.listen_tokens_file;
  if (file.empty()) return server::Access{}.read_only_copy();
  return server::Access::from_text(read_settings(file, "--listen-tokens"), file).read_only_copy();
}

RelayDashboard::RelayDashboard(const Session& store, server::StoreFigures& figures, const RelayArguments& arguments)
    : session_(store),
      figures_(figures),
      listens_on_loopback_(server::is_loopback_host(server::ListenAddress::parse(arguments.listen).host)),
      access_(access_to_dashboard(arguments)),
      stores_([&store] { return store.open(OpenMode::read_only); }),
      audit_({}, store.log()),
      service_({stores_, nullptr, figures, access_.needs_token(), audit_, api::table_of(store), 0, store.transports,
                destinations_, api::store_title(store)},
               access_) {}

std::optional<server::HttpResponse> RelayDashboard::answer(const server::HttpRequest& request) const {
  const std::string& path = request.path;
  if (path != "/" && path != "/check" && !path.starts_with("/dashboard/") && !path.starts_with("/api/")) return {};
  if (request.method != "GET" && request.method != "HEAD")
    return server::HttpResponse{.status = 405, .body = "only GET\n", .headers = {{"Allow", "GET"}}};
  if (path == "/check") return answer_health_check(request);
  if (listens_on_loopback_ || access_.needs_token()) return service_.answer(request);
  return server::HttpResponse{404,
                              "other machines can reach this address, so the dashboard needs --listen-tokens FILE; "
                              "there are /check, /metrics, /livez and /readyz\n"};
}

server::HttpResponse RelayDashboard::answer_health_check(const server::HttpRequest& request) const {
  const bool is_known = std::holds_alternative<server::Caller>(access_.check(request, server::Role::read));
  const bool is_trusted = is_known && (listens_on_loopback_ || access_.needs_token());
  try {
    CheckOptions options = parse_check_options(request.query);
    options.hides_details = !is_trusted;
    const auto look = [&](IEventRepository& store) {
      return check_health(store, options, session_, figures_.service_status());
    };
    return check_response(stores_.use(look), options.json);
  } catch (const ConfigError& error) {
    return {400, std::string{error.what()} + "\n"};
  } catch (const StorageError& error) {
    return {503, "the store: " + (is_trusted ? error.what() : std::string{to_string(error.code())}) + "\n"};
  }
}

}  // namespace waybill::cli
