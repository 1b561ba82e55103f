#include <utility>

#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/in_order.hpp"
#include "waybill/transports/zmq.hpp"
#include "zmq/ack_server.hpp"

namespace waybill {
namespace {

using transports::AckItem;

ZmqAckOptions checked(ZmqAckOptions options) {
  if (options.required.empty() == (options.quorum == 0))
    throw ConfigError("zmq+ack needs to know when an event is delivered: required=NAME,NAME or quorum=N, one of them");
  return options;
}

class ZmqAckTransport final : public ITransport {
 public:
  explicit ZmqAckTransport(const ZmqAckOptions& options) : premises_("zmq+ack", options), server_(premises_, options) {
    if (options.log) options.log(LogLevel::info, "waiting for subscribers on " + server_.endpoint());
  }

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    std::vector<AckItem> items;
    const std::int64_t first = sequence_ + 1;
    std::vector<Outcome> outcomes = deliver_in_order(events, [&](const Event& event) {
      try {
        items.push_back(prepare(event, sequence_ + 1));
        ++sequence_;
        return Outcome::delivered();  // unless judge() says otherwise
      } catch (const InvalidEvent& error) {
        return Outcome::rejected(error.what());
      }
    });
    if (!items.empty()) judge(server_.deliver(std::move(items), first, budget), outcomes);
    // Whoever has acknowledged an event behind one that was not delivered knows it when it comes again.
    hold_back_followers(events, outcomes);
    return outcomes;
  }

 private:
  [[nodiscard]] AckItem prepare(const Event& event, std::int64_t sequence) const {
    return {event.topic.value_or(""),
            to_cloudevent_attributes(event, {{"epoch", std::string_view(server_.epoch())},
                                             {"sequence", sequence},
                                             {"position", std::string_view(to_string(position_of(event)))}}),
            body_of(event.event_payload)};
  }

  /// Subscribers take events in their order, so only the first that is missing costs an attempt: those behind it may
  /// never have had their turn.
  static void judge(const transports::AckResult& result, std::vector<Outcome>& outcomes) {
    bool blamed = false;
    std::size_t item = 0;
    for (Outcome& outcome : outcomes) {
      const bool was_sent = outcome.kind == Outcome::Kind::delivered;
      if (!was_sent || result.delivered[item++]) continue;
      if (!result.away.empty())
        outcome = Outcome::unavailable(result.away);
      else if (result.lacked_time)
        outcome = Outcome::not_attempted("the batch's time was up");
      else if (!std::exchange(blamed, true))
        outcome = Outcome::retry("not acknowledged in time by " + result.missing);
      else
        outcome = Outcome::not_attempted("it waited behind an event that was not acknowledged");
    }
  }

  transports::Premises premises_;
  transports::AckServer server_;
  std::int64_t sequence_{0};
};

}  // namespace

std::unique_ptr<ITransport> make_zmq_ack_transport(ZmqAckOptions options) {
  return std::make_unique<ZmqAckTransport>(checked(std::move(options)));
}

}  // namespace waybill
