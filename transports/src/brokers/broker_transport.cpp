// The transport that all message brokers share. It decides what is sent when, and turns the broker's answers to
// messages ("receipts") into the outcomes of events. A broker's own client (IProducer) only speaks the protocol.
//
// Events come from the relay's window of claimed events (IWindow in waybill/sender.hpp), and the relay calls advance()
// again and again. To "put back" an event returns it to that window without an outcome. A "follower" is the next event
// of an aggregate that has one in flight. An "endpoint" is one address, such as a topic, which the relay can pause
// alone. A "hold" is the client's word that the broker is alive, but keeps receipts back for now.

#include <algorithm>
#include <map>
#include <utility>

#include "brokers/binding.hpp"
#include "brokers/connector.hpp"
#include "brokers/late_receipts.hpp"
#include "brokers/producer_checkpoints.hpp"
#include "brokers/receipt_timer.hpp"
#include "brokers/repeats.hpp"
#include "brokers/suspects.hpp"
#include "common/store_origin.hpp"
#include "waybill/sender.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {
namespace {

/// Bodies are limited, since the relay, the message and the client library each hold a copy.
constexpr std::size_t kMaxBodyBytesInFlight = std::size_t{4} << 20U;
/// Nothing can wake a producer, so it waits only briefly while a new event could be sent.
constexpr std::chrono::milliseconds kInitialReceiptPollWait{2};
constexpr std::chrono::milliseconds kMaxReceiptPollWait{25};
/// A connection that only waits for late receipts is closed after so long without an event. Probes come more often.
constexpr std::chrono::minutes kMaxWaitForLateReceipts{10};

/// Sends many messages without waiting, and ends each delivery when its receipt arrives. Thread-compatible.
///
/// An event counts as delivered only once the broker has confirmed it. An aggregate has one message in flight at a
/// time, unless the client guarantees their order (IProducer::keeps_order_behind()). Three cases need more than that:
///
/// 1. An error may be transient or the start of an outage. The message is resent at once to find out (ResendPolicy).
///
/// 2. The broker may refuse one of several messages, or hang up, without saying which is at fault (Suspects).
///
/// 3. A delivery's time may run out while the broker is alive but slow. Reconnecting and resending would store the
/// message twice. So the connection stays open for the late receipt, and LateReceipts remembers it for the event's next
/// attempt.
class BrokerTransport final : public ITransport, private ISender {
 public:
  BrokerTransport(const Broker& broker, const Url& url, const OpenContext& context)
      : connector_(broker, broker.producer, url),
        writer_(broker, connector_.settings()),
        checkpoints_(broker, connector_.settings(), context),
        read_identity_(transports::store_identity_reader(context)) {}
  ~BrokerTransport() override {
    connector_.disconnect();
    checkpoints_.leave(connector_.settings().checkpoint);
  }

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, timeout_);
  }
  [[nodiscard]] ISender* window_sender() override { return this; }

 private:
  using Clock = std::chrono::steady_clock;
  using Time = Clock::time_point;

  /// The state of an endpoint that has messages in flight.
  struct EndpointInFlight {
    std::size_t message_count{0};
    Time last_confirmed_at{};
  };
  using InFlightByEndpoint = std::map<Endpoint, EndpointInFlight>;

  /// A message whose receipt has not come.
  struct InFlightMessage {
    BegunEvent* delivery;
    Message message;
    InFlightByEndpoint::iterator endpoint_entry;
    Time sent_at;
    Time deadline;
    bool is_sent{false};  ///< If false, it waits until the receipts of `awaiting_late_receipt_` have come.
    /// Its key for LateReceipts. It is set in `awaiting_late_receipt_`, where `delivery` and `endpoint_entry` dangle.
    std::string late_receipt_key{};
  };
  using InFlightMessages = std::map<std::size_t, InFlightMessage>;  ///< By tag, so the oldest is first.

  [[nodiscard]] std::size_t slots() const override { return connector_.settings().in_flight; }
  [[nodiscard]] EndpointFields shared_by() const override { return endpoint_fields_; }

  void advance(IWindow& window, Duration wait) override {
    window_ = &window;
    try {
      fill_slots();
      if (!in_flight_.empty()) await_receipts(wait);
    } catch (const ConnectionLost& error) {
      if (handle_collected_receipts()) handle_connection_loss(error.what(), /*may_be_due_to_message=*/true);
    } catch (const TransportError& error) {
      if (handle_collected_receipts()) handle_connection_loss(error.what());
    }
  }

  void abandon() noexcept override {
    drop_connection();
    receipts_.clear();
  }

  // Sending

  /// Returns whether one more message may be sent. Call it only while something is in flight, as it needs a client.
  [[nodiscard]] bool can_send_more() const {
    return in_flight_.size() < slots() && bytes_in_flight_ < kMaxBodyBytesInFlight && awaiting_late_receipt_.empty() &&
           hold() == Hold::none;
  }

  [[nodiscard]] Hold hold() const { return connector_.client()->hold(); }

  /// No event begins once the oldest message is overdue or near its deadline, since giving up on it ends them all.
  [[nodiscard]] bool may_begin_next_event(Time now) const {
    if (in_flight_.empty()) return true;
    const InFlightMessage& oldest = in_flight_.begin()->second;
    const Duration last_moment = std::min<Duration>(kReceiptGracePeriod, oldest.delivery->budget / 4);
    return send_mode_ == SendMode::concurrent && can_send_more() &&
           now < std::min(timer_.overdue_at(), oldest.deadline - last_moment);
  }

  void fill_slots() {
    if (in_flight_.empty()) send_mode_ = SendMode::concurrent;
    if (in_flight_.empty() && !awaiting_late_receipt_.empty() &&
        Clock::now() > last_gave_up_waiting_at_ + kMaxWaitForLateReceipts)
      drop_connection();
    for (const Time now = Clock::now(); may_begin_next_event(now);) {
      BegunEvent* next = window_->begin_next();
      if (next == nullptr) {
        if (in_flight_.empty()) suspects_.forget_unproven();
        return;
      }
      if (is_suspect(*next) && !in_flight_.empty()) {
        send_mode_ = SendMode::draining;
        return window_->put_back(*next);
      }
      send(*next);
    }
  }

  [[nodiscard]] bool is_suspect(const BegunEvent& one) const { return suspects_.contains(one.event->event_no); }

  void send(BegunEvent& delivery) {
    Message message;
    try {
      if (read_identity_) identity_ = read_identity_();
      if (std::exchange(read_identity_, nullptr)) connector_.set_checkpoint(checkpoints_.take());
      message = writer_.write(*delivery.event, identity_);
    } catch (const InvalidEvent& error) {
      return window_->end(delivery, Outcome::rejected(error.what()));
    } catch (const TransportError& error) {
      return window_->end(delivery, Outcome::unavailable(error.what()));
    }
    if (late_receipts_.consume_receipt(*delivery.event, message)) return window_->end(delivery, Outcome::delivered());
    if (is_suspect(delivery)) send_mode_ = SendMode::isolated;
    // A hang-up on a kept connection proves nothing, and a new one costs less than sending a large message once more.
    if (suspects_.has_failed_alone(delivery.event->event_no) && awaiting_late_receipt_.empty()) connector_.disconnect();
    for (const InFlightMessage* last = &pass_to_producer(delivery, std::move(message)); last != nullptr;)
      last = send_next_of_aggregate(*last);
  }

  /// Sends the next event of the aggregate without waiting, if the client keeps it behind the last one.
  const InFlightMessage* send_next_of_aggregate(const InFlightMessage& last) {
    if (send_mode_ != SendMode::concurrent || !can_send_more()) return nullptr;
    const auto client_agrees = [&] {
      was_pipelining_declined_ = !connector_.client()->keeps_order_behind(last.message);
      return !was_pipelining_declined_;
    };
    // The client can be asked before or after a follower is begun. Asking first is wasted work for Kafka's client if
    // there is no follower, and beginning first is wasted if the client declines. So go by its last answer.
    const bool asks_first = was_pipelining_declined_;
    if (asks_first && !client_agrees()) return nullptr;
    BegunEvent* next = window_->begin_follower(*last.delivery);
    if (next == nullptr) return nullptr;
    try {
      if (!is_suspect(*next) && (asks_first || client_agrees())) {
        Message message = writer_.write(*next->event, identity_);
        if (message.topic == last.message.topic && message.key == last.message.key)
          return &pass_to_producer(*next, std::move(message));
      }
    } catch (const InvalidEvent&) {  // NOLINT(bugprone-empty-catch): it is rejected when its turn has come.
    }
    window_->put_back(*next);
    return nullptr;
  }

  const InFlightMessage& pass_to_producer(BegunEvent& delivery, Message message) {
    const Time now = Clock::now();
    const auto endpoint_entry =
        in_flight_by_endpoint_.try_emplace(Endpoint::of(endpoint_fields_, *delivery.event)).first;
    ++endpoint_entry->second.message_count;
    bytes_in_flight_ += message.body.size();
    auto& [tag, pending] = *in_flight_.emplace_hint(
        in_flight_.end(), next_tag_++,
        InFlightMessage{&delivery, std::move(message), endpoint_entry, now, now + delivery.budget});
    // Connect only now that the message counts as in flight, so that a failure to connect becomes its outcome.
    if (in_flight_.size() == 1) {
      idle_close_excused_until_ = connector_.client() != nullptr ? now + timeout_ / 4 : Time{};
      connector_.connect(delivery.budget);
      pending.sent_at = Clock::now();
      timer_.begin(pending.sent_at, delivery.budget);
    }
    receipt_poll_wait_ = kInitialReceiptPollWait;
    pending.is_sent = awaiting_late_receipt_.empty();
    if (!pending.is_sent) return pending;
    connector_.client()->send(tag, pending.message);
    // The next message then gets the same memory, while that is still in the processor's cache.
    if (connector_.client()->has_copied_headers()) pending.message.headers = decltype(Message::headers){};
    return pending;
  }

  // Receipts

  void await_receipts(Duration wait) {
    const Time now = Clock::now();
    wait = std::min<Duration>({wait, kInterruptLook, std::chrono::ceil<Duration>(give_up_at() - now)});
    if (may_begin_next_event(now)) wait = std::min(wait, receipt_poll_wait_);
    receipt_poll_wait_ = std::min<Duration>(2 * receipt_poll_wait_, kMaxReceiptPollWait);
    connector_.client()->collect(std::max(wait, Duration{0}), receipts_);
    if (!handle_collected_receipts()) return;
    if (is_delivery_interrupted()) return disconnect_and_end_all(Outcome::not_attempted("the relay stopped"));
    if (in_flight_.empty()) return;
    // The late receipts have all come. The event that waited for them is put back, and is sent at its next turn.
    if (awaiting_late_receipt_.empty() && !in_flight_.begin()->second.is_sent)
      return put_back(extract_in_flight_messages());
    const Time later = Clock::now();
    if (hold() == Hold::quota) {  // Silence counts from the pause's end.
      timer_.note_receipts(later);
      timer_.restart(later);
    }
    if (timer_.sees_upload_go_on(*connector_.client(), later))
      for (auto& [tag, pending] : in_flight_) pending.deadline = later + pending.delivery->budget;
    if (later >= give_up_at()) end_overdue_deliveries();
  }

  /// Processes `receipts_`. Returns false if one of them says that the broker takes nothing, which ends the connection.
  bool handle_collected_receipts() {
    if (receipts_.empty()) return true;
    const Time now = Clock::now();
    const std::size_t oldest = in_flight_.empty() ? 0 : in_flight_.begin()->first;
    std::optional<std::string> down;
    for (const Receipt& receipt : receipts_) {
      if (auto late = awaiting_late_receipt_.extract(receipt.tag)) {
        if (receipt.kind == Receipt::Kind::confirmed)
          late_receipts_.note_confirmed(std::move(late.mapped().late_receipt_key), now);
        if (receipt.kind == Receipt::Kind::no_broker) down = receipt.reason;
        timer_.restart(now);
      }
      const auto found = in_flight_.find(receipt.tag);
      if (found == in_flight_.end()) continue;
      timer_.note_wait(found->second.sent_at, now);
      if (receipt.kind == Receipt::Kind::no_broker) {
        down = receipt.reason;
        continue;
      }
      handle_receipt(receipt, found->second, now);
      bytes_in_flight_ -= found->second.message.body.size();
      if (--found->second.endpoint_entry->second.message_count == 0)
        in_flight_by_endpoint_.erase(found->second.endpoint_entry);
      in_flight_.erase(found);
    }
    receipts_.clear();
    timer_.note_receipts(now);
    idle_close_excused_until_ = {};
    receipt_poll_wait_ = kInitialReceiptPollWait;
    if (!in_flight_.empty() && in_flight_.begin()->first != oldest) timer_.restart(now);
    if (down) handle_connection_loss(*down);
    return !down;
  }

  void handle_receipt(const Receipt& receipt, const InFlightMessage& pending, Time now) {
    BegunEvent& delivery = *pending.delivery;
    if (send_mode_ == SendMode::isolated && receipt.kind != Receipt::Kind::again)
      suspects_.remove(delivery.event->event_no);
    switch (receipt.kind) {
      case Receipt::Kind::confirmed:
        reported_partition_outage_ = false;
        pending.endpoint_entry->second.last_confirmed_at = now;
        resend_policy_.note_confirmed(pending.endpoint_entry->first, delivery.event->event_no);
        return window_->end(delivery, Outcome::delivered());
      case Receipt::Kind::suspect:
        if (send_mode_ != SendMode::isolated) {
          suspects_.add(delivery.event->event_no);
          return window_->put_back(delivery);
        }
        [[fallthrough]];
      case Receipt::Kind::rejected:
        return window_->end(delivery, Outcome::rejected(connector_.with_broker_address(receipt.reason)));
      case Receipt::Kind::no_topic:
        if (should_resend(pending, now)) return window_->put_back(delivery);
        return window_->end(delivery, outcome_of_refusal(receipt.reason));
      case Receipt::Kind::no_partition:
        return window_->end(delivery, outcome_of_unavailable_partition(receipt.reason));
      case Receipt::Kind::again:
      case Receipt::Kind::no_broker:
        return window_->put_back(delivery);
    }
  }

  /// One partition is unavailable. The event waits and uses no attempt, while those for other partitions go on.
  /// Reporting each such failure would pause the whole topic. So only the first since the last confirmation is reported
  /// as `unavailable`, which tells the relay the reason.
  [[nodiscard]] Outcome outcome_of_unavailable_partition(const std::string& reason) {
    if (std::exchange(reported_partition_outage_, true))
      return {Outcome::Kind::not_attempted, connector_.with_broker_address(reason), timeout_};
    Outcome outcome = Outcome::unavailable(connector_.with_broker_address(reason));
    outcome.endpoint = endpoint_fields_;
    outcome.in_doubt = outcome.never_counts = true;
    return outcome;
  }

  /// Returns whether to resend a failed message at once. A slow failure is not resent, because the relay would then
  /// learn of an outage only after twice that time.
  [[nodiscard]] bool should_resend(const InFlightMessage& pending, Time now) {
    return now - pending.sent_at < timeout_ / 4 &&
           resend_policy_.note_failure_and_may_resend(pending.endpoint_entry->first, pending.delivery->event->event_no);
  }

  /// The topic has refused the message. If the topic's name depends on the aggregate, the relay can't pause that topic
  /// alone. The outcome is then marked as possibly the event's fault, and costs an attempt if others get through.
  [[nodiscard]] Outcome outcome_of_refusal(const std::string& reason) const {
    Outcome outcome = Outcome::unavailable(connector_.with_broker_address(reason));
    outcome.endpoint = endpoint_fields_;
    outcome.in_doubt = !writer_.fields_determine_address();
    return outcome;
  }

  // Time limits

  [[nodiscard]] Time give_up_at() const {
    return std::min(in_flight_.begin()->second.deadline, timer_.give_up_at(in_flight_.rbegin()->second.sent_at));
  }

  /// Gives up on all messages in flight. Those that still have time are put back, and the others get an outcome.
  /// `is_silent` means that the broker's timeout has passed. `lacked_time` means that receipts did come, but the oldest
  /// message spent most of its budget behind others, so the broker is not to blame.
  void end_overdue_deliveries() {
    const Time now = Clock::now();
    const InFlightMessage& oldest = in_flight_.begin()->second;
    const bool is_silent = now >= timer_.overdue_at();
    const bool lacked_time = !is_silent && timer_.last_receipt_at() >= oldest.sent_at &&
                             now - timer_.started_at() < oldest.delivery->budget / 2;
    const std::string trouble = connector_.client()->trouble();
    const std::string reason = connector_.with_broker_address(
        (is_silent ? "no confirmation within " + format_duration(timeout_) : "no confirmation in time") +
        (trouble.empty() ? "" : ": " + trouble));
    std::vector<BegunEvent*> recent;
    std::vector<std::pair<BegunEvent*, Outcome>> overdue;
    for (const auto& [tag, pending] : in_flight_)
      if (now - pending.sent_at < timeout_ && pending.deadline > now)
        recent.push_back(pending.delivery);
      else
        overdue.emplace_back(pending.delivery, lacked_time ? Outcome::not_attempted("its time was up on a slow link")
                                                           : outcome_without_receipt(pending, reason));
    if (lacked_time || hold() != Hold::none)
      keep_for_late_receipts(now);
    else
      drop_connection();
    // Put the recent ones back first, so that they are released with the rest if an outcome below pauses the endpoint.
    std::for_each(recent.rbegin(), recent.rend(), [&](BegunEvent* delivery) { window_->put_back(*delivery); });
    for (auto& [delivery, outcome] : overdue) window_->end(*delivery, std::move(outcome));
  }

  /// Keeps the connection open for the receipts of messages whose deliveries have run out of time. The broker is alive,
  /// so those receipts will come.
  void keep_for_late_receipts(Time now) {
    InFlightMessages messages = extract_in_flight_messages();
    std::erase_if(messages, [](const auto& one) { return !one.second.is_sent; });
    for (auto& [tag, pending] : messages)
      pending.late_receipt_key = LateReceipts::message_key(*pending.delivery->event, pending.message);
    awaiting_late_receipt_.merge(messages);  // The messages keep their addresses.
    last_gave_up_waiting_at_ = now;
  }

  /// A timeout pauses only its endpoint, and the relay learns from the other endpoints whether all are down. If the
  /// endpoint has confirmed other messages meanwhile, only a part of it is failing, such as a partition, and only this
  /// event waits.
  [[nodiscard]] Outcome outcome_without_receipt(const InFlightMessage& pending, const std::string& reason) const {
    if (pending.endpoint_entry->second.last_confirmed_at >= pending.sent_at)
      return {Outcome::Kind::not_attempted, reason, timeout_};
    return outcome_without_answer(reason);
  }

  [[nodiscard]] Outcome outcome_without_answer(const std::string& reason) const {
    Outcome outcome = Outcome::unavailable(reason);
    outcome.endpoint = endpoint_fields_;
    outcome.maybe_all = endpoint_fields_.any();
    return outcome;
  }

  // The end of a connection

  /// Puts the messages in flight back for a new connection, or ends them as unavailable if this is no passing fault. A
  /// hang-up is in doubt, like HTTP's reset. That may cost an attempt, so it is said only of a message that was alone.
  void handle_connection_loss(const std::string& reason, bool may_be_due_to_message = false) {
    const Time now = Clock::now();
    if (in_flight_.empty() || now < idle_close_excused_until_) return put_back(drop_connection());
    // The oldest message stands for all. A failure to connect is an outage at once.
    const InFlightMessage& oldest = in_flight_.begin()->second;
    const bool was_on_trial = may_be_due_to_message && send_mode_ == SendMode::isolated;
    if (connector_.client() != nullptr && !was_on_trial && should_resend(oldest, now))
      return put_back(drop_connection());
    if (!may_be_due_to_message || !oldest.is_sent)
      return disconnect_and_end_all(Outcome::unavailable(connector_.with_broker_address(reason)));
    const bool is_alone = in_flight_.size() == 1;
    for (const auto& [tag, pending] : in_flight_) suspects_.add(pending.delivery->event->event_no, is_alone);
    if (!is_alone) return put_back(drop_connection());
    Outcome outcome = outcome_without_answer(connector_.with_broker_address(reason));
    outcome.in_doubt = true;
    disconnect_and_end_all(outcome);
  }

  void put_back(const InFlightMessages& messages) {
    std::for_each(messages.rbegin(), messages.rend(),
                  [&](const auto& one) { window_->put_back(*one.second.delivery); });
  }

  void disconnect_and_end_all(const Outcome& outcome) {
    for (const auto& [tag, pending] : drop_connection()) window_->end(*pending.delivery, outcome);
  }

  InFlightMessages drop_connection() {
    connector_.disconnect();
    awaiting_late_receipt_.clear();
    return extract_in_flight_messages();
  }

  /// Removes and returns all messages in flight. Their iterators into the endpoints' states are no longer valid.
  InFlightMessages extract_in_flight_messages() {
    in_flight_by_endpoint_.clear();
    bytes_in_flight_ = 0;
    return std::exchange(in_flight_, {});
  }

  /// A suspect is sent with nothing else in flight. The mode is `draining` until the others have ended, and then
  /// `isolated`.
  enum class SendMode { concurrent, draining, isolated };

  /// It is declared before `connector_`, so that the messages outlive the client, which may refer to them.
  InFlightMessages in_flight_;
  /// Messages that were sent, but whose events have gone back to the store. Until their receipts have come, one event
  /// waits and nothing is sent.
  InFlightMessages awaiting_late_receipt_;
  Connector<IProducer> connector_;
  const MessageWriter writer_;
  const ProducerCheckpoints checkpoints_;
  const EndpointFields endpoint_fields_{writer_.endpoint_fields()};
  const Duration timeout_{connector_.settings().timeout};
  std::function<transports::StoreIdentity()> read_identity_;  ///< It is empty once `identity_` has been read.
  transports::StoreIdentity identity_;

  IWindow* window_{nullptr};
  InFlightByEndpoint in_flight_by_endpoint_;
  std::size_t next_tag_{0};
  std::size_t bytes_in_flight_{0};
  std::vector<Receipt> receipts_;
  Duration receipt_poll_wait_{kInitialReceiptPollWait};
  bool was_pipelining_declined_{false};  ///< The client's last answer was that a follower must wait.

  Suspects suspects_;
  SendMode send_mode_{SendMode::concurrent};
  ResendPolicy resend_policy_;
  LateReceipts late_receipts_;
  bool reported_partition_outage_{false};

  ReceiptTimer timer_{timeout_};
  Time last_gave_up_waiting_at_{};  ///< When keep_for_late_receipts() last ran.
  /// A connection that fails before this time was probably closed by the broker while it was idle, which is no outage.
  Time idle_close_excused_until_{};
};

}  // namespace

void register_broker(TransportRegistry& registry, const Broker& broker) {
  const auto open = [&broker](const Url& url, const OpenContext& context) {
    return std::make_unique<BrokerTransport>(broker, url, context);
  };
  const auto check_address = [&broker](const Url& url, const Event& event) {
    const MessageWriter writer(broker, settings_of(broker, Role::producer, url));
    // AMQP takes an empty exchange or an empty routing key, but no queue gets a message that has neither.
    if (const Message message = writer.write(event, {"origin"});
        message.topic.empty() && message.routing_key.empty() && writer.endpoint_fields().any())
      throw InvalidEvent("", "its exchange and its routing key are both empty");
  };
  const auto check_url = [&broker](const Url& url) { (void)messages_of(broker, url, {}); };
  for (const std::string& scheme : {std::string{broker.scheme}, std::string{broker.tls_scheme}})
    if (!scheme.empty())
      registry.add(scheme, {open, scheme + "://" + std::string{broker.producer.usage},
                            "CloudEvents to " + std::string{broker.name} + ", each confirmed by the broker",
                            options_of(broker, Role::producer), check_address, check_url});
}

}  // namespace waybill::brokers
