// The RabbitMQ consumer, for classic queues, quorum queues and streams.
//
// The caller alternates between receive() and acknowledge(), and stores the messages in between. Before each call it
// tells with set_room() how many more messages its store can take: that is the "room". The prefetch count is how many
// unacknowledged messages the broker may send. A "subscription" here is AMQP's basic.consume.

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>

#include "brokers/amqp/amqp_connection.hpp"
#include "brokers/amqp/amqp_read_position.hpp"
#include "brokers/checkpoint_text.hpp"
#include "brokers/client_support.hpp"
#include "common/json_text.hpp"
#include "waybill/transports/message_mapping.hpp"

namespace waybill::brokers {
namespace {

template <class Number>
std::string amqp_number_text(Number number) {
  std::array<char, 32> digits{};
  return {digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), number).ptr};
}

std::string amqp_nested_json(const amqp_field_value_t& field, std::size_t depth);

/// Returns nullopt for a field without a value.
std::optional<std::string> amqp_value_text(const amqp_field_value_t& field) {
  constexpr std::uint64_t kLastSecond = 253'402'300'799;  // of the year 9999
  switch (field.kind) {
    case AMQP_FIELD_KIND_UTF8:
    case AMQP_FIELD_KIND_BYTES:
      return amqp_text(field.value.bytes);
    case AMQP_FIELD_KIND_BOOLEAN:
      return field.value.boolean != 0 ? "true" : "false";
    case AMQP_FIELD_KIND_I8:
      return std::to_string(field.value.i8);
    case AMQP_FIELD_KIND_U8:
      return std::to_string(field.value.u8);
    case AMQP_FIELD_KIND_I16:
      return std::to_string(field.value.i16);
    case AMQP_FIELD_KIND_U16:
      return std::to_string(field.value.u16);
    case AMQP_FIELD_KIND_I32:
      return std::to_string(field.value.i32);
    case AMQP_FIELD_KIND_U32:
      return std::to_string(field.value.u32);
    case AMQP_FIELD_KIND_I64:
      return std::to_string(field.value.i64);
    case AMQP_FIELD_KIND_U64:
      return std::to_string(field.value.u64);
    case AMQP_FIELD_KIND_F32:
      return amqp_number_text(field.value.f32);
    case AMQP_FIELD_KIND_F64:
      return amqp_number_text(field.value.f64);
    case AMQP_FIELD_KIND_DECIMAL:  // The library declares the digits as unsigned, but RabbitMQ's clients sign them.
      return std::to_string(static_cast<std::int32_t>(field.value.decimal.value)) + "e-" +
             std::to_string(field.value.decimal.decimals);
    case AMQP_FIELD_KIND_TIMESTAMP:
      if (field.value.u64 > kLastSecond) return std::to_string(field.value.u64);
      return format_time(Timestamp{std::chrono::seconds{static_cast<std::int64_t>(field.value.u64)}});
    case AMQP_FIELD_KIND_ARRAY:
    case AMQP_FIELD_KIND_TABLE:
      return amqp_nested_json(field, 0);
    default:
      return std::nullopt;
  }
}

/// Writes an array or a table as JSON, with each plain value in it as a string.
std::string amqp_nested_json(const amqp_field_value_t& field, std::size_t depth) {
  constexpr std::size_t kMaxDepth = 100;  // A frame could nest deeply enough to overflow the stack.
  if (depth > kMaxDepth) return R"("nested too deeply")";
  std::string list;
  const auto add = [&](const std::string& more) { list.append(list.empty() ? "" : ",").append(more); };
  const auto as_string = [](std::string_view bytes) { return transports::json_literal(as_text(bytes)); };
  if (field.kind == AMQP_FIELD_KIND_ARRAY) {
    for (const auto& one :
         std::span(field.value.array.entries, static_cast<std::size_t>(field.value.array.num_entries)))
      add(amqp_nested_json(one, depth + 1));
    return '[' + list + ']';
  }
  if (field.kind == AMQP_FIELD_KIND_TABLE) {
    for (const auto& one :
         std::span(field.value.table.entries, static_cast<std::size_t>(field.value.table.num_entries)))
      add(as_string(amqp_text(one.key)) + ':' + amqp_nested_json(one.value, depth + 1));
    return '{' + list + '}';
  }
  const std::optional<std::string> text = amqp_value_text(field);
  return text ? as_string(*text) : "null";
}

amqp_field_value_t amqp_stream_offset(AmqpReadPosition::StreamStart start) {
  using Kind = AmqpReadPosition::StreamStart::Kind;
  if (start.kind == Kind::time) return {AMQP_FIELD_KIND_TIMESTAMP, {.u64 = start.offset_or_unix_seconds}};
  if (start.kind == Kind::offset)
    return {AMQP_FIELD_KIND_I64, {.i64 = static_cast<std::int64_t>(start.offset_or_unix_seconds)}};
  return {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_bytes_view(start.kind == Kind::first ? "first" : "last")}};
}

// Receives messages from one queue. Each type of queue needs its own care. A quorum queue drops a message that was
// delivered too often, so no more is prefetched than the caller has room to store. A stream keeps no position for its
// readers, so AmqpReadPosition finds it again after each reconnect.
//
// The consumer subscribes in receive() and not in its constructor, because only there does it know the caller's room,
// and can report what it finds out.
class AmqpConsumer final : public IConsumer {
 public:
  AmqpConsumer(const Settings& settings, const Host& host)
      : settings_(settings), connection_(settings, host, kHeartbeatSeconds), read_position_(settings) {}
  ~AmqpConsumer() override { connection_.close_gracefully(); }

  std::vector<Message> receive(Duration wait) override {
    unacknowledged_.clear();
    if (fall_behind_deadline_.has_expired()) read_position_.note_fallen_behind();
    cancel_if_prefetch_unsuitable();
    if (prefetch_count_ == 0 && channel_ != 0)
      read_frames(Duration{0}, settings_.in_flight);  // These came before the cancellation.
    if (received_messages_.empty() && (prefetch_count_ == 0 || read_position_.needs_resubscribe())) subscribe();
    read_frames(wait, settings_.in_flight);
    if (received_messages_.empty()) check_liveness_if_due();
    std::vector<Message> messages;
    for (; !received_messages_.empty() && messages.size() < settings_.in_flight; received_messages_.pop_front()) {
      received_body_bytes_ -= received_messages_.front().message.body.size();
      messages.push_back(std::move(received_messages_.front().message));
      unacknowledged_.push_back(std::move(received_messages_.front().ack));
    }
    if (messages.size() == settings_.in_flight) read_position_.note_fallen_behind();
    if (!messages.empty()) next_liveness_check_ = Countdown{Duration{0}};
    if (!read_position_.is_stream() && prefetch_count_ > 0) request_queue_length_if_due(messages.empty());
    fall_behind_deadline_ = Countdown{kShortWait};
    return messages;
  }

  void acknowledge() override { acknowledge_first(unacknowledged_.size()); }

  void acknowledge_first(std::size_t count) override {
    if (count == 0 || count > unacknowledged_.size()) return;
    read_position_.acknowledge(unacknowledged_[count - 1].position_after);
    // Each acknowledgement makes the broker send further messages. So cancel first if those could not be stored: after
    // a partial acknowledgement the consumer is closed, and otherwise the room may have shrunk.
    count < unacknowledged_.size() ? cancel_subscription() : cancel_if_prefetch_unsuitable();
    connection_.throw_on_error(api_.amqp_basic_ack(connection_.state(), channel_, unacknowledged_[count - 1].tag, 1));
    unacknowledged_.clear();
  }

  // keep_alive() also reads: RabbitMQ closes a connection to which it can't write for half a minute.
  void keep_alive() override {
    amqp_frame_t heartbeat{};
    heartbeat.frame_type = AMQP_FRAME_HEARTBEAT;
    connection_.throw_on_error(api_.amqp_send_frame(connection_.state(), &heartbeat));
    if (!read_position_.is_position_uncertain()) read_frames(Duration{0}, SIZE_MAX);
  }

  void set_room(std::size_t count) override { store_capacity_left_ = count; }
  [[nodiscard]] bool ready() const override {
    return (prefetch_count_ > 0 || store_capacity_left_ == 0) && !partial_message_ && received_messages_.empty() &&
           !read_position_.is_position_uncertain() && !read_position_.needs_resubscribe();
  }
  [[nodiscard]] std::string trouble() const override {
    return messages_left_in_queue_ == 0
               ? ""
               : "the messages stay in queue '" + queue_ + "', whose delivery limit would drop them";
  }
  /// The lag is not known for a stream, whose length says nothing about the place of one reader.
  [[nodiscard]] std::optional<std::uint64_t> lag() const override {
    return queue_length_ ? std::optional<std::uint64_t>{*queue_length_ + received_messages_.size()} : std::nullopt;
  }
  [[nodiscard]] std::vector<Loss> take_losses() override { return read_position_.take_losses(); }
  [[nodiscard]] std::string checkpoint() const override { return read_position_.checkpoint(); }

 private:
  static constexpr int kHeartbeatSeconds = 30;
  static constexpr Duration kShortWait = std::chrono::seconds{1};
  static constexpr std::string_view kConsumerTag = "waybill";

  /// Holds what is needed to acknowledge a message: its delivery tag, and the stream position after it.
  struct AckHandle {
    std::uint64_t tag{0};
    AmqpReadPosition::StreamPosition position_after{};
  };
  struct IncomingMessage {
    Message message{};
    AckHandle ack{};
    std::uint64_t bytes{0};                 ///< The body's full size, as its content header announces it.
    std::optional<std::uint64_t> offset{};  ///< It is set only for a stream.
  };

  /// Returns the prefetch count. Two batches let the next one arrive while one is stored. For a queue that counts
  /// deliveries, only half the room is used, so that the count need not change with every batch.
  [[nodiscard]] std::uint16_t wanted_prefetch() const {
    const std::size_t most = 2 * settings_.in_flight;
    return static_cast<std::uint16_t>(
        may_have_delivery_limit_ ? std::clamp<std::size_t>(store_capacity_left_ / 2, 1, most) : most);
  }

  /// Cancels the subscription if its prefetch exceeds the room or could be doubled, so that receive() subscribes again.
  /// A running subscription's prefetch can't be changed, and a quorum queue drops a message delivered too often.
  void cancel_if_prefetch_unsuitable() {
    if (may_have_delivery_limit_ &&
        (prefetch_count_ > store_capacity_left_ || 2 * prefetch_count_ <= wanted_prefetch()))
      cancel_subscription();
  }

  /// Only a queue that counts deliveries is cancelled, because a classic one may be deleted with its last consumer.
  void cancel_subscription() {
    if (!may_have_delivery_limit_ || prefetch_count_ == 0) return;
    // First collect the messages that the prefetch still allows. Those that the queue has handed to the channel, but
    // that have not been sent yet, would be requeued by the cancellation, and that counts against their delivery limit.
    for (const Countdown time{kShortWait};
         unacknowledged_.size() + received_messages_.size() < prefetch_count_ && !time.has_expired();) {
      const auto frame = connection_.next_frame(kShortWait / 2);
      if (!frame) break;
      if (frame->channel == channel_) handle_incoming(*frame);
    }
    prefetch_count_ = 0;
    connection_.require_rpc_reply(api_.amqp_basic_cancel(connection_.state(), channel_, amqp_bytes_view(kConsumerTag)));
  }

  // AMQP can't ask for a queue's type, so this first subscribes with a stream offset, which only a stream accepts. The
  // other order would not work: without an offset, a stream would begin at its end.
  void subscribe() {
    if (channel_ == 0 || read_position_.is_stream()) {
      if (channel_ != 0) connection_.close_channel(channel_);
      open_channel();
      amqp_table_entry_t offset{amqp_bytes_view("x-stream-offset"), amqp_stream_offset(read_position_.start())};
      const std::string refusal = try_basic_consume({1, &offset});
      read_position_.note_subscribed(refusal.empty());
      position_search_deadline_.reset();
      if (refusal.empty()) return;
      // It is no stream. The refusal names the queue's type, and any but a classic queue may count deliveries.
      may_have_delivery_limit_ = refusal.find("rabbit_classic_queue") == std::string::npos;
      open_channel();
    }
    messages_left_in_queue_ = 0;
    if (may_have_delivery_limit_ && store_capacity_left_ == 0) return query_queue_length();
    if (const std::string refusal = try_basic_consume({}); !refusal.empty()) throw TransportError(refusal);
  }

  /// Takes the place of subscribing while there is no room. It counts the waiting messages for lag() and trouble().
  void query_queue_length() {
    const amqp_queue_declare_ok_t* queue =
        api_.amqp_queue_declare(connection_.state(), channel_, amqp_bytes_view(queue_), /*passive=*/1, 0, 0, 0, {});
    connection_.require_rpc_reply(queue);
    queue_length_ = messages_left_in_queue_ = queue->message_count;
  }

  /// Asks for the queue's length while messages are coming. The answer is not waited for: it arrives among them.
  void request_queue_length_if_due(bool is_idle) {
    if (is_idle) queue_length_ = 0;
    if (is_idle || !next_length_query_.has_expired()) return;
    next_length_query_ = Countdown{2 * kShortWait};
    amqp_queue_declare_t request{};
    request.queue = amqp_bytes_view(queue_);
    request.passive = 1;
    connection_.throw_on_error(
        api_.amqp_send_method(connection_.state(), channel_, AMQP_QUEUE_DECLARE_METHOD, &request));
  }

  /// The channel gets another number, so that late frames of the previous one can be told from its own.
  void open_channel() {
    channel_ = channel_ == 1 ? 2 : 1;
    partial_message_.reset();
    connection_.require_rpc_reply(api_.amqp_channel_open(connection_.state(), channel_));
  }

  /// Subscribes, and returns an empty text. If the broker refuses the `arguments`, which closes the channel, it returns
  /// the reason instead. Any other refusal throws.
  std::string try_basic_consume(amqp_table_t arguments) {
    const std::uint16_t prefetch = wanted_prefetch();
    connection_.require_rpc_reply(api_.amqp_basic_qos(connection_.state(), channel_, 0, prefetch, 0));
    const void* answer = api_.amqp_basic_consume(connection_.state(), channel_, amqp_bytes_view(queue_),
                                                 amqp_bytes_view(kConsumerTag), 0, 0, 0, arguments);
    const amqp_rpc_reply_t reply = api_.amqp_get_rpc_reply(connection_.state());
    if (answer != nullptr || reply.reply.id != AMQP_CHANNEL_CLOSE_METHOD) {
      connection_.require_rpc_reply(answer);
      prefetch_count_ = prefetch;
      return {};
    }
    const auto& close = amqp_decoded_method<amqp_channel_close_t>(reply.reply);
    std::string why = amqp_text(close.reply_text);
    if (close.reply_code == AMQP_NOT_FOUND && why.find("- no queue ") != std::string::npos)
      read_position_.note_queue_gone("was deleted");
    if (close.reply_code != AMQP_PRECONDITION_FAILED || why.find("invalid arg") == std::string::npos)
      throw TransportError(why);
    amqp_channel_close_ok_t closed{};
    connection_.throw_on_error(
        api_.amqp_send_method(connection_.state(), channel_, AMQP_CHANNEL_CLOSE_OK_METHOD, &closed));
    return why;
  }

  /// Finds out whether silence means that the queue is empty or that the broker is gone, by sending a harmless request
  /// and waiting for the answer. Heartbeats would take a minute to tell. If no message has come before the answer, the
  /// queue is idle, which `read_position_` needs to know.
  ///
  /// While the position in a stream is uncertain, that verdict is put off for a second. A stream sends its messages
  /// only after it has answered the subscription, and its replica may lag.
  void check_liveness_if_due() {
    if (!read_position_.is_position_uncertain())
      position_search_deadline_.reset();
    else if (!position_search_deadline_)
      position_search_deadline_ = Countdown{kShortWait};
    if (!position_search_deadline_.value_or(next_liveness_check_).has_expired()) return;
    connection_.require_rpc_reply(api_.amqp_basic_qos(connection_.state(), channel_, 0, wanted_prefetch(), 0));
    next_liveness_check_ = Countdown{settings_.timeout};
    if (read_frames(Duration{0}, settings_.in_flight) || partial_message_) return;
    read_position_.note_idle();
    position_search_deadline_.reset();
  }

  /// Waits for one message, and reads up to `most` that have arrived. Returns false if no frame came.
  bool read_frames(Duration wait, std::size_t most) {
    bool got_frame = false;
    const Countdown time{wait};
    for (const Countdown turn{wait + kShortWait};
         received_messages_.size() < most && received_body_bytes_ < kMostReceived;) {
      if (read_position_.needs_resubscribe() || turn.has_expired()) break;
      const auto frame = connection_.next_frame(received_messages_.empty() ? time.left() : Duration{0});
      if (!frame) break;
      got_frame = true;
      if (frame->channel == channel_) handle_incoming(*frame);
    }
    return got_frame;
  }

  /// Assembles messages in `partial_message_`. Each arrives as a method frame (basic.deliver), a header frame with the
  /// properties and the body's size, and any number of body frames.
  void handle_incoming(const amqp_frame_t& frame) {
    if (frame.frame_type == AMQP_FRAME_METHOD) return handle_incoming(frame.payload.method);
    if (!partial_message_) return;
    if (frame.frame_type == AMQP_FRAME_BODY) {
      partial_message_->message.body += amqp_text(frame.payload.body_fragment);
    } else if (frame.frame_type == AMQP_FRAME_HEADER && frame.payload.properties.class_id == AMQP_BASIC_CLASS) {
      partial_message_->bytes = frame.payload.properties.body_size;
      handle_incoming(*static_cast<const amqp_basic_properties_t*>(frame.payload.properties.decoded),
                      *partial_message_);
    }
    if (partial_message_->message.body.size() < partial_message_->bytes) return;
    IncomingMessage whole = std::move(*partial_message_);
    partial_message_.reset();
    // A stream's message that is not passed on, such as one that was read before, is acknowledged at once, so that it
    // does not use up the prefetch.
    if (whole.offset && !read_position_.accept_stream_message(whole.message, *whole.offset)) {
      if (!read_position_.needs_resubscribe())
        connection_.throw_on_error(api_.amqp_basic_ack(connection_.state(), channel_, whole.ack.tag, 0));
      return;
    }
    whole.ack.position_after = read_position_.position_after_last_read();
    received_body_bytes_ += whole.message.body.size();
    received_messages_.push_back(std::move(whole));
  }

  void handle_incoming(const amqp_method_t& method) {
    if (method.id == AMQP_BASIC_CANCEL_METHOD) {
      // The next subscription to a stream finds out whether it is the same one.
      if (!read_position_.is_stream()) read_position_.note_queue_gone("was deleted, or its node is down");
      throw TransportError("queue '" + queue_ + "' is gone");
    }
    if (method.id == AMQP_CHANNEL_CLOSE_METHOD)
      throw TransportError(amqp_text(amqp_decoded_method<amqp_channel_close_t>(method).reply_text));
    if (method.id == AMQP_QUEUE_DECLARE_OK_METHOD)
      queue_length_ = amqp_decoded_method<amqp_queue_declare_ok_t>(method).message_count;
    if (method.id != AMQP_BASIC_DELIVER_METHOD) return;
    const auto& delivery = amqp_decoded_method<amqp_basic_deliver_t>(method);
    partial_message_ =
        IncomingMessage{{.topic = amqp_text(delivery.exchange), .routing_key = amqp_text(delivery.routing_key)},
                        {delivery.delivery_tag}};
  }

  void handle_incoming(const amqp_basic_properties_t& properties, IncomingMessage& arrival) const {
    Message& message = arrival.message;
    if ((properties._flags & AMQP_BASIC_CONTENT_TYPE_FLAG) != 0)
      message.content_type = amqp_text(properties.content_type);
    if ((properties._flags & AMQP_BASIC_MESSAGE_ID_FLAG) != 0) message.id = amqp_text(properties.message_id);
    if ((properties._flags & AMQP_BASIC_HEADERS_FLAG) == 0) return;
    for (const auto& entry :
         std::span(properties.headers.entries, static_cast<std::size_t>(properties.headers.num_entries))) {
      std::string name = amqp_text(entry.key);
      std::optional<std::string> text = amqp_value_text(entry.value);
      if (!text || name == "x-delivery-count" || name == "x-acquired-count") continue;  // They differ at each delivery.
      if (name == "x-stream-offset" && read_position_.is_stream()) arrival.offset = leading_number_or_zero(*text);
      message.headers.emplace_back(std::move(name), std::move(*text));
    }
  }

  const RabbitApi& api_{librabbitmq()};
  const Settings& settings_;
  std::string queue_{settings_.options.text("queue")};
  AmqpConnection connection_;
  AmqpReadPosition read_position_;
  amqp_channel_t channel_{0};
  std::size_t prefetch_count_{0};  ///< The prefetch is 0 while there is no subscription.
  std::size_t store_capacity_left_{SIZE_MAX};
  bool may_have_delivery_limit_{false};        ///< The queue is neither a stream nor a classic queue.
  std::uint32_t messages_left_in_queue_{0};    ///< The number of messages left in the queue for lack of room.
  std::optional<std::uint32_t> queue_length_;  ///< The messages in the queue that no consumer has been sent yet.
  Countdown next_length_query_{Duration{0}};
  // The message whose frames are still arriving.
  std::optional<IncomingMessage> partial_message_;
  std::deque<IncomingMessage> received_messages_;
  std::size_t received_body_bytes_{0};
  // The messages that the last receive() returned, until they are acknowledged.
  std::vector<AckHandle> unacknowledged_;
  Countdown next_liveness_check_{Duration{0}};
  // If it runs out before the next receive(), the caller was slow, and retention may have overtaken this consumer.
  Countdown fall_behind_deadline_{kShortWait};
  // While the position in a stream is uncertain, how long to wait for a message that would settle it.
  std::optional<Countdown> position_search_deadline_;
};

}  // namespace

std::unique_ptr<IConsumer> connect_amqp_consumer(const Settings& settings) {
  return connect_to_any_host<IConsumer, AmqpConsumer>(settings);
}

}  // namespace waybill::brokers
