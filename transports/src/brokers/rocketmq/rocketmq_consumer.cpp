// The RocketMQ consumer. It pulls from all queues of a topic, and keeps the group's offsets on the brokers.
//
// A topic that is deleted and created again counts its offsets from zero, and no broker says so. Reading on at the
// old offset would skip messages. So after each pull the consumer fetches the last message that it had read once more
// (the "check"), and hands the new messages on only if that one is still there.
//
// Each queue has a QueueCursor, with at most one pull and one check in flight. A pull's messages wait in
// `undecoded_messages` until the check sets `is_last_read_verified`. The offsets are also saved in the store, as the
// checkpoint, which is used where the broker has no offset for the group.

#include <algorithm>
#include <set>
#include <utility>

#include "brokers/partition_position.hpp"
#include "brokers/rocketmq/remoting.hpp"

namespace waybill::brokers::rocketmq {
namespace {

/// A broker holds a pull this long while there is no message, but checks the time only every five seconds.
constexpr std::chrono::milliseconds kLongPollTimeout{15'000}, kMaxLongPollDuration{20'000};
/// A pull that is held notices neither a broker that hangs nor a new topic that is shorter than the old one.
constexpr std::chrono::milliseconds kQueueRecreationCheckInterval{3'000};
constexpr unsigned kPullFlagLongPoll = 2, kPullFlagHasSubscription = 4;

/// Stands for a request in flight.
struct PendingRequest {
  std::uint32_t id{0};
  Countdown warning_deadline;  ///< When it is over, trouble() reports the silence.
  Countdown failure_deadline;  ///< When it is over, the silence is an error.
};

/// Tracks how far one queue has been read.
struct QueueCursor {
  Queue queue{};
  std::optional<std::int64_t> committed_offset{};              ///< The broker has this offset.
  std::int64_t next_offset{PartitionPosition::kOldestOffset};  ///< All before it is acknowledged.
  std::optional<LastReadMessage> last_read{};                  ///< It may lie ahead if the group's offset was set back.
  std::string undecoded_messages{};
  bool is_last_read_verified{false};  ///< The last-read message was still there after the last pull.
  bool at_end{false};
  std::optional<PendingRequest> pending_pull{};
  std::optional<PendingRequest> pending_verification{};
  Countdown next_recreation_check{kQueueRecreationCheckInterval};
  std::int64_t end_offset{PartitionPosition::kOldestOffset};  ///< The queue ended here at the last pull.
};

std::int64_t offset_in(const Response& response, const std::string& field) {
  return static_cast<std::int64_t>(response.numeric_field(field));
}

class Consumer final : public IConsumer {
 public:
  explicit Consumer(const Settings& settings)
      : settings_(settings), route_cache_(settings, Access::read), brokers_(settings) {}

  std::vector<Message> receive(Duration wait) override {
    last_received_.clear();
    // This makes up for the commit below, if the last call has left it out.
    commit();
    restart_if_queues_changed();
    std::vector<Message> messages = take_unread_messages();
    for (const Countdown time{wait}; messages.empty();) {
      for (QueueCursor& cursor : cursors_) send_due_pulls(cursor);
      await_answers(time.left());
      messages = take_unread_messages();
      if (time.has_expired()) break;
    }
    // The caller must record a loss first, because after the commit no later run could detect it again.
    if (losses_.empty()) commit();
    return messages;
  }

  void acknowledge() override { acknowledge_first(last_received_.size()); }

  void acknowledge_first(std::size_t count) override {
    last_received_.resize(std::min(count, last_received_.size()));
    for (auto& [cursor, last_read] : std::exchange(last_received_, {})) {
      cursor->next_offset = last_read.offset + 1;
      cursor->last_read = std::move(last_read);
    }
    commit();
  }

  /// A broker closes a connection that is not used.
  void keep_alive() override {
    std::set<std::string> asked;
    for (const QueueCursor& cursor : cursors_)
      if (asked.insert(cursor.queue.address).second) (void)committed_offset(cursor.queue);
  }

  [[nodiscard]] bool ready() const override {
    return !cursors_.empty() && std::all_of(cursors_.begin(), cursors_.end(), [](const QueueCursor& one) {
      return one.at_end && one.is_last_read_verified;
    });
  }

  [[nodiscard]] std::string trouble() const override {
    std::set<std::string> reasons;
    for (const Queue& queue : queues_)
      if (queue.address.empty()) reasons.insert("broker " + queue.broker + " has no master");
    for (const QueueCursor& cursor : cursors_)
      if ((cursor.pending_pull && cursor.pending_pull->warning_deadline.has_expired()) ||
          (cursor.pending_verification && cursor.pending_verification->warning_deadline.has_expired()))
        reasons.insert(no_answer_text(cursor));
    std::string text;
    for (const std::string& reason : reasons) text += (text.empty() ? topic_name() + ": " : "; ") + reason;
    return text;
  }

  [[nodiscard]] std::optional<std::uint64_t> lag() const override {
    if (cursors_.empty()) return std::nullopt;
    std::uint64_t waiting = 0;
    for (const QueueCursor& cursor : cursors_)
      if (cursor.end_offset > cursor.next_offset)
        waiting += static_cast<std::uint64_t>(cursor.end_offset - cursor.next_offset);
    return waiting - std::min<std::uint64_t>(waiting, last_received_.size());
  }

  [[nodiscard]] std::vector<Loss> take_losses() override { return std::exchange(losses_, {}); }
  [[nodiscard]] std::string checkpoint() const override {
    return format_partition_checkpoint(queue_positions_, checkpoint_owner_);
  }

 private:
  [[nodiscard]] std::string topic_name() const { return "topic '" + settings_.path + "'"; }
  [[noreturn]] void fail(const std::string& reason) const { throw TransportError(topic_name() + ": " + reason); }
  static std::string no_answer_text(const QueueCursor& cursor) {
    return "broker " + cursor.queue.broker + " does not answer";
  }

  std::uint32_t post(const Queue& queue, RequestCode operation, Fields fields) {
    fields.insert({{"consumerGroup", settings_.options.text("group")},
                   {"topic", settings_.path},
                   {"bname", queue.broker},
                   {"queueId", std::to_string(queue.number)}});
    return brokers_.post(queue.address, {operation, std::move(fields)});
  }

  /// When the queues have changed, begins anew at the committed offsets, or else at those of the checkpoint.
  void restart_if_queues_changed() {
    const TopicRouteCache::Entry& route = route_cache_.find(settings_.path);
    if (route.queues.empty()) fail(route.refusal_reason);
    if (route.queues == queues_) return;
    queues_ = route.queues;
    cursors_.clear();
    const PositionsByTopic before = queue_positions_;
    for (const Queue& queue : queues_) {
      if (queue.address.empty()) continue;
      // A queue that was added to a known broker is expected from offset 0, so that messages removed from it count as
      // lost. On an unknown broker, reading begins at the oldest message, and nothing before that is a loss.
      const PartitionPosition unknown = before.contains(queue.broker) ? PartitionPosition{0} : PartitionPosition{};
      const PartitionPosition& place =
          queue_positions_[queue.broker].try_emplace(number_of(queue), unknown).first->second;
      const auto committed = committed_offset(queue);
      cursors_.push_back({queue, committed, committed.value_or(place.next_offset), place.last_read});
    }
    if (cursors_.empty()) fail("none of its brokers has a master");
  }

  static std::int32_t number_of(const Queue& queue) { return static_cast<std::int32_t>(queue.number); }

  std::optional<std::int64_t> committed_offset(const Queue& queue) {
    const Response response = brokers_.await(post(queue, RequestCode::query_offset, {{"setZeroIfNotFound", "false"}}));
    if (response.code == ResponseCode::query_not_found) return std::nullopt;
    if (response.code != ResponseCode::success) fail(response.reason());
    return offset_in(response, "offset");
  }

  /// A queue that has had no message is committed too, so that what is later removed from it is known as a loss.
  void commit() {
    std::vector<std::uint32_t> requests;
    for (QueueCursor& cursor : cursors_) {
      const bool is_behind = cursor.last_read && cursor.last_read->offset < cursor.next_offset;
      queue_positions_[cursor.queue.broker][number_of(cursor.queue)] = {cursor.next_offset,
                                                                        is_behind ? cursor.last_read : std::nullopt};
      if (cursor.is_last_read_verified &&
          std::exchange(cursor.committed_offset, cursor.next_offset) != cursor.next_offset)
        requests.push_back(
            post(cursor.queue, RequestCode::update_offset, {{"commitOffset", std::to_string(cursor.next_offset)}}));
    }
    for (const std::uint32_t request : requests)
      if (const Response response = brokers_.await(request); response.code != ResponseCode::success)
        fail(response.reason());
  }

  PendingRequest send_pull(const Queue& queue, std::int64_t offset, std::size_t count, bool is_long_poll) {
    return {post(queue, RequestCode::pull,
                 {{"queueOffset", std::to_string(std::max<std::int64_t>(offset, 0))},
                  {"maxMsgNums", std::to_string(count)},
                  {"sysFlag", std::to_string(kPullFlagHasSubscription | (is_long_poll ? kPullFlagLongPoll : 0))},
                  {"suspendTimeoutMillis", std::to_string(kLongPollTimeout.count())},
                  {"commitOffset", "0"},
                  {"expressionType", "TAG"},
                  {"subscription", "*"},
                  {"subVersion", "0"}}),
            Countdown{is_long_poll ? kMaxLongPollDuration + settings_.timeout : settings_.timeout},
            Countdown{kMaxLongPollDuration + settings_.timeout}};
  }

  void send_due_pulls(QueueCursor& cursor) {
    if (cursor.pending_verification) return;
    if (!cursor.pending_pull)
      cursor.pending_pull = send_pull(cursor.queue, cursor.next_offset, settings_.in_flight, cursor.at_end);
    if (cursor.at_end && cursor.next_recreation_check.has_expired()) send_verification(cursor);
  }

  /// Checks that the last-read message is still there. Without one, it shows only that the broker answers.
  void send_verification(QueueCursor& cursor) {
    cursor.next_recreation_check = Countdown{kQueueRecreationCheckInterval};
    cursor.pending_verification =
        send_pull(cursor.queue, cursor.last_read ? cursor.last_read->offset : cursor.next_offset, 1, false);
  }

  void await_answers(Duration wait) {
    RemotingClient::Responses responses = brokers_.exchange(wait);
    const auto answer_to = [&](const QueueCursor& cursor, std::optional<PendingRequest>& asked) -> Response* {
      const auto found = asked ? responses.find(asked->id) : responses.end();
      if (found == responses.end()) {
        if (asked && asked->failure_deadline.has_expired()) fail(no_answer_text(cursor));
        return nullptr;
      }
      const ResponseCode code = found->second.code;
      if (code != ResponseCode::success && code != ResponseCode::pull_not_found && code != ResponseCode::pull_again &&
          code != ResponseCode::pull_offset_moved)
        fail(found->second.reason());
      asked.reset();
      return &found->second;
    };
    for (QueueCursor& cursor : cursors_) {
      if (const Response* response = answer_to(cursor, cursor.pending_verification))
        handle_verification_response(cursor, *response);
      if (Response* response = answer_to(cursor, cursor.pending_pull)) handle_pull_response(cursor, *response);
    }
    if (ready()) has_reported_recreation_ = false;
  }

  void handle_pull_response(QueueCursor& cursor, Response& response) {
    const std::int64_t oldest = offset_in(response, "minOffset");
    const bool vouched_for = cursor.committed_offset || cursor.last_read;
    cursor.end_offset = offset_in(response, "maxOffset");
    // An offset beyond the queue's end shows a recreated topic. So might one that neither the broker's committed offset
    // nor a last-read message vouches for, and then it is safer to repeat messages than to skip them.
    if (cursor.next_offset > cursor.end_offset || (!vouched_for && cursor.next_offset > oldest))
      return restart_from_beginning(cursor);
    if (cursor.next_offset != PartitionPosition::kOldestOffset && cursor.next_offset < oldest)
      losses_.push_back(loss_to_retention(
          topic_name() + ", queue " + std::to_string(cursor.queue.number) + " of " + cursor.queue.broker,
          cursor.next_offset, oldest));
    cursor.undecoded_messages = std::move(response.body);
    cursor.next_offset = std::max(
        oldest, cursor.undecoded_messages.empty() ? offset_in(response, "nextBeginOffset") : cursor.next_offset);
    cursor.at_end = response.code == ResponseCode::pull_not_found;
    cursor.pending_verification.reset();  // one that was asked before this pull says nothing about it
    cursor.is_last_read_verified = !cursor.last_read;
    if (!cursor.is_last_read_verified) send_verification(cursor);
  }

  void handle_verification_response(QueueCursor& cursor, const Response& response) {
    std::string_view body = response.body;
    if (!cursor.last_read || offset_in(response, "minOffset") > cursor.last_read->offset)
      cursor.last_read.reset();  // It is gone with all before it, so nothing can be skipped.
    else if (body.empty() || decode_next_message(cursor, body).message.position != cursor.last_read->position)
      return restart_from_beginning(cursor);
    cursor.is_last_read_verified = true;
  }

  /// Resets the cursor so that the queue is read from its oldest message, and reports the topic as recreated.
  void restart_from_beginning(QueueCursor& cursor) {
    cursor = {cursor.queue, cursor.committed_offset};
    if (!std::exchange(has_reported_recreation_, true)) losses_.push_back(loss_to_recreated_topic(settings_.path));
  }

  static PulledMessage decode_next_message(const QueueCursor& cursor, std::string_view& bytes) {
    PulledMessage next = consume_pulled_message(bytes);
    next.message.id += '-' + cursor.queue.broker;
    next.message.position = next.message.id;
    return next;
  }

  std::vector<Message> take_unread_messages() {
    std::vector<Message> messages;
    std::size_t bytes = 0;
    for (QueueCursor& cursor : cursors_) {
      std::string_view rest = cursor.undecoded_messages;
      while (cursor.is_last_read_verified && !rest.empty() && messages.size() < settings_.in_flight &&
             bytes < kMostReceived) {
        PulledMessage next = decode_next_message(cursor, rest);
        last_received_.emplace_back(&cursor,
                                    LastReadMessage{static_cast<std::int64_t>(next.offset), next.message.position});
        bytes += next.message.body.size();
        messages.push_back(std::move(next.message));
      }
      cursor.undecoded_messages.erase(0, cursor.undecoded_messages.size() - rest.size());
    }
    return messages;
  }

  const Settings& settings_;
  TopicRouteCache route_cache_;
  RemotingClient brokers_;
  std::string checkpoint_owner_{settings_.options.text("group") + ' ' + settings_.path};
  PositionsByTopic queue_positions_{parse_partition_checkpoint(settings_.checkpoint, checkpoint_owner_)};
  std::vector<Queue> queues_;
  std::vector<QueueCursor> cursors_;
  std::vector<std::pair<QueueCursor*, LastReadMessage>> last_received_;  ///< the messages of the last receive()
  std::vector<Loss> losses_;
  bool has_reported_recreation_{false};  ///< The flag keeps each queue from reporting the same recreated topic.
};

}  // namespace

std::unique_ptr<IConsumer> connect_consumer(const Settings& settings) { return std::make_unique<Consumer>(settings); }

}  // namespace waybill::brokers::rocketmq
