// The secrets that sign a subscription's webhooks, against the rules of waybill/subscription_secrets.hpp.

#include "models/trial.hpp"
#include "waybill/subscription_secrets.hpp"

namespace waybill::test {
namespace {

std::string secret_of_bytes(std::size_t bytes, char digit = 'A') {
  return "whsec_" + std::string((bytes * 8 + 5) / 6, digit) + std::string((3 - bytes % 3) % 3, '=');
}

}  // namespace

TEST_CASE("a secret is taken only if it is whsec_ and 24 to 64 bytes in base64") {
  const auto is_taken = [](const std::string& secret) {
    Subscription one{.name = "a", .to = "https://a"};
    try {
      set_webhook_secret(one, secret);
    } catch (const ConfigError&) {
      CHECK(one.secret.empty());
    }
    return one.secret == secret;
  };
  for (std::size_t bytes = 20; bytes < 70; ++bytes) {
    CAPTURE(bytes);
    const std::string secret = secret_of_bytes(bytes);
    CHECK(is_taken(secret) == (bytes >= 24 && bytes <= 64));
    for (const std::string& wrong :
         {"W" + secret.substr(1), secret + "=", secret + "====", secret_of_bytes(bytes, '-')})
      CHECK_FALSE(is_taken(wrong));
  }
}

TEST_CASE("a former secret signs for the overlap that its rotation has promised, and is kept for no other reason") {
  for_each_seed(200, [](Dice& dice) {
    // A program may have left a time without a secret.
    Subscription one{.name = "a", .to = "https://a", .old_secret_until = kNow + 1h};
    Subscription plain = one;
    Timestamp now = kNow;
    for (int step = 0; step < 10; ++step, now += dice.one_of<Duration>({0s, 1h})) {
      const std::string secret = secret_of_bytes(24, dice.one_of({'A', 'B', 'C'}));
      const Duration overlap = dice.one_of<Duration>({0s, 1h, 2h});
      if (secret != plain.secret && overlap > 0s && plain.secrets(now).size() == 2) {
        REQUIRE_THROWS_AS(rotate_webhook_secret(one, secret, overlap, now), ConfigError);
      } else {
        rotate_webhook_secret(one, secret, overlap, now);
        if (secret != plain.secret) {
          plain.old_secret = overlap > 0s ? plain.secret : "";
          plain.old_secret_until = plain.old_secret.empty() ? Timestamp{} : now + overlap;
          plain.secret = secret;
        }
      }
      REQUIRE(one == plain);
    }
  });
}

}  // namespace waybill::test
