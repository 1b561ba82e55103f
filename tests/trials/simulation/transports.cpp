#include "simulation/transports.hpp"

#include <algorithm>
#include <set>
#include <thread>

#include "waybill/sender.hpp"
#include "waybill/transports/connectors.hpp"

namespace waybill::simulation {
namespace {

constexpr std::string_view kBatchScheme = "batches:";

/// The product's HTTP transport, watched, and with the faults that a sender of a user's own may have.
class WatchedHttp final : public ITransport, private ForwardingSender {
 public:
  WatchedHttp(World& world, Destination& destination, std::unique_ptr<ITransport> http)
      : ForwardingSender(*http->window_sender()),
        world_(world),
        destination_(destination),
        link_(destination.connect()),
        http_(std::move(http)) {}
  ~WatchedHttp() override { destination_.disconnect(link_); }
  WatchedHttp(const WatchedHttp&) = delete;
  WatchedHttp& operator=(const WatchedHttp&) = delete;

  std::vector<Outcome> deliver(std::span<const Event> /*events*/, Duration /*budget*/) override {
    world_.judge([] { throw Violation{"window", "a relay delivers a batch, though its transport has a sender"}; });
    return {};
  }
  ISender* window_sender() override { return this; }

 private:
  void advance(IWindow& window, Duration wait) override {
    if (std::exchange(breaks_, false) && !under_way_.empty()) break_down();
    ForwardingSender::advance(window, wait);
  }

  BegunEvent* begin_next() override {
    BegunEvent* const next = ForwardingSender::begin_next();
    if (next == nullptr) return nullptr;
    destination_.begin(link_, *next->event, next->budget);
    under_way_.emplace_back(next, elapsed());
    breaks_ = breaks_ || world_.chance.permille(world_.faults.breaks / 4);
    if (world_.chance.permille(world_.faults.slow / 4)) {
      world_.history.count("frozen in a delivery");
      world_.freeze(link_.process, world_.chance.between(world_.scenario.lease / 2, world_.scenario.lease * 3));
    }
    next_request() = {&destination_, &link_, next->event};
    return next;
  }

  void end(BegunEvent& delivery, Outcome outcome) override {
    std::erase_if(under_way_, [&](const auto& one) { return one.first == &delivery; });
    destination_.end(link_, *delivery.event, outcome);
    ForwardingSender::end(delivery, std::move(outcome));
  }

  /// The sender throws, or the relay dies, with all that is under way.
  void break_down() {
    const int how = world_.chance.between(0, 5);
    if (how == 0) {
      world_.history.count("killed in a delivery");
      return world_.kill(link_.process);
    }
    world_.history.count("sender broke");
    world_.disturb(nullptr);
    // Any other exception than a TransportError costs the event that began last an attempt, and the others nothing.
    const auto lost = std::exchange(under_way_, {});
    const bool blames_last = how >= 3 && (lost.size() == 1 || lost[lost.size() - 2].second < lost.back().second);
    for (const auto& [delivery, begun] : lost)
      destination_.end(link_, *delivery->event,
                       !blames_last                    ? Outcome::unavailable("connection reset")
                       : delivery == lost.back().first ? Outcome::retry("broken")
                                                       : Outcome::not_attempted("broken"));
    if (blames_last) throw std::runtime_error("broken");
    throw TransportError("connection reset");
  }

  World& world_;
  Destination& destination_;
  Link& link_;
  std::unique_ptr<ITransport> http_;
  std::vector<std::pair<BegunEvent*, Duration>> under_way_;
  bool breaks_{false};
};

/// A transport as a user writes one: it takes whole batches, blocks meanwhile, and may end in the middle of one.
class BatchTransport final : public ITransport {
 public:
  BatchTransport(World& world, Destination& destination)
      : world_(world), destination_(destination), link_(destination.connect()) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    for (const Event& event : events) destination_.begin(link_, event, budget);
    if (world_.chance.permille(world_.faults.slow)) take_longer_than_the_lease();
    const bool breaks = world_.chance.permille(world_.faults.breaks);
    const auto breaks_at = world_.chance.next() % events.size();
    std::vector<Outcome> outcomes;
    StoppedAggregates stopped;
    Duration longest{0};
    for (const Event& event : events) {
      if (breaks && outcomes.size() == breaks_at) break;
      outcomes.push_back(stopped.contains(event) ? Outcome::not_attempted("behind a failure")
                                                 : send(event, std::min(budget, destination_.plan().timeout), longest));
      if (outcomes.back().kind != Outcome::Kind::delivered) stopped.stop(event);
    }
    std::this_thread::sleep_for(longest);
    if (breaks) break_off(events);
    // The relay takes an answer that is too short for no attempt at the rest.
    for (std::size_t at = 0; at < events.size(); ++at)
      destination_.end(link_, events[at], at < outcomes.size() ? outcomes[at] : Outcome::not_attempted("missing"));
    return outcomes;
  }

 private:
  Outcome send(const Event& event, Duration timeout, Duration& longest) {
    const Answer answer = destination_.request(link_, event, timeout);
    longest = std::max(longest, answer.after);
    if (answer.cause == Answer::Cause::none) return Outcome::delivered();
    const Failure& failure = answer.failure;
    if (failure.status == 400 || failure.status == 422) return Outcome::rejected(failure.to_string());
    if (failure.status == Failure::kNoConnection || failure.status == 503)
      return Outcome::unavailable(failure.to_string(), failure.retry_after);
    return Outcome::retry(failure.to_string(), failure.retry_after);
  }

  // Others go on meanwhile, and so does this relay's heartbeat, unless the whole process stands still.
  void take_longer_than_the_lease() {
    const Duration length = world_.chance.between(world_.scenario.lease / 2, world_.scenario.lease * 3);
    const bool is_frozen = world_.chance.permille(500);
    world_.history.count(is_frozen ? "frozen in a delivery" : "slow delivery");
    if (is_frozen) return world_.freeze(link_.process, length);
    world_.disturb(nullptr, length);
    std::this_thread::sleep_for(length);
  }

  /// The call ends in the middle of the batch: by an exception, a death, or an answer that is too short.
  void break_off(std::span<const Event> events) {
    world_.disturb(nullptr);
    const int how = world_.chance.between(0, 5);
    if (how == 0) return world_.history.count("outcomes missing");
    if (how == 1) {
      world_.history.count("killed in a delivery");
      return world_.kill(link_.process);
    }
    world_.history.count(how == 2 ? "destination lost half-way" : "transport broke");
    // After any other exception than a TransportError, a relay tries the events one by one.
    for (const Event& event : events)
      destination_.end(link_, event,
                       how == 2             ? Outcome::unavailable("connection reset")
                       : events.size() == 1 ? Outcome::retry("broken")
                                            : Outcome::not_attempted("broken"));
    if (how == 2) throw TransportError("connection reset");
    throw std::runtime_error("broken");
  }

  World& world_;
  Destination& destination_;
  Link& link_;
};

std::unique_ptr<ITransport> open(World& world, std::string_view url,
                                 const std::function<std::unique_ptr<ITransport>()>& open_http) {
  Destination& destination = **std::find_if(world.destinations.begin(), world.destinations.end(), [&](const auto& one) {
    return url.find(one->plan().name) != std::string_view::npos;
  });
  if (url.starts_with(kBatchScheme)) return std::make_unique<BatchTransport>(world, destination);
  return std::make_unique<WatchedHttp>(world, destination, open_http());
}

}  // namespace

NextRequest& next_request() {
  thread_local NextRequest next;
  return next;
}

// The client is replaced (http_client.cpp), so no name is resolved and no socket opened.
std::string url_of(const DestinationPlan& plan) {
  if (plan.slots == 0) return std::string(kBatchScheme) + plan.name;
  return "http://" + plan.name + ".invalid/" + (plan.has_endpoints ? "{topic}" : "") +
         "?concurrency=" + std::to_string(plan.slots) + "&timeout=" + format_duration(plan.timeout);
}

Connectors connectors_to(World& world) {
  const Connectors builtin = builtin_connectors(AllowedDestinations({"http://*:*"}));
  Connectors own = builtin;
  own.check_url = nullptr;
  own.check_address = nullptr;
  own.open_route = [&world, builtin](const std::string& url, const OpenContext& context) {
    return open(world, url, [&] { return builtin.open_route(url, context); });
  };
  own.open_subscription = [&world, builtin](const Subscription& one, Timestamp now, const OpenContext& context) {
    return open(world, one.to, [&] { return builtin.open_subscription(one, now, context); });
  };
  return own;
}

}  // namespace waybill::simulation
