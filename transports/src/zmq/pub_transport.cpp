#include <algorithm>
#include <chrono>
#include <utility>

#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/in_order.hpp"
#include "waybill/transports/zmq.hpp"
#include "zmq/publisher.hpp"
#include "zmq/replay_server.hpp"

namespace waybill {
namespace {

using transports::Outgoing;

class ZmqPubTransport final : public ITransport {
 public:
  explicit ZmqPubTransport(const ZmqPubOptions& options) : premises_("zmq+pub", options) {
    if (!options.replay.empty()) replay_ = std::make_unique<transports::ReplayServer>(premises_, options, publication_);
    publisher_ = std::make_unique<transports::Publisher>(premises_, options, publication_.head(),
                                                         replay_ ? replay_->endpoint() : "",
                                                         replay_ ? transports::next_position(options) : std::nullopt);
    if (options.log)
      options.log(LogLevel::info, "publishing on " + publisher_->endpoint() +
                                      (replay_ ? ", replay on " + replay_->endpoint() : ", no replay"));
  }

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration) override {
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
    if (!batch.empty()) publisher_->publish(std::move(batch), publication_.head());
    return outcomes;
  }

 private:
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
    one.attributes = publisher_->frame(
        to_cloudevent_attributes(event, {{"epoch", std::string_view(numbers.epoch)},
                                         {"sequence", numbers.sequence},
                                         {"previous", numbers.previous},
                                         {"position", std::string_view(to_string(numbers.position))}}));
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
};

}  // namespace

std::unique_ptr<ITransport> make_zmq_pub_transport(ZmqPubOptions options) {
  return std::make_unique<ZmqPubTransport>(options);
}

}  // namespace waybill
