// The Kafka producer. It is idempotent, and waits for all replicas that are in sync.
//
// librdkafka retries a partition without a leader or enough replicas for ever, and reports nothing. So the producer
// checks a topic's metadata before it hands over a message. Refusing the message delays other topics by a moment,
// whereas the library's silence would delay them by a whole timeout.
//
// With `pipeline`, several records of a key are in flight. Two things keep one from being stored behind a refused one:
// - The broker refuses a batch whose sequence number does not follow the last. It checks that only for a producer that
//   the partition knows, so a key's records wait for each other unless one of them has just been confirmed.
// - By default the library would number the later batches anew and send them again. With enable.gapless.guarantee it
//   stops for good instead, and they go through the next producer if their turn still comes.

#include <algorithm>
#include <charconv>
#include <iterator>
#include <map>
#include <set>
#include <unordered_set>

#include "brokers/client_support.hpp"
#include "brokers/kafka/kafka_client.hpp"

namespace waybill::brokers {
namespace {

constexpr std::chrono::milliseconds kTopicLookupInterval{50};
constexpr std::chrono::seconds kMaxTopicCreationWait{5};
/// For so long at most, a confirmed record proves that its partition knows this producer. A partition forgets a
/// producer that is idle for long, or whose records have all been deleted, and this time is too short for either.
constexpr std::chrono::seconds kConfirmedKeyLifetime{1};
/// The limit for collect_last_reports(), which applies even if the caller of collect() has asked for a shorter wait.
constexpr std::chrono::seconds kFinalDeliveryReportsWait{1};
constexpr std::size_t kMaxConfirmedKeys = 10'000;

/// No topic's name has a space in it.
std::string topic_and_key(std::string_view topic, std::string_view key) {
  return std::string{topic}.append(" ").append(key);
}

/// A receipt is the answer to one message. `suspect` makes the caller send the message again alone, to find the one at
/// fault. `no_topic` says that only this topic takes nothing now, and `no_broker` that the whole connection does.
Receipt::Kind receipt_kind_of_kafka_error(rd_kafka_resp_err_t code) {
  switch (code) {
    // The broker refuses a whole batch for one record, and also one that is only too large as a whole.
    case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_INVALID_RECORD:
      return Receipt::Kind::suspect;
    case RD_KAFKA_RESP_ERR__INVALID_ARG:
    case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
    case RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE:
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

/// Holds what the cluster said about a topic when it was last asked.
struct TopicHealth {
  rd_kafka_resp_err_t error{RD_KAFKA_RESP_ERR_NO_ERROR};
  std::int32_t partition_count{0};
  std::map<std::int32_t, std::string> partition_errors{};  ///< The map says why each failing partition accepts nothing.
  bool was_just_looked_up{false};                          ///< The topic was looked up since the last collect().
  Countdown creation_deadline{Duration{0}};                ///< Until it is over, the broker may still be creating it.
  bool was_never_looked_up{true};

  [[nodiscard]] bool has_writable_partition() const {
    return error == RD_KAFKA_RESP_ERR_NO_ERROR && std::ssize(partition_errors) < partition_count;
  }
  [[nodiscard]] bool is_being_created() const {
    return (error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART || error == RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE) &&
           !creation_deadline.has_expired();
  }
};

class KafkaProducer final : public IProducer, private KafkaClient {
 public:
  explicit KafkaProducer(const Settings& settings) : KafkaClient(settings) {
    auto conf = make_configuration(kafka_producer_properties(settings_));
    api_.rd_kafka_conf_set_dr_msg_cb(conf.get(), on_delivery_report);
    api_.rd_kafka_conf_set_throttle_cb(conf.get(), on_throttle);
    track_sockets(conf.get());
    const std::string partitioner = property(conf.get(), "partitioner");
    if (partitioner.starts_with("consistent")) partition_of_ = api_.rd_kafka_msg_partitioner_consistent;
    if (partitioner.starts_with("fnv1a")) partition_of_ = api_.rd_kafka_msg_partitioner_fnv1a;
    is_pipelining_ =
        settings_.options.boolean("pipeline") && property(conf.get(), "enable.gapless.guarantee") == "true";
    connect(RD_KAFKA_PRODUCER, std::move(conf));
  }

  ~KafkaProducer() override {
    api_.rd_kafka_purge(handle_, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT | RD_KAFKA_PURGE_F_NON_BLOCKING);
  }

  void send(std::size_t tag, const Message& message) override {
    last_accepted_tag_.reset();
    // By itself the library asks for a new topic only at its next tick, up to a second later, and it remembers for
    // minutes that a topic was missing or forbidden.
    TopicHealth& health = topics_[message.topic];
    if (health.was_never_looked_up || (!health.was_just_looked_up && !why_unsendable(health, message).empty())) {
      // The broker would not answer.
      if (hold() == Hold::quota) return messages_awaiting_topic_.push_back({tag, &message});
      refresh_topic_health(message.topic, health);
    }
    if (health.is_being_created()) return messages_awaiting_topic_.push_back({tag, &message});
    if (const std::string reason = why_unsendable(health, message); !reason.empty())
      return ready_receipts_.push_back(
          {tag, health.has_writable_partition() ? Receipt::Kind::no_partition : Receipt::Kind::no_topic,
           "topic '" + message.topic + "': " + reason});
    if (const auto code = produce(tag, message)) return add_failure_receipt(tag, code, message.topic);
    last_accepted_tag_ = tag;
  }

  /// Is asked right after send(). Returns whether the next message with the same key may be sent before this one's
  /// receipt, which needs a recent confirmation of the key. It also notes the tag, so that this message's own
  /// confirmation puts the key into `confirmed_keys_`.
  [[nodiscard]] bool keeps_order_behind(const Message& sent) const override {
    if (last_accepted_tag_ && is_pipelining_) tags_with_same_key_waiting_.insert(*last_accepted_tag_);
    return last_accepted_tag_ && !confirmed_keys_.empty() && !confirmed_keys_expiry_.has_expired() &&
           confirmed_keys_.contains(topic_and_key(sent.topic, sent.key));
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    for (TopicHealth* health : std::exchange(just_looked_up_topics_, {})) health->was_just_looked_up = false;
    if (!messages_awaiting_topic_.empty() && next_topic_lookup_.has_expired()) {
      for (const UnconfirmedMessage& one : std::exchange(messages_awaiting_topic_, {})) send(one.tag, *one.message);
      next_topic_lookup_ = Countdown{kTopicLookupInterval};
    }
    // Flushing ends the lingering: what was sent since the last call goes at once, as one batch a partition. It waits
    // for all reports, so only briefly, or one slow partition would hold up the others.
    const int moment = std::min(10, ceil_milliseconds(wait));
    api_.rd_kafka_flush(handle_, moment);
    if (ready_receipts_.empty() && !messages_awaiting_topic_.empty()) api_.rd_kafka_poll(handle_, moment);
    const bool stopped = fatal_error() != RD_KAFKA_RESP_ERR_NO_ERROR;
    if (has_gapless_guarantee_error()) collect_last_reports();
    receipts.insert(receipts.end(), std::move_iterator{ready_receipts_.begin()},
                    std::move_iterator{ready_receipts_.end()});
    ready_receipts_.clear();
    if (stopped) throw_if_fatally_failed();
  }

  [[nodiscard]] bool has_copied_headers() const override { return last_accepted_tag_.has_value(); }

  [[nodiscard]] std::string trouble() const override {
    return last_connection_error_.empty() ? "a partition has no leader or too few replicas in sync, or the broker hangs"
                                          : last_connection_error_;
  }

  [[nodiscard]] detail::SendQueue send_queue() const override { return send_queue_of_tracked_sockets(); }
  [[nodiscard]] Hold hold() const override { return throttle_pause_.has_expired() ? Hold::none : Hold::quota; }

 private:
  [[nodiscard]] rd_kafka_resp_err_t fatal_error() const { return api_.rd_kafka_fatal_error(handle_, nullptr, 0); }
  [[nodiscard]] bool has_gapless_guarantee_error() const {
    return fatal_error() == RD_KAFKA_RESP_ERR__GAPLESS_GUARANTEE;
  }

  /// Runs after enable.gapless.guarantee has stopped the producer. It waits for the requests that are under way, so
  /// that a refusal in one partition repeats nothing in the others. It keeps purging the library's queue, because
  /// records that come back there would stay without a report.
  void collect_last_reports() {
    for (const UnconfirmedMessage& one : std::exchange(messages_awaiting_topic_, {}))
      ready_receipts_.push_back({one.tag, Receipt::Kind::again});
    for (const Countdown time{std::min<Duration>(settings_.timeout, kFinalDeliveryReportsWait)}; !time.has_expired();) {
      api_.rd_kafka_purge(handle_, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_NON_BLOCKING);
      if (api_.rd_kafka_flush(handle_, 10) == RD_KAFKA_RESP_ERR_NO_ERROR) return;
    }
  }

  void remember_confirmed_key(const rd_kafka_message_t& confirmed) {
    if (confirmed_keys_expiry_.has_expired()) {
      confirmed_keys_.clear();
      confirmed_keys_expiry_ = Countdown{kConfirmedKeyLifetime};
    }
    if (confirmed.key_len > 0 && confirmed_keys_.size() < kMaxConfirmedKeys)
      confirmed_keys_.insert(topic_and_key(api_.rd_kafka_topic_name(confirmed.rkt),
                                           {static_cast<const char*>(confirmed.key), confirmed.key_len}));
  }

  /// Returns why the message can't be sent, or "". One without a key goes to whichever partition has a leader.
  [[nodiscard]] std::string why_unsendable(const TopicHealth& health, const Message& message) const {
    if (health.error != RD_KAFKA_RESP_ERR_NO_ERROR) return api_.rd_kafka_err2str(health.error);
    if (health.partition_errors.empty()) return {};
    if (message.key.empty()) return health.has_writable_partition() ? "" : health.partition_errors.begin()->second;
    const auto found = health.partition_errors.find(
        partition_of_(nullptr, message.key.data(), message.key.size(), health.partition_count, nullptr, nullptr));
    return found == health.partition_errors.end() ? "" : found->second;
  }

  /// Asks the cluster about the topic. If the very first look-up fails and the broker may be creating the topic, this
  /// sets `creation_deadline`, and messages wait for the topic until then instead of failing.
  void refresh_topic_health(const std::string& name, TopicHealth& health) {
    const bool was_never_looked_up = health.was_never_looked_up;
    health = {.error = RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION,
              .was_just_looked_up = true,
              .creation_deadline = health.creation_deadline,
              .was_never_looked_up = false};
    just_looked_up_topics_.push_back(&health);
    const auto handle = topic_named(name);
    if (!handle) return;
    const auto cluster = metadata(handle.get());
    for (const auto& topic : c_array_span(cluster->topics, cluster->topic_cnt)) {
      health.error = topic.err;
      health.partition_count = topic.partition_cnt;
      find_failing_partitions(topic, health);
    }
    if (!was_never_looked_up || health.error == RD_KAFKA_RESP_ERR_NO_ERROR) return;
    // A broker that creates topics on demand answers the first request as if it did not.
    health.creation_deadline = Countdown{std::min<Duration>(settings_.timeout / 2, kMaxTopicCreationWait)};
    if (health.is_being_created() && !may_create_topics(cluster->orig_broker_id))
      health.creation_deadline = Countdown{Duration{0}};
  }

  void find_failing_partitions(const rd_kafka_metadata_topic& topic, TopicHealth& health) {
    std::optional<int> needed;
    for (const auto& partition : c_array_span(topic.partitions, topic.partition_cnt)) {
      const std::string which = "partition " + std::to_string(partition.id);
      if (partition.leader < 0) health.partition_errors[partition.id] = which + " has no leader";
      if (partition.leader < 0 || partition.isr_cnt >= partition.replica_cnt) continue;
      if (!needed) {
        const std::string text = cluster_setting(RD_KAFKA_RESOURCE_TOPIC, topic.topic, "min.insync.replicas");
        std::from_chars(text.data(), text.data() + text.size(), needed.emplace(1));
      }
      if (partition.isr_cnt < *needed)
        health.partition_errors[partition.id] = which +
                                                " has too few replicas in sync: " + std::to_string(partition.isr_cnt) +
                                                ", and min.insync.replicas is " + std::to_string(*needed);
    }
  }

  bool may_create_topics(std::int32_t broker) {
    if (!broker_auto_creates_topics_)
      broker_auto_creates_topics_ = broker < 0 || cluster_setting(RD_KAFKA_RESOURCE_BROKER, std::to_string(broker),
                                                                  "auto.create.topics.enable") != "false";
    return *broker_auto_creates_topics_;
  }

  rd_kafka_resp_err_t produce(std::size_t tag, const Message& message) {
    rd_kafka_headers_t* headers = api_.rd_kafka_headers_new(message.headers.size());
    for (const auto& [name, value] : message.headers)
      api_.rd_kafka_header_add(headers, name.data(), std::ssize(name), value.data(), std::ssize(value));
    const std::string_view key = message.key.empty() ? std::string_view{} : message.key;
    const std::string_view body = sends_tombstones_ && message.body == "null" ? std::string_view{} : message.body;
    const auto code = api_.rd_kafka_producev(handle_, RD_KAFKA_VTYPE_TOPIC, message.topic.c_str(),  //
                                             RD_KAFKA_VTYPE_KEY, key.data(), key.size(),            //
                                             RD_KAFKA_VTYPE_VALUE, body.data(), body.size(),        //
                                             RD_KAFKA_VTYPE_HEADERS, headers,                       //
                                             RD_KAFKA_VTYPE_MSGFLAGS, RD_KAFKA_MSG_F_COPY,          //
                                             RD_KAFKA_VTYPE_OPAQUE, reinterpret_cast<void*>(tag), RD_KAFKA_VTYPE_END);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) api_.rd_kafka_headers_destroy(headers);  // taken only on success
    return code;
  }

  void add_failure_receipt(std::size_t tag, rd_kafka_resp_err_t code, const std::string& topic) {
    // These codes only follow from a fatal error. If enable.gapless.guarantee has raised it, the refused records have
    // receipts of their own, and this one is to be sent again. Any other fatal error is thrown by collect().
    if (code == RD_KAFKA_RESP_ERR__FATAL || code == RD_KAFKA_RESP_ERR__PURGE_QUEUE) {
      if (has_gapless_guarantee_error()) ready_receipts_.push_back({tag, Receipt::Kind::again});
      return;
    }
    if (code == RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC || code == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION)
      code = RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
    Receipt::Kind kind = receipt_kind_of_kafka_error(code);
    if (kind == Receipt::Kind::no_topic) {
      TopicHealth& health = topics_[topic];
      health.error = code;
      if (health.is_being_created()) kind = Receipt::Kind::again;  // not every broker has heard of it yet
    }
    ready_receipts_.push_back({tag, kind, "topic '" + topic + "': " + api_.rd_kafka_err2str(code)});
  }

  static void on_delivery_report(rd_kafka_t* /*handle*/, const rd_kafka_message_t* report, void* opaque) {
    auto& self = static_cast<KafkaProducer&>(*static_cast<KafkaClient*>(opaque));
    const auto tag = reinterpret_cast<std::size_t>(report->_private);
    const bool is_followed =
        !self.tags_with_same_key_waiting_.empty() && self.tags_with_same_key_waiting_.erase(tag) != 0;
    if (report->err != RD_KAFKA_RESP_ERR_NO_ERROR)
      return self.add_failure_receipt(tag, report->err, self.api_.rd_kafka_topic_name(report->rkt));
    self.last_connection_error_.clear();
    self.ready_receipts_.push_back({tag});
    if (is_followed) self.remember_confirmed_key(*report);
  }

  /// A broker enforces a quota by reading nothing from the connection for the time that its last answer has named.
  static void on_throttle(rd_kafka_t* /*handle*/, const char* /*broker*/, std::int32_t /*id*/, int pause,
                          void* opaque) {
    auto& self = static_cast<KafkaProducer&>(*static_cast<KafkaClient*>(opaque));
    self.throttle_pause_ = Countdown{std::max<Duration>(self.throttle_pause_.left(), std::chrono::milliseconds{pause})};
  }

  /// Debezium, too, sends a payload that is NULL as a record without a value.
  bool sends_tombstones_{settings_.options.boolean("tombstones") || settings_.options.text("mode") == "debezium"};
  decltype(KafkaApi::rd_kafka_msg_partitioner_murmur2) partition_of_{api_.rd_kafka_msg_partitioner_murmur2};
  std::vector<Receipt> ready_receipts_;
  std::map<std::string, TopicHealth> topics_;
  std::vector<TopicHealth*> just_looked_up_topics_;
  std::optional<bool> broker_auto_creates_topics_;  ///< The flag is also true if the broker does not say.
  /// These wait until their topic is created, or can be looked up.
  std::vector<UnconfirmedMessage> messages_awaiting_topic_;
  Countdown next_topic_lookup_{Duration{0}};
  Countdown throttle_pause_{Duration{0}};
  bool is_pipelining_{false};
  std::optional<std::size_t> last_accepted_tag_;  ///< The tag of the last send(), if the library has taken its message.
  /// The tags of the messages behind which another of their key has waited. Only those keys are worth remembering.
  mutable std::unordered_set<std::size_t> tags_with_same_key_waiting_;
  std::unordered_set<std::string> confirmed_keys_;  ///< Their partitions have confirmed a record of this producer.
  Countdown confirmed_keys_expiry_{Duration{0}};    ///< When it is over, they count no longer.
};

}  // namespace

KafkaProperties kafka_producer_properties(const Settings& settings) {
  const bool pipeline = settings.options.boolean("pipeline");
  return {{"enable.idempotence", "true"},
          {"enable.gapless.guarantee", pipeline ? "true" : ""},
          {"message.timeout.ms", pipeline ? "0" : ""},  // the guarantee does not cover a record that times out
          {"acks", "all"},
          {"socket.timeout.ms", "300000"},    // its largest value, since it also cuts off an upload that makes progress
          {"linger.ms", "100"},               // makes batches large, and adds no wait, since collect() flushes
          {"partitioner", "murmur2_random"},  // as Java's client
          {"compression.type", settings.options.text("compression")},
          {"message.max.bytes", "100000000"},            // the topic's limit decides
          {"queue.buffering.max.messages", "10000000"},  // the window decides
          {"topic.metadata.propagation.max.ms", "0"}};   // else a missing topic is silent for 30 s
}

std::unique_ptr<IProducer> connect_kafka_producer(const Settings& settings) {
  return std::make_unique<KafkaProducer>(settings);
}

}  // namespace waybill::brokers
