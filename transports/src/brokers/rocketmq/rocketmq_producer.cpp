// The RocketMQ producer. It sends each message in a request of its own, to the queue that the message's key chooses.

#include <algorithm>
#include <unordered_map>
#include <utility>

#include "brokers/rocketmq/remoting.hpp"

namespace waybill::brokers::rocketmq {
namespace {

constexpr std::size_t kFrameHeaderReserveBytes = 65536;

/// Says whom a refusal concerns: `rejected` blames the message, `no_topic` its topic, and `no_broker` the whole
/// connection. `again` only has the message sent once more.
Receipt::Kind kind_of_refusal(const Response& response) {
  switch (response.code) {
    case ResponseCode::message_illegal:
      return Receipt::Kind::rejected;
    case ResponseCode::system_busy:  // a broker drops what has waited for 200 ms, as the end of a large window may
      return response.remark.starts_with("[TIMEOUT_CLEAN_QUEUE]") ? Receipt::Kind::again : Receipt::Kind::no_broker;
    case ResponseCode::flush_disk_timeout:
    case ResponseCode::service_not_available:
      return Receipt::Kind::no_broker;
    default:  // Missing replicas belong here too, since other topics may be on other brokers.
      return Receipt::Kind::no_topic;
  }
}

class Producer final : public IProducer {
 public:
  explicit Producer(const Settings& settings)
      : group_(settings.options.text("group")), route_cache_(settings, Access::write), brokers_(settings) {}

  void send(std::size_t tag, const Message& message) override {
    const UnconfirmedMessage sent{tag, &message};
    auto properties = properties_of(message);
    if (!properties)
      return add_failure_receipt(sent, Receipt::Kind::rejected,
                                 "its properties are larger than 32 KiB, or hold U+0001 or U+0002");
    if (message.body.size() > kMaxRemotingFrameBytes - kFrameHeaderReserveBytes)
      return add_failure_receipt(sent, Receipt::Kind::rejected, "too large for a frame of 16 MiB");
    const TopicRouteCache::Entry& route = route_cache_.find(message.topic);
    const std::size_t count = route.queues.size();
    if (count == 0) return add_failure_receipt(sent, Receipt::Kind::no_topic, route.refusal_reason);
    const Queue& queue =
        route.queues[message.key.empty() ? round_robin_counter_++ % count : queue_of_key(message.key, count)];
    const auto lacks_master = [](const Queue& one) { return one.address.empty(); };
    if (lacks_master(queue)) {  // in another queue it could overtake those of its key
      const bool all_do = std::all_of(route.queues.begin(), route.queues.end(), lacks_master);
      return add_failure_receipt(sent, all_do ? Receipt::Kind::no_topic : Receipt::Kind::no_partition,
                                 "broker " + queue.broker + " has no master");
    }
    const auto now = std::chrono::floor<std::chrono::milliseconds>(SystemClock{}.now().time_since_epoch());
    // The request SEND_MESSAGE_V2 names its fields with single letters.
    Fields fields{{"a", group_},
                  {"b", message.topic},
                  {"c", kAutoCreateTemplateTopic},
                  {"d", "4"},  // the number of queues if the broker creates the topic
                  {"e", std::to_string(queue.number)},
                  {"f", "0"},  // system flags
                  {"g", std::to_string(now.count())},
                  {"h", "0"},  // the producer's flag
                  {"i", std::move(*properties)},
                  {"n", queue.broker}};
    unconfirmed_.emplace(brokers_.post(queue.address, {RequestCode::send, std::move(fields), message.body}), sent);
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    for (const auto& [id, response] : brokers_.exchange(failure_receipts_.empty() ? wait : Duration{0})) {
      const auto sent = unconfirmed_.extract(id);
      if (!sent) continue;
      if (response.code == ResponseCode::success) {
        receipts.push_back({sent.mapped().tag});
        continue;
      }
      const Receipt::Kind kind = kind_of_refusal(response);
      if (kind == Receipt::Kind::no_topic) route_cache_.forget(sent.mapped().message->topic);
      add_failure_receipt(sent.mapped(), kind, response.reason());
    }
    for (Receipt& refusal : std::exchange(failure_receipts_, {})) receipts.push_back(std::move(refusal));
  }

  [[nodiscard]] detail::SendQueue send_queue() const override { return brokers_.send_queue(); }

 private:
  void add_failure_receipt(UnconfirmedMessage sent, Receipt::Kind kind, const std::string& reason) {
    failure_receipts_.push_back({sent.tag, kind, "topic '" + sent.message->topic + "': " + reason});
  }

  std::string group_;
  TopicRouteCache route_cache_;
  RemotingClient brokers_;
  std::unordered_map<std::uint32_t, UnconfirmedMessage> unconfirmed_;  ///< by request
  std::vector<Receipt> failure_receipts_;
  std::size_t round_robin_counter_{0};
};

}  // namespace

std::unique_ptr<IProducer> connect_producer(const Settings& settings) { return std::make_unique<Producer>(settings); }

}  // namespace waybill::brokers::rocketmq
