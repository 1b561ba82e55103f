// All webhooks of a relay share one thread, which must come to the same end as a thread for each would.

#include <sys/resource.h>

#include <map>

#include "models/observed.hpp"
#include "waybill/sender.hpp"

namespace waybill::test {
namespace {

/// What the played webhooks have done. A request is answered by the next poll.
struct Webhooks final : IPoller {
  void poll(Duration wait) override {
    if (awaited.empty()) waited += wait;
    for (const auto& on_ready : std::exchange(awaited, {})) on_ready();
  }
  void wake() noexcept override {}

  std::map<std::string, Numbers> received;
  std::string rejected;  ///< They all reject the event with this number.
  std::vector<std::function<void()>> awaited;
  Duration waited{0};  ///< The thread has waited so long with no request under way.
};

class PlayedWebhook final : public ITransport, public ISender {
 public:
  PlayedWebhook(std::shared_ptr<Webhooks> all, std::string name, bool blocks)
      : all_(std::move(all)), name_(std::move(name)), blocks_(blocks) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    for (const Event& event : events) all_->received[name_].push_back(event.event_no);
    return std::vector(events.size(), Outcome::delivered());
  }
  ISender* window_sender() override { return blocks_ ? nullptr : this; }
  [[nodiscard]] std::size_t slots() const override { return 1; }
  bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) override {
    poller = all_;
    on_ready_ = on_ready;
    return true;
  }
  void advance(IWindow& window, Duration /*wait*/) override {
    if (under_way_ != nullptr)
      window.end(*under_way_,
                 under_way_->event->event_no == all_->rejected ? Outcome::rejected("no") : Outcome::delivered());
    under_way_ = window.begin_next();
    if (under_way_ != nullptr) {
      all_->received[name_].push_back(under_way_->event->event_no);
      all_->awaited.push_back(on_ready_);
    } else if (name_.back() % 2 == 0) {
      on_ready_();  // Some senders ask for a turn when they have nothing left to do.
    }
  }

 private:
  std::shared_ptr<Webhooks> all_;
  std::string name_;
  bool blocks_;
  BegunEvent* under_way_{nullptr};
  std::function<void()> on_ready_;
};

/// A webhook whose URL ends in `batch` needs a thread of its own, and one that ends in `broken` can't be opened.
struct SharingRelay : ObservedSubscriptions {
  SharingRelay() {
    subscribers.options.relay.on_outcomes = [] {};
    subscribers.options.open = [this](const Subscription& one, Timestamp) {
      if (one.to.ends_with("broken")) throw ConfigError("it can't be opened");
      return std::make_unique<PlayedWebhook>(webhooks, one.name, one.to.ends_with("batch"));
    };
    relay = subscribers.relay(observed);
  }
  void subscribe_webhook(const std::string& kind) { subscribe(1, {.to = "https://" + kind}); }
  /// Makes one step, runs its tasks, and returns how many there were.
  std::size_t step(std::size_t room) {
    const SubscriptionRelay::Step made = relay->step(room);
    for (const auto& task : made.deliveries) task();
    return made.deliveries.size();
  }

  std::shared_ptr<Webhooks> webhooks{std::make_shared<Webhooks>()};
  std::unique_ptr<SubscriptionRelay> relay;
};

}  // namespace

TEST_CASE("webhooks that share a thread each get all their events, beside those that block or are broken") {
  for_each_seed(100, [](Dice& dice) {
    SharingRelay sharing;
    std::map<std::string, Numbers> expected;
    for (int left = dice.between(1, 8); left > 0; --left) {
      const std::string kind = dice.word({"single", "single", "batch", "broken"});
      sharing.subscribe_webhook(kind);
      if (kind != "broken") expected[SharingRelay::name_of(sharing.subscribed)];
      // The later a webhook is added, the sooner it is done.
      for (const Id id : sharing.append(dice, dice.between(1, 4), 1))
        for (auto& [name, numbers] : expected) numbers.push_back(sharing.row(id).event_no);
    }
    for (int steps = 0; sharing.webhooks->received != expected; ++steps) {
      REQUIRE(steps < 200);
      const std::size_t room = dice.below(4);
      REQUIRE(sharing.step(room) <= room);
    }
    REQUIRE(sharing.webhooks->waited == 0s);
  });
}

TEST_CASE_METHOD(SharingRelay, "a webhook gets a thread of its own only if it blocks, and then in the next step") {
  const std::string kind = GENERATE("batch", "broken");
  subscribe_webhook(kind);
  append(dice, 1);
  REQUIRE(step(1) == 1);
  CHECK(webhooks->received.empty());
  CHECK(step(1) == (kind == "batch" ? 1 : 0));
  CHECK(webhooks->received.empty() == (kind == "broken"));
}

TEST_CASE_METHOD(SharingRelay, "when many webhooks fail as new events come, each gets each event once") {
  subscribe(60, {.to = "https://single"});
  webhooks->rejected = "e1";
  append(dice, 1);
  step(1);
  append(dice, 1, 1'000'000);
  for (int steps = 0; steps < 20; ++steps) step(1);
  for (const SubscriptionStats& stats : subscriptions.stats()) {
    REQUIRE(webhooks->received[stats.subscription.name] == Numbers{"e1", "e2"});
    REQUIRE((stats.dead == 1 && stats.delivered == 1));
  }
}

TEST_CASE_METHOD(SharingRelay, "subscriptions with threads of their own take none of the webhooks' connections") {
  rlimit usual{};
  REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual) == 0);
  const rlimit few{64, usual.rlim_max};  // A relay that starts now shares half as many connections.
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &few) == 0);
  relay = subscribers.relay(observed);
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &usual) == 0);
  subscribe(40, {.wants = {.aggregate_types = {"OTHER"}}, .to = "test:batch"});
  NewEvent other = make_event("other");
  other.aggregate_type = "OTHER";
  (void)store->append({&other, 1});
  const SubscriptionRelay::Step under_way = relay->step(40);
  REQUIRE(under_way.result.claimed == 40);
  subscribe_webhook("single");
  append(dice, 5, 1);
  step(1);
  step(1);
  CHECK(webhooks->received[name_of(41)].size() == 5);
}

TEST_CASE_METHOD(SharingRelay, "a webhook is not rationed while most of the shared connections are free") {
  subscribers.options.relay.claim.limit = 400;
  relay = subscribers.relay(observed);
  subscribe_webhook("single");
  append(dice, 400, 1);
  CHECK(relay->step(1).result.claimed == 400);
}

}  // namespace waybill::test
