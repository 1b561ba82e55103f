#include <algorithm>
#include <chrono>
#include <mutex>
#include <utility>

#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/in_order.hpp"
#include "waybill/transports/zmq.hpp"
#include "zmq/follower.hpp"
#include "zmq/publisher.hpp"
#include "zmq/replay_server.hpp"

namespace waybill {
namespace {

using transports::Outgoing;

class ZmqPubTransport final : public ITransport {
 public:
  explicit ZmqPubTransport(const ZmqPubOptions& options) : premises_("zmq+pub", options) {
    if (!options.replay.empty()) replay_ = std::make_unique<transports::ReplayServer>(premises_, options, publication_);
    const auto start = replay_ ? replay_->start() : std::nullopt;
    publisher_ = std::make_unique<transports::Publisher>(premises_, options, publication_.head(),
                                                         replay_ ? replay_->endpoint() : "",
                                                         start ? std::optional(start->next) : std::nullopt);
    if (const auto* relay = options.open_store.target<detail::TransportStore>();
        replay_ && relay != nullptr && relay->other_sender)
      follower_.emplace(options, *relay, start ? start->recorded : Position{SystemClock{}.now(), 0},
                        [this](std::span<const Event> events, bool is_after_gap) { republish(events, is_after_gap); });
    if (options.log)
      options.log(LogLevel::info, "publishing on " + publisher_->endpoint() +
                                      (replay_ ? ", replay on " + replay_->endpoint() : ", no replay"));
  }

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration) override {
    const std::unique_lock<std::mutex> leading = follower_ ? follower_->lead() : std::unique_lock<std::mutex>{};
    if (follower_ && !leading) return std::vector(events.size(), Outcome::not_attempted("another relay publishes"));
    publisher_->make_room();
    std::vector<Outcome> outcomes(events.size());
    StoppedAggregates stopped;
    std::vector<Outgoing> batch;
    batch.reserve(events.size());
    const std::vector<std::size_t> order = transports::publishing_order(events);
    // Positions come from the claim and must rise: who is held back and may be overtaken needs a new one.
    bool overtaken = !std::is_sorted(order.begin(), order.end());
    std::vector<std::size_t> held;
    for (const std::size_t index : order) {
      outcomes[index] = deliver_in_turn(stopped, events[index], [&](const Event& event) { return add(batch, event); });
      if (outcomes[index].kind == Outcome::Kind::not_attempted) held.push_back(index);
      if (outcomes[index].kind == Outcome::Kind::delivered && !held.empty()) overtaken = true;
    }
    for (const std::size_t index : held) outcomes[index].claim_again = overtaken;
    if (batch.empty()) return outcomes;
    const transports::Head head = publication_.head();
    publisher_->publish(std::move(batch), head);
    if (follower_) follower_->note_published(head.position.value());
    return outcomes;
  }

 private:
  /// It runs on the follower's thread, also while `follower_` is being made or destroyed, so it must not use that.
  void republish(std::span<const Event> events, bool is_after_gap) {
    if (is_after_gap) publication_.interrupt();
    publisher_->make_room();
    std::vector<Outgoing> batch;
    for (const Event& event : events) (void)add(batch, event);
    publisher_->publish(std::move(batch), publication_.head());
  }

  [[nodiscard]] Outcome add(std::vector<Outgoing>& batch, const Event& event) {
    try {
      batch.push_back(prepare(event));
      return Outcome::delivered();
    } catch (const InvalidEvent& error) {
      return Outcome::rejected(error.what());
    }
  }

  [[nodiscard]] Outgoing prepare(const Event& event) {
    if (event.topic && event.topic->starts_with(transports::kHeartbeatTopic))
      throw InvalidEvent("topic", "topics that begin with " + std::string(transports::kHeartbeatTopic) +
                                      " are the publisher's own; choose another");
    const transports::Publication::Numbers numbers = publication_.propose(event);
    Outgoing one;
    one.topic = event.topic.value_or("");
    one.sequence = numbers.sequence;
    std::string attributes =
        to_cloudevent_attributes(event, {{"epoch", std::string_view(numbers.epoch)},
                                         {"sequence", numbers.sequence},
                                         {"previous", numbers.previous},
                                         {"position", std::string_view(to_string(numbers.position))}});
    transports::add_queueing(event, attributes);
    one.attributes = publisher_->frame(attributes);
    const std::optional<BinaryBody> binary = binary_body(event.event_payload);
    one.payload = publisher_->frame(binary ? binary->bytes : event.event_payload);
    publication_.accept(event);  // what can't be sent leaves no hole that looks like a loss
    if (replay_ && numbers.sequence == 1) replay_->begin_epoch(numbers.epoch, numbers.position);
    return one;
  }

  transports::Premises premises_;
  transports::Publication publication_;
  std::unique_ptr<transports::ReplayServer> replay_;
  std::unique_ptr<transports::Publisher> publisher_;
  std::optional<transports::Follower> follower_;
};

}  // namespace

std::unique_ptr<ITransport> make_zmq_pub_transport(ZmqPubOptions options) {
  return std::make_unique<ZmqPubTransport>(options);
}

}  // namespace waybill
