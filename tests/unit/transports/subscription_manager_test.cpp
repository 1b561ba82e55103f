#include "waybill/transports/subscription_manager.hpp"

#include "support/catch.hpp"
#include "waybill/backends/open.hpp"

namespace waybill::test {
namespace {

struct ManagedSubscriptions {
  static constexpr const char* kWebhook = "https://acme.example/hooks";

  [[nodiscard]] Subscription stored() const { return Subscriptions(*connection).find("acme").value(); }
  SubscriptionManager::SaveResult move_to(const std::string& url) {
    return manager.change("acme", [&](Subscription& one) { one.to = url; });
  }

  const std::string own_secret = "whsec_" + std::string(32, 'A');
  const Store store = init_store("memory:");
  const std::unique_ptr<IEventRepository> connection = store.connect();
  SubscriptionManager manager{*connection};
};

TEST_CASE_METHOD(ManagedSubscriptions, "a program's new webhook gets a secret, which is told once") {
  const std::string secret = manager.add({.name = "acme", .to = kWebhook}).generated_secret;
  CHECK(secret.starts_with("whsec_"));
  CHECK(stored().secret == secret);
  CHECK(move_to("https://acme.example/other").generated_secret.empty());
  CHECK(stored().secret == secret);
  CHECK(manager.add({.name = "other", .to = kWebhook}).generated_secret != secret);
}

TEST_CASE_METHOD(ManagedSubscriptions, "a program's own secret is kept, and an empty one signs nothing") {
  CHECK(manager.add({.name = "acme", .to = kWebhook, .secret = own_secret}).generated_secret.empty());
  CHECK(stored().secret == own_secret);
  CHECK(manager.add({.name = "unsigned", .to = kWebhook}, {}, "").subscription.secret.empty());
  CHECK_THROWS_AS(manager.add({.name = "weak", .to = kWebhook, .secret = "1234"}), ConfigError);
}

TEST_CASE_METHOD(ManagedSubscriptions, "a subscription has a secret for as long as it is a webhook") {
  CHECK(manager.add({.name = "acme", .to = "stdout:"}).generated_secret.empty());
  const std::string secret = move_to(kWebhook).generated_secret;
  CHECK_FALSE(secret.empty());
  CHECK(stored().secret == secret);
  const std::string next = manager.rotate("acme", std::chrono::hours{1}).generated_secret;
  CHECK(stored().secrets(connection->now()) == std::vector{next, secret});
  move_to("stdout:");
  CHECK(stored().secrets(connection->now()).empty());
}

TEST_CASE_METHOD(ManagedSubscriptions, "a destination that no relay could deliver to is not saved") {
  CHECK_THROWS_AS(manager.add({.name = "acme", .to = "nowhere://x"}), ConfigError);
  CHECK_FALSE(Subscriptions(*connection).any());
  manager.add({.name = "acme", .to = kWebhook});
  CHECK_THROWS_AS(move_to("https://acme.example/?no_such_option=1"), ConfigError);
  CHECK(stored().to == kWebhook);
  CHECK_THROWS_AS(manager.add({.name = "acme", .to = kWebhook}), SubscriptionRefusal);
  CHECK_THROWS_AS(manager.remove("akme"), SubscriptionRefusal);
}

}  // namespace
}  // namespace waybill::test
