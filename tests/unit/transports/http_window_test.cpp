// A whole relay, and a webhook that never answers one event.

#include <thread>

#include "support/catch.hpp"
#include "transports/http_fixture.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/new_event.hpp"
#include "waybill/relay_service.hpp"
#include "waybill/sender.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/connectors.hpp"

namespace waybill::test {
namespace {

TEST_CASE("a request that hangs holds up no other event of a route or a subscription") {
  const bool is_subscription = GENERATE(false, true);
  HttpServer server([](const HttpRequest& request) {
    return request.headers.at("ce-id") == "hangs" ? HttpReply{"", HttpReply::Then::hang} : http_reply(204);
  });
  const Store store = open_store("memory:");
  const auto connection = store.connect();
  const std::string url = server.url("/hook?timeout=10m");
  ServiceOptions options;
  options.shutdown_deadline = Duration{0};
  ServedStore& served = options.stores.emplace_back(ServedStore{store});
  if (is_subscription)
    served.subscriptions.emplace_back(Subscription{.name = "hook", .to = url}, SubscriptionStart{});
  else
    served.routes.push_back({RoutePattern{}, url});
  RelayService service(options, builtin_connectors());
  service.open();
  std::thread running([&] { (void)service.run(); });
  const auto append = [&](const std::string& number) {
    const NewEvent event = new_event(number, {"ORDER", number}, "PAID", "{}");
    (void)connection->append({&event, 1});
  };
  const auto recorded = [&] {
    return is_subscription ? Subscriptions(*connection).stats().at(0).delivered
                           : connection->stats({}).of(Status::succeeded);
  };

  append("hangs");
  CHECK(eventually([&] { return server.requests().size() == 1; }));
  for (int number = 0; number < 300; ++number) append("e" + std::to_string(number));
  CHECK(eventually([&] { return recorded() == 300; }));
  service.stop();
  running.join();
  CHECK(server.requests().size() == 301);
  CHECK(connection->find("hangs").value().retry_count == 0);
}

TEST_CASE("a webhook URL without a timeout reports the default of ten seconds to the relay") {
  CHECK(open_http("http://127.0.0.1:9/")->window_sender()->timeout() == std::chrono::seconds{10});
}

}  // namespace
}  // namespace waybill::test
