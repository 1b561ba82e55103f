// A member of a consumer group that commits offsets only when told to.

#include <set>
#include <span>
#include <sstream>

#include "broker/client_support.hpp"
#include "kafka/kafka_client.hpp"

namespace waybill::brokers {
namespace {

std::string bytes_at(const void* data, std::size_t size) {
  return data == nullptr ? std::string{} : std::string{static_cast<const char*>(data), size};
}

class KafkaConsumer final : public IConsumer, private KafkaClient {
 public:
  explicit KafkaConsumer(const Settings& settings) : KafkaClient(settings) {
    auto conf = configuration({{"group.id", settings.options.text("group")},
                               {"auto.offset.reset", settings.options.text("from")},
                               {"enable.auto.commit", "false"},
                               {"enable.partition.eof", "true"},
                               {"session.timeout.ms", "10000"},  // so long a killed member keeps its partitions
                               {"queued.min.messages", "20000"},
                               {"queued.max.messages.kbytes", "16384"},
                               {"fetch.max.bytes", std::to_string(kMostReceived)}});
    api_.rd_kafka_conf_set_rebalance_cb(conf.get(), on_rebalance);
    connect(RD_KAFKA_CONSUMER, std::move(conf));
    api_.rd_kafka_poll_set_consumer(handle_);
    const KafkaOwned<rd_kafka_topic_partition_list_t> topics{api_.rd_kafka_topic_partition_list_new(1),
                                                             api_.rd_kafka_topic_partition_list_destroy};
    std::istringstream names{settings.path};
    for (std::string name; std::getline(names, name, ',');)
      api_.rd_kafka_topic_partition_list_add(topics.get(), name.c_str(), kAnyPartition);
    if (const auto code = api_.rd_kafka_subscribe(handle_, topics.get()))
      throw TransportError("can't subscribe to '" + settings.path + "': " + api_.rd_kafka_err2str(code));
  }

  /// Leaves the group, so that the next member need not wait for this one's session to run out.
  ~KafkaConsumer() override {
    const auto queue = new_queue();
    const KafkaOwned<rd_kafka_error_t> failed{api_.rd_kafka_consumer_close_queue(handle_, queue.get()),
                                              api_.rd_kafka_error_destroy};
    const Countdown time{settings_.timeout};
    while (!failed && api_.rd_kafka_consumer_closed(handle_) == 0 && !time.over())
      if (auto* fetched_ahead = api_.rd_kafka_consume_queue(queue.get(), 10))
        api_.rd_kafka_message_destroy(fetched_ahead);
  }

  std::vector<Message> receive(Duration wait) override {
    if (std::exchange(all_down_, false)) refresh_metadata(nullptr);  // the library would try for ever, and say nothing
    std::vector<Message> messages;
    for (std::size_t bytes = 0; messages.size() < settings_.in_flight && bytes < kMostReceived;) {
      const KafkaOwned<rd_kafka_message_t> record{
          api_.rd_kafka_consumer_poll(handle_, whole_milliseconds(std::exchange(wait, {}))),
          api_.rd_kafka_message_destroy};
      if (!record) break;
      if (record->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
        behind_.erase({api_.rd_kafka_topic_name(record->rkt), record->partition});
        continue;
      }
      if (record->err != RD_KAFKA_RESP_ERR_NO_ERROR) throw TransportError(api_.rd_kafka_message_errstr(record.get()));
      messages.push_back(message_of(*record));
      behind_.emplace(messages.back().topic, record->partition);
      bytes += record->len;
    }
    require_alive();
    return messages;
  }

  void acknowledge() override {
    switch (const auto code = commit()) {
      case RD_KAFKA_RESP_ERR_NO_ERROR:
      // The partitions are being handed out anew: their next owner gets these messages again.
      case RD_KAFKA_RESP_ERR__NO_OFFSET:
      case RD_KAFKA_RESP_ERR_REBALANCE_IN_PROGRESS:
      case RD_KAFKA_RESP_ERR_ILLEGAL_GENERATION:
        return;
      default:
        throw TransportError(std::string{"can't commit offsets: "} + api_.rd_kafka_err2str(code));
    }
  }

  [[nodiscard]] bool ready() const override { return assigned_ && behind_.empty(); }

 private:
  static constexpr std::int32_t kAnyPartition = -1;

  [[nodiscard]] KafkaOwned<rd_kafka_queue_t> new_queue() const {
    return {api_.rd_kafka_queue_new(handle_), api_.rd_kafka_queue_destroy};
  }

  /// rd_kafka_commit() has no time limit.
  [[nodiscard]] rd_kafka_resp_err_t commit() const {
    const auto queue = new_queue();
    if (const auto code = api_.rd_kafka_commit_queue(handle_, nullptr, queue.get(), nullptr, nullptr)) return code;
    const KafkaOwned<rd_kafka_event_t> answer{
        api_.rd_kafka_queue_poll(queue.get(), whole_milliseconds(settings_.timeout)), api_.rd_kafka_event_destroy};
    return answer ? api_.rd_kafka_event_error(answer.get()) : RD_KAFKA_RESP_ERR__TIMED_OUT;
  }

  [[nodiscard]] Message message_of(const rd_kafka_message_t& record) const {
    // With the time, since a topic that is made anew counts from zero again.
    Message message{.topic = api_.rd_kafka_topic_name(record.rkt),
                    .key = bytes_at(record.key, record.key_len),
                    .id = std::to_string(record.partition) + '-' + std::to_string(record.offset) + '-' +
                          std::to_string(api_.rd_kafka_message_timestamp(&record, nullptr)),
                    .body = bytes_at(record.payload, record.len)};
    rd_kafka_headers_t* headers = nullptr;
    if (api_.rd_kafka_message_headers(&record, &headers) != RD_KAFKA_RESP_ERR_NO_ERROR) return message;
    const char* name = nullptr;
    const void* value = nullptr;
    std::size_t size = 0;
    while (api_.rd_kafka_header_get_all(headers, message.headers.size(), &name, &value, &size) ==
           RD_KAFKA_RESP_ERR_NO_ERROR)
      message.headers.emplace_back(name, bytes_at(value, size));
    return message;
  }

  static void on_rebalance(rd_kafka_t* handle, rd_kafka_resp_err_t what, rd_kafka_topic_partition_list_t* partitions,
                           void* opaque) {
    auto& self = static_cast<KafkaConsumer&>(*static_cast<KafkaClient*>(opaque));
    self.assigned_ = what == RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS;
    self.api_.rd_kafka_assign(handle, self.assigned_ ? partitions : nullptr);
    self.behind_.clear();
    if (!self.assigned_) return;
    for (const auto& one : std::span{partitions->elems, static_cast<std::size_t>(partitions->cnt)})
      self.behind_.emplace(one.topic, one.partition);
  }

  bool assigned_{false};
  std::set<std::pair<std::string, std::int32_t>> behind_;  ///< partitions whose end is not reached
};

}  // namespace

std::unique_ptr<IConsumer> connect_kafka_consumer(const Settings& settings) {
  return std::make_unique<KafkaConsumer>(settings);
}

}  // namespace waybill::brokers
