// The NATS consumer. It pulls batches from a durable JetStream consumer (a "group"), and acknowledges each message
// after the store has it. NatsReadPosition detects messages that the stream has removed unread.
//
// Two cases need more than that:
// - Messages that an earlier reader left unacknowledged are redelivered only after the group's ack_wait, and later ones
//   would overtake them. So a new consumer first waits that long (`redelivery_wait_`), then fetches the redeliveries
//   together, and sorts them by their sequence numbers.
// - A group with max_deliver gives a message up after so many deliveries. From such a group, the consumer fetches no
//   more than the store has room for.

#include <algorithm>
#include <thread>

#include "brokers/checkpoint_text.hpp"
#include "brokers/client_support.hpp"
#include "brokers/nats/nats_connection.hpp"
#include "brokers/nats/nats_read_position.hpp"

namespace waybill::brokers {
namespace {

/// Holds a message of the stream, or the status with which the server ends a request for messages.
struct NatsMessageOrStatus {
  Message message{};
  std::string ack_subject{};  ///< Acknowledgements go to this subject. It is empty for a status.
  NatsDeliveryMetadata metadata{};
  std::size_t request_number{0};
  std::uint64_t status{0};
  std::string description{};
};

/// Returns the raw text of the message's headers, which libnats keeps in memory between the reply subject and the body,
/// each followed by a NUL. The library's own parser is avoided, because after an empty value it takes the next line for
/// that value, or drops all headers.
std::string_view nats_header_text(natsMsg* received, std::string_view reply) {
  const char* begin = reply.data() + reply.size() + 1;
  const char* body = nats_body(received).data();
  return body > begin ? std::string_view{begin, body - 1} : std::string_view{};
}

/// Returns the headers sorted by name. The values of a repeated name keep their order.
std::vector<std::pair<std::string, std::string>> nats_headers(std::string_view text) {
  std::vector<std::pair<std::string, std::string>> headers;
  const auto trimmed = [](std::string_view part) { return std::string{detail::trim(part, " \t\r")}; };
  for (cut_word(text, '\n'); !text.empty();) {
    std::string_view line = cut_word(text, '\n');
    if ((line.starts_with(' ') || line.starts_with('\t')) && !headers.empty()) {
      headers.back().second += ' ' + trimmed(line);
    } else if (line.find(':') != std::string_view::npos) {
      const std::string_view name = cut_word(line, ':');
      headers.emplace_back(name, trimmed(line));
    }
  }
  std::stable_sort(headers.begin(), headers.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  return headers;
}

NatsMessageOrStatus parse_message_or_status(natsMsg* received) {
  const NatsApi& api = libnats();
  const char* reply = api.natsMsg_GetReply(received);
  jsMsgMetaData* meta = nullptr;
  if (reply == nullptr || api.natsMsg_GetMetaData(&meta, received) != NATS_OK) {
    const auto header = [&](const char* name) {
      const char* value = nullptr;
      return api.natsMsgHeader_Get(received, name, &value) == NATS_OK && value != nullptr ? value : "";
    };
    return {.request_number = nats_request_number(received),
            .status = leading_number_or_zero(header("Status")),
            .description = header("Description")};
  }
  const NatsOwned<jsMsgMetaData> owned{meta, api.jsMsgMetaData_Destroy};
  const std::string sequence = std::to_string(meta->Sequence.Stream);
  // A stream that is made anew has the same sequence numbers, but at other times.
  return {.message = {.topic = api.natsMsg_GetSubject(received),
                      .id = sequence,
                      .headers = nats_headers(nats_header_text(received, reply)),
                      .body = std::string{nats_body(received)},
                      .position = sequence + '-' + std::to_string(meta->Timestamp)},
          .ack_subject = reply,
          .metadata = {meta->Sequence.Stream, meta->Sequence.Consumer, meta->NumDelivered > 1, meta->NumPending,
                       api.natsMsg_GetSubject(received)}};
}

class NatsConsumer final : public IConsumer {
 public:
  NatsConsumer(const Settings& settings, const Host& host)
      : settings_(settings),
        durable_consumer_(settings, host),
        inbox_(durable_consumer_.connection(), parse_message_or_status) {
    // What a predecessor left unacknowledged comes again only after a while, and later messages would overtake it.
    if (consumer_info_->NumAckPending > 0) redelivery_wait_ = Countdown{ack_wait() + std::chrono::milliseconds{500}};
  }

  std::vector<Message> receive(Duration wait) override {
    unacknowledged_.clear();
    is_paused_for_full_store_ = store_capacity_left_ == 0 && consumer_info_->Config->MaxDeliver > 0;
    if (is_paused_for_full_store_) {
      std::this_thread::sleep_for(wait);
      refresh_consumer_info();
      return {};
    }
    if (is_awaiting_redeliveries(wait)) return {};
    if (fall_behind_deadline_.has_expired()) read_position_.note_fallen_behind();
    const bool answered = fetch(caught_up_ ? std::max(wait, kShortPullWait) : kShortPullWait);
    if (!unacknowledged_.empty())
      note_fetched_batch();
    else if (!answered || !caught_up_ ||
             next_consumer_info_query_.has_expired())  // A group that was deleted is just silent.
      note_empty_fetch();
    fall_behind_deadline_ = Countdown{std::chrono::seconds{1}};
    std::vector<Message> messages;
    messages.reserve(unacknowledged_.size());
    for (NatsMessageOrStatus& one : unacknowledged_) messages.push_back(std::move(one.message));
    return messages;
  }

  void acknowledge() override { acknowledge_first(unacknowledged_.size()); }

  void acknowledge_first(std::size_t count) override {
    count = std::min(count, unacknowledged_.size());
    reply_to_first_messages(count, "+ACK");
    read_position_.acknowledge(
        count < unacknowledged_.size() ? std::optional{unacknowledged_[count].metadata.stream_sequence} : std::nullopt);
    unacknowledged_.clear();
  }

  /// `+WPI` means "work in progress", and restarts the messages' ack_wait.
  void keep_alive() override { reply_to_first_messages(unacknowledged_.size(), "+WPI"); }
  void set_room(std::size_t count) override { store_capacity_left_ = count; }
  [[nodiscard]] bool ready() const override {
    return caught_up_ || is_paused_for_full_store_ || (!redelivery_wait_ && stalled_);
  }
  [[nodiscard]] std::optional<std::uint64_t> lag() const override {
    return pending_message_count_ + read_position_.expected_redeliveries();
  }
  [[nodiscard]] std::vector<Loss> take_losses() override { return read_position_.take_losses(); }
  [[nodiscard]] std::string checkpoint() const override { return read_position_.checkpoint(); }

  [[nodiscard]] std::string trouble() const override {
    if (is_paused_for_full_store_ && (consumer_info_->NumPending > 0 || consumer_info_->NumAckPending > 0))
      return "the messages stay in group '" + durable_consumer_.name() + "', whose max_deliver would give them up";
    if (is_paused_for_full_store_ || !stalled_) return {};
    const std::string state = "group '" + durable_consumer_.name() + "' has " +
                              std::to_string(consumer_info_->NumAckPending) +
                              " unacknowledged messages of another reader or an earlier run";
    if (redelivery_wait_)
      return state + "; to keep the order, its ack_wait of " + format_duration(ack_wait()) + " is waited out";
    return state + ", and gives none of the " + std::to_string(consumer_info_->NumPending) +
           " that wait; its max_ack_pending is " + std::to_string(consumer_info_->Config->MaxAckPending);
  }

 private:
  static constexpr Duration kShortPullWait = std::chrono::milliseconds{100};

  [[nodiscard]] Duration ack_wait() const { return Duration{consumer_info_->Config->AckWait / 1000}; }
  /// The group's limits are 0 or negative where it has none.
  [[nodiscard]] static std::uint64_t capped_at_limit(std::uint64_t wanted_count, std::int64_t limit) {
    return limit > 0 ? std::min(wanted_count, static_cast<std::uint64_t>(limit)) : wanted_count;
  }

  void refresh_consumer_info() {
    consumer_info_ = durable_consumer_.fetch_info();
    pending_message_count_ = consumer_info_->NumPending;
  }

  /// Returns true while it waits for the redelivery of what an earlier reader left unacknowledged, to keep the order.
  bool is_awaiting_redeliveries(Duration wait) {
    if (!redelivery_wait_) return false;
    std::this_thread::sleep_for(std::min(wait, redelivery_wait_->left()));
    const bool has_expired = redelivery_wait_->has_expired();
    if (!has_expired && !next_consumer_info_query_.has_expired()) return true;
    refresh_consumer_info();
    next_consumer_info_query_ = Countdown{std::chrono::milliseconds{500}};
    if (has_expired || consumer_info_->NumAckPending == 0) {
      redelivery_wait_.reset();
      read_position_.expect_inherited_redeliveries(*consumer_info_);
      stall_deadline_ = Countdown{settings_.timeout};
    }
    stalled_ = stall_deadline_.has_expired();
    return true;
  }

  /// Fills `unacknowledged_` within the group's limits. That takes one pull request, or several while redeliveries are
  /// expected. Returns false if the server has not answered.
  bool fetch(Duration wait) {
    const jsConsumerConfig& limits = *consumer_info_->Config;
    // Redeliveries come in the order in which they fell due, so all of them are needed to sort them.
    std::uint64_t wanted = read_position_.expected_redeliveries() > 0
                               ? capped_at_limit(read_position_.expected_redeliveries(), kMaxRedeliveriesPerFetch)
                               : settings_.in_flight;
    if (limits.MaxDeliver > 0) wanted = std::min<std::uint64_t>(wanted, store_capacity_left_);
    wanted = capped_at_limit(wanted, limits.MaxAckPending);
    const auto largest = static_cast<std::uint64_t>(api_.natsConnection_GetMaxPayload(durable_consumer_.connection()));
    for (std::size_t bytes = 0, before = 0;; wait = kShortPullWait) {
      const std::uint64_t batch = capped_at_limit(wanted - before, limits.MaxRequestBatch);
      auto status = pull(batch, capped_at_limit(kMostReceived + largest - bytes, limits.MaxRequestMaxBytes), wait);
      // A message that is larger than the group's max_bytes comes only to a request that names no size.
      if (status == kStatusExceedsMaxBytes && unacknowledged_.size() == before) status = pull(1, 0, kShortPullWait);
      if (unacknowledged_.size() == before) return status.has_value();
      for (; before < unacknowledged_.size(); ++before) bytes += unacknowledged_[before].message.body.size();
      if (read_position_.expected_redeliveries() == 0 || before >= wanted || bytes >= kMostReceived) return true;
    }
  }

  /// Adds what one request brings to `unacknowledged_`. Returns the status that ended it, or nullopt if none came.
  std::optional<std::uint64_t> pull(std::uint64_t batch, std::uint64_t bytes, Duration wait) {
    const std::uint64_t nanoseconds =
        capped_at_limit(static_cast<std::uint64_t>(wait.count()) * 1000, consumer_info_->Config->MaxRequestExpires);
    // With both no_wait and expires, the server waits for the first message, but not for the batch to fill.
    const std::string request = R"({"no_wait":true,"batch":)" + std::to_string(batch) + R"(,"max_bytes":)" +
                                std::to_string(bytes) + R"(,"expires":)" + std::to_string(nanoseconds) + '}';
    require_nats_ok(api_.natsConnection_PublishRequestString(durable_consumer_.connection(), pull_subject_.c_str(),
                                                             inbox_.subject(++last_request_number_).c_str(),
                                                             request.c_str()));
    const Duration grace = std::min<Duration>(settings_.timeout, std::chrono::seconds{1});
    std::optional<std::uint64_t> status;
    const std::size_t full = unacknowledged_.size() + batch;
    for (Countdown time{wait + grace}; !status && unacknowledged_.size() < full && !time.has_expired();
         durable_consumer_.require_healthy_connection()) {
      for (NatsMessageOrStatus& one : inbox_.take(std::min(time.left(), kShortPullWait * 5))) {
        if (!one.ack_subject.empty()) {
          unacknowledged_.push_back(std::move(one));
          time = Countdown{grace};
        } else if (one.request_number == last_request_number_) {
          status = handle_end_of_request(one);
        }
      }
    }
    return status;
  }

  /// Returns 0 for an ordinary end of a pull request (404: no messages, 408: expired, or a full batch), and
  /// kStatusExceedsMaxBytes if the next message did not fit. Any other status is thrown, and the next connection reads
  /// the group's limits anew.
  [[nodiscard]] std::uint64_t handle_end_of_request(const NatsMessageOrStatus& end) const {
    if (end.status == 404 || end.status == 408 || end.description == "Batch Completed") return 0;
    if (end.description == "Message Size Exceeds MaxBytes") return kStatusExceedsMaxBytes;
    static_cast<void>(durable_consumer_.fetch_info());  // Asking gives the better reason for a group that is gone.
    throw TransportError("group '" + durable_consumer_.name() + "': " + std::to_string(end.status) + " " +
                         end.description);
  }

  void note_fetched_batch() {
    std::vector<NatsDeliveryMetadata> metadata;
    metadata.reserve(unacknowledged_.size());
    for (const NatsMessageOrStatus& one : unacknowledged_) metadata.push_back(one.metadata);
    read_position_.note_received(metadata);
    pending_message_count_ = metadata.back().pending_message_count;
    caught_up_ = lag() == 0U;
    stalled_ = false;
    stall_deadline_ = Countdown{settings_.timeout};
    const auto earlier = [](const auto& a, const auto& b) {
      return a.metadata.stream_sequence < b.metadata.stream_sequence;
    };
    if (!std::is_sorted(unacknowledged_.begin(), unacknowledged_.end(), earlier))
      std::sort(unacknowledged_.begin(), unacknowledged_.end(), earlier);
  }

  void note_empty_fetch() {
    const std::uint64_t delivered = consumer_info_->Delivered.Consumer;
    refresh_consumer_info();
    read_position_.note_idle(*consumer_info_);
    caught_up_ = consumer_info_->NumPending == 0;
    next_consumer_info_query_ = Countdown{settings_.timeout};
    if (caught_up_ || consumer_info_->Delivered.Consumer != delivered) stall_deadline_ = Countdown{settings_.timeout};
    stalled_ = !caught_up_ && stall_deadline_.has_expired();
  }

  void reply_to_first_messages(std::size_t count, const char* word) {
    for (const NatsMessageOrStatus& one : std::span(unacknowledged_).first(count))
      require_nats_ok(api_.natsConnection_PublishString(durable_consumer_.connection(), one.ack_subject.c_str(), word));
  }

  static constexpr std::uint64_t kStatusExceedsMaxBytes = 409;
  static constexpr std::int64_t kMaxRedeliveriesPerFetch = 10'000;  ///< The largest in_flight.

  const NatsApi& api_{libnats()};
  const Settings& settings_;
  NatsDurableConsumer durable_consumer_;
  NatsReplyInbox<NatsMessageOrStatus> inbox_;
  NatsReadPosition read_position_{settings_, durable_consumer_};
  NatsDurableConsumer::Info consumer_info_{read_position_.open()};
  /// The server's last count of messages that wait for the group.
  std::uint64_t pending_message_count_{consumer_info_->NumPending};
  std::string pull_subject_{"$JS.API.CONSUMER.MSG.NEXT." + durable_consumer_.stream_name() + '.' +
                            durable_consumer_.name()};
  std::vector<NatsMessageOrStatus> unacknowledged_;  ///< The list keeps the last receive() until that is acknowledged.
  std::size_t last_request_number_{0};
  std::size_t store_capacity_left_{SIZE_MAX};
  std::optional<Countdown> redelivery_wait_;
  Countdown next_consumer_info_query_{Duration{0}};
  /// If this runs out between two fetches, messages may have waited long enough for the stream to remove them.
  Countdown fall_behind_deadline_{Duration{0}};
  Countdown stall_deadline_{settings_.timeout};  ///< The countdown limits the wait for a group that withholds messages.
  bool caught_up_{false};
  bool stalled_{false};
  bool is_paused_for_full_store_{false};  ///< Nothing is asked for, because each delivery counts and there is no room.
};

}  // namespace

std::unique_ptr<IConsumer> connect_nats_consumer(const Settings& settings) {
  return connect_to_any_host<IConsumer, NatsConsumer>(settings);
}

}  // namespace waybill::brokers
