#include "waybill/subscription_secrets.hpp"

#include "support/catch.hpp"

namespace waybill::test {
namespace {

std::string secret_of_digit(std::uint32_t digit) {
  return new_webhook_secret([digit] { return digit; });
}

TEST_CASE("after a rotation the old and the new secret both sign, and a second rotation has to wait") {
  using Secrets = std::vector<std::string>;
  const Duration hour = std::chrono::hours{1};
  const Timestamp now{hour};
  Subscription hook{.name = "hook", .to = "https://example.invalid/"};
  set_webhook_secret(hook, secret_of_digit(64));
  CHECK(hook.secret == "whsec_" + std::string(44, 'A'));
  rotate_webhook_secret(hook, secret_of_digit(1), hour, now);
  CHECK(hook.secrets(now) == Secrets{secret_of_digit(1), secret_of_digit(0)});
  CHECK(hook.secrets(now + hour) == Secrets{secret_of_digit(1)});

  const Subscription rotated = hook;
  rotate_webhook_secret(hook, secret_of_digit(1), 2 * hour, now);
  CHECK_THROWS_WITH(rotate_webhook_secret(hook, secret_of_digit(2), hour, now), Catch::Contains("Wait until"));
  CHECK_THROWS_WITH(rotate_webhook_secret(hook, secret_of_digit(2), -hour, now), Catch::Contains("negative"));
  for (const char* wrong : {"", "password", "whsec_AAAA"})
    CHECK_THROWS_WITH(rotate_webhook_secret(hook, wrong, {}, now), Catch::StartsWith("secret: "));
  CHECK(hook == rotated);

  set_webhook_secret(hook, secret_of_digit(2));
  CHECK(hook.secrets(now) == Secrets{secret_of_digit(2), secret_of_digit(0)});
  rotate_webhook_secret(hook, secret_of_digit(3), hour, now + hour);
  CHECK(hook.secrets(now + hour) == Secrets{secret_of_digit(3), secret_of_digit(2)});
  rotate_webhook_secret(hook, hook.old_secret, {}, now + hour);
  CHECK(hook.secrets(now + hour) == Secrets{secret_of_digit(2)});
}

TEST_CASE("only a webhook subscription accepts a signing secret") {
  Subscription printed{.name = "printed", .to = "stdout:"};
  CHECK_THROWS_WITH(set_webhook_secret(printed, secret_of_digit(0)), Catch::Contains("only http"));
  CHECK_NOTHROW(set_webhook_secret(printed, ""));
}

}  // namespace
}  // namespace waybill::test
