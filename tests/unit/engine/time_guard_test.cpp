// Rights that must end with their time: an old secret, and a share of the partitions.

#include <atomic>
#include <future>

#include "engine/runner_fixture.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/subscription_relay.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {
namespace {

using Secrets = std::vector<std::string>;

/// One subscription, whose transports sign as the command's do: with the secrets of the time when they were opened.
class Signing : public Engine {
 protected:
  Signing() {
    Subscription rotated{.name = "one", .to = "https://receiver.invalid/"};
    rotated.secret = new_secret;
    rotated.old_secret = old_secret;
    rotated.old_secret_until = clock->now() + 10s;
    REQUIRE(Subscriptions(*store).add(rotated));
    settings_.relay = options;
    settings_.relay.stopwatch = [this] { return stopwatch_; };
    settings_.open = [this](const Subscription& one, Timestamp now) {
      signing = one.secrets(now);
      return make_transport(destination);
    };
  }

  [[nodiscard]] SubscriptionRelay relay_named(const std::string& owner) {
    settings_.relay.claim.owner = owner;
    return {*store, settings_, [] { return 0.0; }, telemetry};
  }
  /// Steps until nothing is left to do now.
  void serve(SubscriptionRelay& relay) {
    stopwatch_ += 1s;
    for (bool more = true; more;) {
      const SubscriptionRelay::Step step = relay.step(1);
      for (const auto& delivery : step.deliveries) delivery();
      more = step.result.more || relay.under_way() > 0;
    }
  }

  const std::string new_secret = "whsec_" + std::string(32, 'N');
  const std::string old_secret = "whsec_" + std::string(32, 'O');
  Secrets signing;

 private:
  SubscriptionOptions settings_;
  Duration stopwatch_{0};
};

TEST_CASE_METHOD(Signing, "a rotated secret stops signing at its expiry time, even on an already open destination") {
  SubscriptionRelay relay = relay_named("relay-a");
  const auto secrets_after = [&](Duration wait, const char* number) {
    clock->advance(wait);
    append({number});
    serve(relay);
    REQUIRE(!destination->delivered.empty());
    REQUIRE(destination->delivered.back() == number);
    return signing;
  };
  CHECK(secrets_after(0s, "e1") == Secrets{new_secret, old_secret});
  CHECK(secrets_after(10s - 1ms, "e2") == Secrets{new_secret, old_secret});
  CHECK(secrets_after(1ms, "e3") == Secrets{new_secret});
}

TEST_CASE_METHOD(Running, "a relay that can't renew its partitions stops claiming from them") {
  struct Counts {
    std::atomic<bool> refuses{false};
    std::atomic<int> steps{0};
    std::atomic<int> claims{0};
  } counts;
  class WithoutNotes final : public ForwardingRepository {
   public:
    WithoutNotes(std::unique_ptr<IEventRepository> inner, Counts& shared)
        : ForwardingRepository(std::move(inner)), counts_(shared) {}
    std::optional<std::string> note(std::string_view name) override {
      if (counts_.refuses) throw StorageError(ErrorCode::denied, "no notes");
      return inner_->note(name);
    }
    ClaimResult claim(const ClaimRequest& request) override {
      ++counts_.claims;
      return inner_->claim(request);
    }
    std::vector<ExpiredLease> expired(std::size_t limit) override {
      ++counts_.steps;
      return inner_->expired(limit);
    }

   private:
    Counts& counts_;
  };
  open = [&] { return std::make_unique<WithoutNotes>(make_memory_repository(database), counts); };
  options.partition_group = "all";
  options.poll = 1ms;
  options.relay.recovery_interval = 0ms;  // so that each step looks for expired leases
  options.relay.claim.lease = 600ms;
  options.relay.delivery_budget = 400ms;
  RelayRunner runner = make_runner();
  const auto running = std::async(std::launch::async, [&] { return runner.run(); });
  CHECK(eventually([&] { return counts.claims > 0; }));
  counts.refuses = true;
  let_pass(options.relay.claim.lease);
  const int claims = counts.claims;
  const int enough = counts.steps + 3;
  CHECK(eventually([&] { return counts.steps >= enough; }));
  CHECK(counts.claims == claims);
  runner.stop();
}

}  // namespace
}  // namespace waybill::test
