#include "shop.hpp"

#if __has_include(<catch2/catch_test_macros.hpp>)
#include <catch2/catch_test_macros.hpp>
#else
#include <catch2/catch.hpp>
#endif
#include <waybill/backends/testing.hpp>

using namespace std::chrono_literals;
using shop::OrderPaid;
using waybill::testing::TestRelay;

TEST_CASE("a payment is announced, unless the order was free") {
  TestRelay relay;
  shop::pay(relay, "7", "Ada", 5990);
  shop::pay(relay, "8", "Bob", 0);
  relay.run();
  CHECK(relay.destination().delivered<OrderPaid>() == std::vector<OrderPaid>{{"Ada", 5990}});
}

TEST_CASE("receipts outlast a day without the mail server, and keep their order") {
  TestRelay relay;
  bool is_up = false;
  relay.destination().pass_to(make_handler_transport(shop::handlers([&](const std::string&) { return is_up; })));
  shop::pay(relay, "7", "Ada", 1000);
  shop::pay(relay, "7", "Ada", 4990);
  CHECK(relay.run_for(24h) == 0);

  is_up = true;
  relay.run_for(5min);
  CHECK(relay.destination().delivered<OrderPaid>() == std::vector<OrderPaid>{{"Ada", 1000}, {"Ada", 4990}});
}

TEST_CASE("a payment without a customer holds up its own order, and no other") {
  TestRelay relay;
  relay.destination().pass_to(make_handler_transport(shop::handlers([](const std::string&) { return true; })));
  shop::pay(relay, "7", "", 1000);
  shop::pay(relay, "7", "Ada", 4990);
  shop::pay(relay, "8", "Bob", 250);
  relay.run_for(1h);
  CHECK(relay.dead().size() == 1);
  CHECK(relay.destination().delivered<OrderPaid>() == std::vector<OrderPaid>{{"Bob", 250}});
}

TEST_CASE("a payload that another program has got wrong fails with the field's name") {
  TestRelay relay;
  relay.destination().pass_to(make_handler_transport(shop::handlers([](const std::string&) { return true; })));
  relay.append(waybill::new_event("paid-7", {"ORDER", "7"}, "ORDER_PAID", R"({"customer":"Ada","cents":"59.90"})"));
  relay.run();
  CHECK(relay.event("paid-7").fail_reason == "the payload's field 'cents' must be a number, but is a string");
}
