// An idempotent producer that waits for all replicas in sync.

#include <algorithm>
#include <set>

#include "broker/client_support.hpp"
#include "kafka/kafka_client.hpp"

namespace waybill::brokers {
namespace {

Receipt::Kind kind_of_report(rd_kafka_resp_err_t code) {
  switch (code) {
    // The broker refuses a whole batch for one record, and also one that is only too large as a whole.
    case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_INVALID_RECORD:
      return Receipt::Kind::suspect;
    case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
    case RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION:
    case RD_KAFKA_RESP_ERR__INVALID_ARG:
    case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
    case RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION:
    case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS:
    case RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS_AFTER_APPEND:
    case RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP:
      return Receipt::Kind::no_topic;
    default:
      return Receipt::Kind::no_broker;
  }
}

class KafkaProducer final : public IProducer, private KafkaClient {
 public:
  explicit KafkaProducer(const Settings& settings) : KafkaClient(settings) {
    auto conf = configuration({{"enable.idempotence", "true"},
                               {"acks", "all"},
                               {"partitioner", "murmur2_random"},  // as Java's client
                               {"compression.type", settings.options.text("compression")},
                               {"message.max.bytes", "100000000"},            // the topic's limit decides
                               {"queue.buffering.max.messages", "10000000"},  // the window decides
                               {"topic.metadata.propagation.max.ms", "0"}});  // else a missing topic is silent for 30 s
    api_.rd_kafka_conf_set_dr_msg_cb(conf.get(), on_report);
    connect(RD_KAFKA_PRODUCER, std::move(conf));
  }

  ~KafkaProducer() override {
    api_.rd_kafka_purge(handle_, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT | RD_KAFKA_PURGE_F_NON_BLOCKING);
  }

  void send(std::size_t tag, const Message& message) override {
    // By itself the library asks for a new topic only at its next tick, up to a second later, and it remembers for
    // minutes that a topic was missing or forbidden.
    auto code = known_topics_.insert(message.topic).second ? look_up_and_produce(tag, message) : produce(tag, message);
    if (kind_of_report(code) == Receipt::Kind::no_topic && !refreshed_.contains(message.topic))
      code = look_up_and_produce(tag, message);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) refuse(tag, code, message.topic);
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    refreshed_.clear();
    // Flushing ends the lingering: what was sent since the last call goes at once, as one batch a partition. It waits
    // for all reports, so only briefly, or one slow partition would hold up the others.
    api_.rd_kafka_flush(handle_, std::min(10, whole_milliseconds(wait)));
    for (Receipt& receipt : std::exchange(reports_, {})) receipts.push_back(std::move(receipt));
    require_alive();
  }

  [[nodiscard]] std::string trouble() const override {
    return trouble_.empty() ? "a partition has no leader or too few replicas in sync, or the broker hangs" : trouble_;
  }

 private:
  rd_kafka_resp_err_t look_up_and_produce(std::size_t tag, const Message& message) {
    const KafkaOwned<rd_kafka_topic_t> topic{api_.rd_kafka_topic_new(handle_, message.topic.c_str(), nullptr),
                                             api_.rd_kafka_topic_destroy};
    refreshed_.insert(message.topic);
    if (topic) refresh_metadata(topic.get());
    return produce(tag, message);
  }

  rd_kafka_resp_err_t produce(std::size_t tag, const Message& message) {
    rd_kafka_headers_t* headers = api_.rd_kafka_headers_new(message.headers.size());
    for (const auto& [name, value] : message.headers)
      api_.rd_kafka_header_add(headers, name.data(), std::ssize(name), value.data(), std::ssize(value));
    const std::string_view key = message.key.empty() ? std::string_view{} : message.key;
    const std::string_view body = tombstones_ && message.body == "null" ? std::string_view{} : message.body;
    const auto code = api_.rd_kafka_producev(handle_, RD_KAFKA_VTYPE_TOPIC, message.topic.c_str(),  //
                                             RD_KAFKA_VTYPE_KEY, key.data(), key.size(),            //
                                             RD_KAFKA_VTYPE_VALUE, body.data(), body.size(),        //
                                             RD_KAFKA_VTYPE_HEADERS, headers,                       //
                                             RD_KAFKA_VTYPE_MSGFLAGS, RD_KAFKA_MSG_F_COPY,          //
                                             RD_KAFKA_VTYPE_OPAQUE, reinterpret_cast<void*>(tag), RD_KAFKA_VTYPE_END);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) api_.rd_kafka_headers_destroy(headers);  // taken only on success
    return code;
  }

  void refuse(std::size_t tag, rd_kafka_resp_err_t code, const std::string& topic) {
    // These follow a fatal error, and collect() throws its reason.
    if (code == RD_KAFKA_RESP_ERR__FATAL || code == RD_KAFKA_RESP_ERR__PURGE_QUEUE) return;
    if (code == RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC || code == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION)
      code = RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
    reports_.push_back({tag, kind_of_report(code), "topic '" + topic + "': " + api_.rd_kafka_err2str(code)});
  }

  static void on_report(rd_kafka_t* /*handle*/, const rd_kafka_message_t* report, void* opaque) {
    auto& self = static_cast<KafkaProducer&>(*static_cast<KafkaClient*>(opaque));
    const auto tag = reinterpret_cast<std::size_t>(report->_private);
    if (report->err != RD_KAFKA_RESP_ERR_NO_ERROR)
      return self.refuse(tag, report->err, self.api_.rd_kafka_topic_name(report->rkt));
    self.trouble_.clear();
    self.reports_.push_back({tag});
  }

  /// Debezium, too, sends a payload that is NULL as a record without a value.
  bool tombstones_{settings_.options.boolean("tombstones") || settings_.options.text("mode") == "debezium"};
  std::vector<Receipt> reports_;
  std::set<std::string> known_topics_;
  std::set<std::string> refreshed_;  ///< topics, since the last collect()
};

}  // namespace

std::unique_ptr<IProducer> connect_kafka_producer(const Settings& settings) {
  return std::make_unique<KafkaProducer>(settings);
}

}  // namespace waybill::brokers
