// The Kafka consumer. It joins a consumer group, but chooses the offset at which each partition is read itself, and
// commits an offset only when the messages before it are in the store. With librdkafka's automatic commits and resets,
// a crash or a recreated topic would skip messages without notice.
//
// The group's offsets take precedence, so that members share them and an operator can reset them. The checkpoint in the
// store is the fallback where the group has none, because they have expired or were deleted with their topic.
//
// Each assigned partition has a PartitionReader, whose acknowledged_position() is the offset after the last
// acknowledged record, with the identity of that record. Fetching starts at that record, so that the reader can detect
// a "loss": records that retention or a recreated topic has removed unread. Whatever casts doubt on the places, such as
// a rebalance, clears `is_fetching_`, and the next receive() then restarts all partitions with restart_fetching().

#include <algorithm>
#include <array>
#include <charconv>
#include <sstream>

#include "brokers/client_support.hpp"
#include "brokers/kafka/kafka_client.hpp"
#include "brokers/kafka/kafka_group.hpp"
#include "brokers/kafka/partition_reader.hpp"
#include "core/internal/hash.hpp"

namespace waybill::brokers {
namespace {

/// A killed member keeps its partitions for this long, while the others wait for them.
constexpr std::chrono::milliseconds kKafkaSessionTimeout{10'000};
/// New topics and partitions are looked for this often.
constexpr std::chrono::milliseconds kMetadataInterval{3'000};
/// Nobody deletes a topic, makes it anew and fills it within this time.
constexpr std::chrono::milliseconds kRecreationCheckInterval{100};

/// Returns 32-bit FNV-1a, which must be the same in every build. It is the low half of the wider arithmetic.
std::string digest_of(const Message& message) {
  constexpr std::uint32_t kBasis = 2166136261U, kPrime = 16777619U;
  const auto hash =
      static_cast<std::uint32_t>(detail::fnv1a(message.body, detail::fnv1a(message.key, kBasis, kPrime), kPrime));
  std::array<char, 8> digits{};
  return {digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), hash, 16).ptr};
}

class KafkaConsumer final : public IConsumer, private KafkaClient {
 public:
  explicit KafkaConsumer(const Settings& settings)
      : KafkaClient(settings), group_offsets_(connect_and_get_handle(), group_, timeout_) {
    api_.rd_kafka_poll_set_consumer(handle_);
    PartitionList subscription;
    std::istringstream names{settings.path};
    for (std::string name; std::getline(names, name, ',');) {
      subscription.add({name, RD_KAFKA_PARTITION_UA}, RD_KAFKA_OFFSET_INVALID);
      if (name.starts_with('^'))
        subscribes_by_pattern_ = true;
      else if (auto topic = topic_named(name))
        listed_topics_.emplace(name, std::move(topic));
    }
    if (const auto code = api_.rd_kafka_subscribe(handle_, subscription.get()))
      throw TransportError("can't subscribe to '" + settings.path + "': " + api_.rd_kafka_err2str(code));
  }

  /// Leaves the group, so that the next member need not wait for this one's session to run out.
  ~KafkaConsumer() override {
    is_closing_ = true;
    const KafkaOwned<rd_kafka_queue_t> queue{api_.rd_kafka_queue_new(handle_), api_.rd_kafka_queue_destroy};
    const KafkaOwned<rd_kafka_error_t> failed{api_.rd_kafka_consumer_close_queue(handle_, queue.get()),
                                              api_.rd_kafka_error_destroy};
    const Countdown time{timeout_};
    while (!failed && api_.rd_kafka_consumer_closed(handle_) == 0 && !time.has_expired())
      if (auto* fetched_ahead = api_.rd_kafka_consume_queue(queue.get(), 10))
        api_.rd_kafka_message_destroy(fetched_ahead);
  }

  std::vector<Message> receive(Duration wait) override {
    received_positions_.clear();
    // This makes up for the commit below, if the last call has left it out.
    commit();
    // When all brokers are down the library tries for ever, and says nothing.
    if (std::exchange(were_all_brokers_down_, false) || next_metadata_refresh_.has_expired()) refresh_metadata();
    if (has_assignment_ && must_restart_fetching()) restart_fetching();
    std::vector<Message> messages = poll(wait);
    throw_if_fatally_failed();
    if (!messages.empty()) detect_deleted_group_offsets();
    // Drop messages that may be of a recreated topic, or another member's by now. The others are fetched again.
    if (!is_fetching_) {
      messages.clear();
      received_positions_.clear();
    }
    // The caller must record a loss first, because after the commit no later run could detect it again.
    if (losses_.empty()) commit();
    check_progress_deadlines();
    return messages;
  }

  void acknowledge() override { acknowledge_first(received_positions_.size()); }

  void acknowledge_first(std::size_t count) override {
    received_positions_.resize(std::min(count, received_positions_.size()));
    for (auto& [name, place] : std::exchange(received_positions_, {}))
      if (const auto found = readers_.find(name); found != readers_.end())
        found->second.advance(std::move(place));
      else
        partition_positions_[name.first][name.second] = std::move(place);
    if (next_offset_check_.has_expired()) detect_deleted_group_offsets();
    commit();
  }

  /// A member that does not poll loses its partitions, and holds up the others when they are handed out anew.
  void keep_alive() override {
    if (std::exchange(is_fetching_, false)) assign(PartitionList{}.get());
    while (next_record(Duration{0})) {
    }
    restart_progress_deadlines();
  }

  [[nodiscard]] bool ready() const override {
    if (!has_assignment_) return are_all_topics_missing();
    return !must_restart_fetching() &&
           std::none_of(readers_.begin(), readers_.end(), [&](auto& one) { return expects_more_records(one); });
  }

  [[nodiscard]] std::string trouble() const override {
    std::string text;
    const auto add = [&](const std::string& more) { text += (text.empty() ? "" : "; ") + more; };
    for (const auto& [topic, reason] : topic_errors_) add("topic '" + topic + "': " + reason);
    std::string last_topic;  // one partition speaks for its topic
    for (const auto& one : readers_) {
      const std::string& topic = one.first.first;
      const bool late = stall_warning_deadline_.has_expired() && expects_more_records(one);
      if (topic == last_topic || topic_errors_.contains(topic) || (one.second.stall_reason.empty() && !late)) continue;
      add(one.second.name() + ": " + (late ? leader_timeout_text() : one.second.stall_reason));
      last_topic = topic;
    }
    if (!has_assignment_ && stall_warning_deadline_.has_expired() && !are_all_topics_missing())
      add("group '" + group_ + "' has handed out no partitions within " + format_duration(timeout_) +
          ": it waits for another member, or has no coordinator");
    return text;
  }

  /// Counts offsets up to the end that the last fetch has named. That lies beyond the end that a partition reports
  /// while a transaction is open, which holds back all later records, those of other producers too.
  [[nodiscard]] std::optional<std::uint64_t> lag() const override {
    if (!has_assignment_ || !partitions_without_reader_.empty()) return std::nullopt;
    std::uint64_t waiting = 0;
    for (const auto& [name, reader] : readers_) {
      if (reader.acknowledged_position().next_offset == PartitionPosition::kOldestOffset) continue;
      std::int64_t oldest = 0;
      std::int64_t end = 0;
      api_.rd_kafka_get_watermark_offsets(handle_, name.first.c_str(), name.second, &oldest, &end);
      if (end > reader.acknowledged_position().next_offset)
        waiting += static_cast<std::uint64_t>(end - reader.acknowledged_position().next_offset);
    }
    return waiting - std::min<std::uint64_t>(waiting, received_positions_.size());
  }

  [[nodiscard]] std::vector<Loss> take_losses() override { return std::exchange(losses_, {}); }
  [[nodiscard]] std::string checkpoint() const override {
    return format_partition_checkpoint(partition_positions_, group_);
  }

 private:
  using Readers = std::map<TopicPartition, PartitionReader>;
  using State = PartitionReader::State;

  rd_kafka_t* connect_and_get_handle() {
    auto conf = make_configuration(kafka_consumer_properties(settings_));
    api_.rd_kafka_conf_set_rebalance_cb(conf.get(), on_rebalance);
    connect(RD_KAFKA_CONSUMER, std::move(conf));
    return handle_;
  }

  /// Refreshes what is known of each topic's partitions and errors. The library reports an error once, and never that
  /// it is over.
  void refresh_metadata() {
    const auto cluster = metadata(nullptr);
    has_leader_by_partition_.clear();
    topic_errors_.clear();
    for (const auto& topic : c_array_span(cluster->topics, cluster->topic_cnt)) {
      if (topic.err != RD_KAFKA_RESP_ERR_NO_ERROR) {
        if (!listed_topics_.contains(topic.topic)) continue;
        topic_errors_[topic.topic] = api_.rd_kafka_err2str(topic.err);
        // The topic now counts as known, so it will be read from its start even with from=latest.
        partition_positions_[topic.topic];
      }
      for (const auto& partition : c_array_span(topic.partitions, topic.partition_cnt)) {
        has_leader_by_partition_[{topic.topic, partition.id}] = partition.leader >= 0;
        if (partition.leader < 0 &&
            (listed_topics_.contains(topic.topic) || partition_positions_.contains(topic.topic)))
          topic_errors_.try_emplace(topic.topic, "partition " + std::to_string(partition.id) + " has no leader");
      }
    }
    detect_deleted_group_offsets();
    for (const auto& [name, reader] : readers_)
      if (reader.state() == State::failed) is_fetching_ = false;
    next_metadata_refresh_ = Countdown{kMetadataInterval};
  }

  [[nodiscard]] bool has_leader(const TopicPartition& name) const {
    const auto found = has_leader_by_partition_.find(name);
    return found != has_leader_by_partition_.end() && found->second;
  }

  /// The library joins the group only when one of the topics is there.
  [[nodiscard]] bool are_all_topics_missing() const {
    return !subscribes_by_pattern_ && !topic_errors_.empty() && has_leader_by_partition_.empty();
  }

  [[nodiscard]] bool expects_more_records(const Readers::value_type& one) const {
    return !one.second.at_end && one.second.stall_reason.empty() && has_leader(one.first);
  }

  [[nodiscard]] bool must_restart_fetching() const {
    return !is_fetching_ || std::any_of(readers_.begin(), readers_.end(),
                                        [](const auto& one) { return one.second.state() == State::stopped; });
  }

  /// librdkafka aborts when an assignment stops a partition that the one before is still stopping. Its main thread
  /// works in order, so once it has answered one more request, those stops are ahead of the next assignment.
  /// A consumer that is closing must not ask: giving up its partitions lets the library leave the group, which drops
  /// all requests without an answer, and this one has no time limit.
  rd_kafka_resp_err_t assign(const rd_kafka_topic_partition_list_t* partitions) {
    const rd_kafka_resp_err_t code = api_.rd_kafka_assign(handle_, partitions);
    rd_kafka_topic_partition_list_t* unused = nullptr;
    if (!is_closing_ && api_.rd_kafka_assignment(handle_, &unused) == RD_KAFKA_RESP_ERR_NO_ERROR)
      api_.rd_kafka_topic_partition_list_destroy(unused);
    return code;
  }

  /// Starts all partitions together, because with the eager protocol the library can't restart a single one.
  void restart_fetching() {
    if (!partitions_without_reader_.empty()) find_start_positions();
    PartitionList assignment;
    for (auto& [name, reader] : readers_) {
      const std::int64_t offset = reader.start_fetch();
      assignment.add(name, offset == PartitionPosition::kOldestOffset ? RD_KAFKA_OFFSET_BEGINNING : offset);
    }
    if (const auto code = assign(assignment.get()))
      throw TransportError(std::string{"can't begin to fetch: "} + api_.rd_kafka_err2str(code));
    is_fetching_ = true;
    restart_progress_deadlines();
  }

  /// Finds the start positions of newly assigned partitions. It records those of other members' partitions too, since
  /// this member may be given them after the group's offsets have expired.
  void find_start_positions() {
    refresh_metadata();
    std::map<std::string, std::vector<TopicPartition>> topics;
    for (const TopicPartition& name : partitions_without_reader_) {
      has_leader_by_partition_.try_emplace(name, true);
      topics[name.first];
    }
    std::vector<TopicPartition> all;
    for (const auto& [name, led] : has_leader_by_partition_)
      if (const auto found = topics.find(name.first); found != topics.end())
        found->second.push_back(all.emplace_back(name));
    PositionsByPartition committed = group_offsets_.committed(all);
    const bool first_contact = !std::exchange(has_read_group_offsets_, true);
    for (const auto& [topic, names] : topics) {
      const bool known = partition_positions_.contains(topic);
      const bool is_new = std::none_of(names.begin(), names.end(), [&](auto& one) { return committed.contains(one); });
      if (!known && is_new)
        commit_initial_offsets(names, from_latest_ && (first_contact || listed_topics_.contains(topic)), committed);
      // A partition that was added to a known topic is expected from offset 0, so that records removed from it count as
      // lost. In an unknown topic, reading begins at the oldest record, and nothing before that is a loss.
      for (const auto& [same, number] : names)
        partition_positions_[topic].try_emplace(number, known ? PartitionPosition{0} : PartitionPosition{});
    }
    for (const auto& [name, place] : committed) partition_positions_[name.first][name.second] = place;
    for (const TopicPartition& name : std::exchange(partitions_without_reader_, {}))
      readers_.try_emplace(name, name.first, name.second, partition_positions_[name.first][name.second],
                           committed.contains(name));
  }

  /// Commits the group's first offsets in a topic, whether a message comes or not.
  void commit_initial_offsets(std::vector<TopicPartition> names, bool at_ends, PositionsByPartition& committed) {
    std::erase_if(names, [&](const TopicPartition& name) { return !has_leader(name); });
    const PositionsByPartition edges = group_offsets_.start_or_end_positions(names, at_ends);
    for (const TopicPartition& name : group_offsets_.commit(edges)) committed[name] = edges.at(name);
    for (const auto& [name, place] : edges) partition_positions_[name.first][name.second] = place;
  }

  [[nodiscard]] KafkaOwned<rd_kafka_message_t> next_record(Duration wait) {
    return {api_.rd_kafka_consumer_poll(handle_, ceil_milliseconds(wait)), api_.rd_kafka_message_destroy};
  }

  std::vector<Message> poll(Duration wait) {
    std::vector<Message> messages;
    for (std::size_t bytes = 0; messages.size() < settings_.in_flight && bytes < kMostReceived;) {
      const auto record = next_record(std::exchange(wait, {}));
      if (!record) break;
      if (record->rkt == nullptr || record->partition < 0) {
        handle_group_error(*record);
        continue;
      }
      const auto found = readers_.find({api_.rd_kafka_topic_name(record->rkt), record->partition});
      if (found == readers_.end() || !is_fetching_ || !found->second.is_starting_or_reading()) continue;
      if (auto message = handle_record(*found, *record)) {
        bytes += record->len;
        messages.push_back(std::move(*message));
      }
    }
    return messages;
  }

  void handle_group_error(const rd_kafka_message_t& record) {
    const bool of_topic = record.err == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ||
                          record.err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
                          record.err == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION;
    if (of_topic) next_metadata_refresh_ = Countdown{Duration{0}};
    // After too long a pause the library joins again by itself.
    if (!of_topic && record.err != RD_KAFKA_RESP_ERR__MAX_POLL_EXCEEDED)
      throw TransportError(api_.rd_kafka_message_errstr(&record));
  }

  void handle_partition_error(PartitionReader& reader, const rd_kafka_message_t& record) const {
    if (record.err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET && record.offset >= 0)
      return reader.note_offset_out_of_range(record.offset);
    reader.stall_reason = api_.rd_kafka_err2str(record.err);
    // The library repeats a fetch that was forbidden, but it goes on behind records that it can't decode.
    if (record.err != RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED) reader.fail();
  }

  /// Returns the message, unless the record is an error, the partition's end, or lies before the place.
  std::optional<Message> handle_record(Readers::value_type& one, const rd_kafka_message_t& record) {
    auto& [name, reader] = one;
    const bool is_end = record.err == RD_KAFKA_RESP_ERR__PARTITION_EOF;
    if (record.err != RD_KAFKA_RESP_ERR_NO_ERROR && !is_end) {
      handle_partition_error(reader, record);
      return std::nullopt;
    }
    Message message = is_end ? Message{} : message_of(record);
    restart_progress_deadlines();
    reader.at_end = is_end;
    if (reader.state() == State::starting)
      add_loss(reader.verify_first_fetch(record.offset, message.position, [&] { return log_start_offset(one.first); }));
    if (reader.state() != State::reading || record.offset < reader.acknowledged_position().next_offset)
      return std::nullopt;
    reader.stall_reason.clear();
    if (is_end) {
      skip_transaction_markers(one, record.offset);
      return std::nullopt;
    }
    received_positions_.emplace_back(
        name, PartitionPosition{record.offset + 1, LastReadMessage{record.offset, message.position}});
    return message;
  }

  [[nodiscard]] std::optional<std::int64_t> log_start_offset(const TopicPartition& name) const {
    const PositionsByPartition starts = group_offsets_.start_or_end_positions({name}, false);
    return starts.empty() ? std::nullopt : std::optional(starts.begin()->second.next_offset);
  }

  /// The markers of transactions have offsets too. Left unread, they would count as lost when they are removed.
  void skip_transaction_markers(Readers::value_type& one, std::int64_t end) {
    const auto last = std::find_if(received_positions_.rbegin(), received_positions_.rend(),
                                   [&](auto& each) { return each.first == one.first; });
    if (last != received_positions_.rend())
      last->second.next_offset = std::max(last->second.next_offset, end);
    else if (end > one.second.acknowledged_position().next_offset)
      one.second.advance({end, one.second.acknowledged_position().last_read});
  }

  /// Records a loss. Every partition of a recreated topic reports the same one, so an uncounted loss is kept once.
  void add_loss(std::optional<Loss> loss) {
    if (!loss) return;
    if (loss->count || reported_losses_.insert(loss->reason).second) losses_.push_back(std::move(*loss));
  }

  /// Stops fetching if an offset that the group had is gone. Kafka deletes a group's offsets with their topic, and the
  /// library would go on at the old offset in a new topic of that name.
  void detect_deleted_group_offsets() {
    next_offset_check_ = Countdown{kRecreationCheckInterval};
    std::vector<TopicPartition> names;
    for (const auto& [name, reader] : readers_)
      if (reader.group_has_offset()) names.push_back(name);
    const PositionsByPartition committed = group_offsets_.committed(names);
    for (const TopicPartition& name : names) {
      if (committed.contains(name)) continue;
      readers_.at(name).note_offset_gone();
      is_fetching_ = false;
    }
  }

  void commit() {
    PositionsByPartition to_commit;
    for (auto& [name, reader] : readers_) {
      partition_positions_[name.first][name.second] = reader.acknowledged_position();
      if (reader.take_needs_commit() && reader.acknowledged_position().next_offset != PartitionPosition::kOldestOffset)
        to_commit.emplace(name, reader.acknowledged_position());
    }
    for (const TopicPartition& name : group_offsets_.commit(to_commit)) readers_.at(name).confirm_commit();
  }

  void restart_progress_deadlines() {
    stall_warning_deadline_ = Countdown{timeout_};
    give_up_deadline_ = Countdown{timeout_ + kKafkaSessionTimeout};
  }

  /// Ends long waits: a group without a coordinator is an error, and a silent partition is no longer waited for.
  void check_progress_deadlines() {
    if (ready()) {
      reported_losses_.clear();
      return restart_progress_deadlines();
    }
    if (!give_up_deadline_.has_expired()) return;
    give_up_deadline_ = Countdown{timeout_ + kKafkaSessionTimeout};
    if (!has_assignment_ && has_leader_by_partition_.empty())
      throw TransportError("no topic matches '" + settings_.path + "'");
    // This query is made only for the error that it throws if the group has no coordinator.
    if (!has_assignment_) (void)group_offsets_.committed({has_leader_by_partition_.begin()->first});
    for (auto& one : readers_)
      if (expects_more_records(one)) one.second.stall_reason = leader_timeout_text();
  }

  [[nodiscard]] std::string leader_timeout_text() const {
    return "its leader does not answer within " + format_duration(timeout_);
  }

  [[nodiscard]] Message message_of(const rd_kafka_message_t& record) const {
    Message message = message_from_record(record);
    // The id includes the time, because a recreated topic counts from zero again.
    message.id = std::to_string(record.partition) + '-' + std::to_string(record.offset) + '-' +
                 std::to_string(api_.rd_kafka_message_timestamp(&record, nullptr));
    message.position = message.id + '-' + digest_of(message);  // a producer may give every record the same time
    return message;
  }

  /// Fetching is left to restart_fetching(), because that may throw and a callback must not.
  static void on_rebalance(rd_kafka_t* handle, rd_kafka_resp_err_t what, rd_kafka_topic_partition_list_t* partitions,
                           void* opaque) {
    auto& self = static_cast<KafkaConsumer&>(*static_cast<KafkaClient*>(opaque));
    self.has_assignment_ = what == RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS;
    self.assign(self.has_assignment_ ? PartitionList{}.get() : nullptr);
    self.is_fetching_ = false;
    self.readers_.clear();
    self.partitions_without_reader_.clear();
    self.restart_progress_deadlines();
    self.api_.rd_kafka_yield(handle);
    if (!self.has_assignment_) return;
    for (const auto& one : c_array_span(partitions->elems, partitions->cnt))
      self.partitions_without_reader_.emplace_back(one.topic, one.partition);
  }

  const std::string& group_{settings_.options.text("group")};
  bool from_latest_{settings_.options.text("from") == "latest"};
  Duration timeout_{settings_.timeout};
  GroupOffsets group_offsets_;
  /// The checkpoint: the place in each known partition. A listed topic that does not exist yet has an empty entry.
  PositionsByTopic partition_positions_{parse_partition_checkpoint(settings_.checkpoint, group_)};
  bool has_read_group_offsets_{!partition_positions_.empty()};

  /// The topics that the URL names without a pattern. Holding their handles makes refresh_metadata() ask about them.
  std::map<std::string, KafkaOwned<rd_kafka_topic_t>> listed_topics_;
  bool subscribes_by_pattern_{false};
  std::map<TopicPartition, bool> has_leader_by_partition_;  ///< The map says whether each has a leader.
  std::map<std::string, std::string> topic_errors_;         ///< The map says what is wrong with each topic.
  Countdown next_metadata_refresh_{Duration{0}};

  bool is_closing_{false};
  bool has_assignment_{false};
  std::vector<TopicPartition> partitions_without_reader_;  ///< These are assigned but have no reader yet.
  Readers readers_;
  bool is_fetching_{false};  ///< The library fetches from where the readers began.
  /// For each message of the last receive(), the place that its partition reaches when it is acknowledged.
  std::vector<std::pair<TopicPartition, PartitionPosition>> received_positions_;
  Countdown next_offset_check_{Duration{0}};
  // When this runs out without progress, trouble() reports the wait.
  Countdown stall_warning_deadline_{timeout_};
  // When this runs out too, check_progress_deadlines() ends the wait.
  Countdown give_up_deadline_{timeout_ + kKafkaSessionTimeout};
  std::vector<Loss> losses_;
  std::set<std::string> reported_losses_;  ///< These uncounted losses were reported since it was last ready.
};

}  // namespace

KafkaProperties kafka_consumer_properties(const Settings& settings) {
  return {{"group.id", settings.options.text("group")},
          {"auto.offset.reset", "error"},  // the library would skip in silence
          {"enable.auto.commit", "false"},
          {"enable.partition.eof", "true"},
          {"session.timeout.ms", std::to_string(kKafkaSessionTimeout.count())},
          {"topic.metadata.refresh.interval.ms", std::to_string(kMetadataInterval.count())},
          {"fetch.wait.max.ms", "100"},  // other requests wait behind a fetch
          {"queued.min.messages", "20000"},
          {"queued.max.messages.kbytes", "16384"},
          {"fetch.max.bytes", std::to_string(kMostReceived)}};
}

std::unique_ptr<IConsumer> connect_kafka_consumer(const Settings& settings) {
  return std::make_unique<KafkaConsumer>(settings);
}

}  // namespace waybill::brokers
