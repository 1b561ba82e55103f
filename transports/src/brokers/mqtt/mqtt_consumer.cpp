// The MQTT consumer. It subscribes at QoS 1 with a persistent session, so that the broker keeps messages while the
// consumer is away, and it acknowledges a message only after the store has it.
//
// The broker finds a session by its client id. That is the first of these that applies:
// - the URL's option `client_id`;
// - the id of the last run, which is saved as the checkpoint;
// - kLegacySharedClientId, if the store has no lasting name (Settings::reader);
// - what choose_session() decides, usually an id derived from Settings::reader, which names the store and its inbox,
//   and from the topic filter.
//
// The checkpoint's first line is the client id. A second one, if any, has the counts of the MqttGapFinder.

#include <algorithm>
#include <optional>
#include <set>

#include "brokers/checkpoint_text.hpp"
#include "brokers/client_support.hpp"
#include "brokers/mqtt/mqtt_numbering.hpp"
#include "brokers/mqtt/mqtt_session.hpp"

namespace waybill::brokers {
namespace {

/// Earlier releases gave this client id to every consumer that named none.
constexpr const char* kLegacySharedClientId = "waybill";

/// Returns how many of the filter's levels name a shared subscription, and so are not part of the topic.
int shared_subscription_levels(std::string_view filter) {
  return filter.starts_with("$share/") ? 2 : filter.starts_with("$queue/") ? 1 : 0;
}

std::string client_id_in(std::string_view checkpoint) { return std::string{cut_word(checkpoint, '\n')}; }

bool mqtt_filter_matches(std::string_view filter, const std::string& topic) {
  for (int names = shared_subscription_levels(filter); names > 0; --names) cut_word(filter, '/');
  bool matches = false;
  libmosquitto().mosquitto_topic_matches_sub(std::string{filter}.c_str(), topic.c_str(), &matches);
  return matches;
}

class MqttConsumer final : public IConsumer {
 public:
  MqttConsumer(const Settings& settings, const Host& host) : settings_(settings), host_(host) {
    if (settings.options.given("client_id"))
      connect_and_subscribe(settings.options.text("client_id"));
    else if (!settings.checkpoint.empty())
      connect_and_subscribe(client_id_in(settings.checkpoint));
    else if (settings.reader.empty())
      connect_and_subscribe(kLegacySharedClientId);
    else
      choose_session();
    if (client_id_ == kLegacySharedClientId && !settings.options.given("client_id") && !settings.reader.empty()) {
      must_check_topic_filter_ = true;
      warning_ =
          "this store goes on with the session 'waybill', which consumers without a client_id once shared; "
          "write client_id=waybill here, and give each other consumer a client_id of its own";
    }
  }
  ~MqttConsumer() override { session_->send_disconnect(); }

  std::vector<Message> receive(Duration wait) override {
    if (std::exchange(has_shown_warning_, true)) warning_.clear();
    MqttSession::ReceivedState& received = session_->received();
    const Countdown time{wait};
    while (received.messages.size() < settings_.in_flight && received.body_bytes < kMostReceived)
      if (!poll_once(received.messages.empty() ? time.left() : Duration{0})) break;
    require_subscription();
    if (must_check_topic_filter_) require_messages_for_this_store(received.messages);
    if (received.messages.empty()) ping_if_due();
    find_gaps(received.messages, std::exchange(received.stamps, {}));
    received.body_bytes = 0;
    unacknowledged_ids_ = std::exchange(received.packet_ids, {});
    return std::exchange(received.messages, {});
  }

  void acknowledge() override {
    session_->received().holds_back_pubacks = false;
    session_->flush();
  }

  void acknowledge_first(std::size_t count) override {
    session_->acknowledge_only(std::span(unacknowledged_ids_).first(std::min(count, unacknowledged_ids_.size())));
  }

  void keep_alive() override {
    if (!next_ping_.has_expired()) return;
    session_->ping();
    next_ping_ = Countdown{std::min<Duration>(settings_.timeout, keep_alive_interval() / 3)};
  }

  [[nodiscard]] bool ready() const override { return subscribed_; }
  [[nodiscard]] std::string trouble() const override { return warning_; }
  [[nodiscard]] std::vector<Loss> take_losses() override { return std::exchange(losses_, {}); }
  [[nodiscard]] std::string checkpoint() const override {
    // The session's messages come before the SUBACK, and their counts must be stored before they are acknowledged.
    return !counts_text_.empty() ? client_id_ + '\n' + counts_text_ : subscribed_ ? client_id_ : "";
  }

 private:
  /// Returns the counts that this session has reached. They are read only after connecting, because until then another
  /// process of the same store may have had the session. One that the broker has forgotten is reported as a whole.
  [[nodiscard]] std::string stored_counts() const {
    const std::string text =
        settings_.read_stored_checkpoint ? settings_.read_stored_checkpoint() : settings_.checkpoint;
    std::string_view counts = text;
    return cut_word(counts, '\n') == client_id_ && session_->received().session_present ? std::string{counts} : "";
  }

  void find_gaps(const std::vector<Message>& messages, const std::vector<std::string>& stamps) {
    // 3.1.1 does not show the numbers, and a shared subscription gets only some of them.
    if (speaks_mqtt_3(settings_) || shared_subscription_levels(settings_.path) > 0) return;
    if (!gap_finder_) gap_finder_.emplace(counts_text_ = stored_counts());
    if (messages.empty()) return;
    std::uint64_t missing = 0;
    std::set<std::string_view> topics;
    for (std::size_t at = 0; at < messages.size(); ++at) {
      const std::uint64_t gap = gap_finder_->note_received(messages[at].topic, stamps[at]);
      missing += gap;
      if (gap > 0) topics.insert(messages[at].topic);
    }
    counts_text_ = gap_finder_->checkpoint();
    if (missing == 0) return;
    losses_.push_back({missing, "topic '" + std::string{*topics.begin()} + (topics.size() > 1 ? "' and others" : "'") +
                                    ": the broker confirmed them to their sender and then dropped them, as Mosquitto "
                                    "does beyond max_queued_messages"});
  }

  [[nodiscard]] Duration keep_alive_interval() const {
    return std::chrono::seconds{session_->received().keep_alive_seconds};
  }

  // The consumer does not wait for the SUBACK: what the session has kept comes first.
  void connect_and_subscribe(std::string id) {
    client_id_ = std::move(id);
    session_ = std::make_unique<MqttSession>(settings_, host_, Role::consumer, client_id_);
    const bool is_known = client_id_in(settings_.checkpoint) == client_id_;
    if (is_known && !session_->received().session_present)
      losses_.push_back({std::nullopt, "filter '" + settings_.path + "': the broker has forgotten the session '" +
                                           client_id_ + "', and with it what was published since"});
    session_->received().skips_resent_retained =
        speaks_mqtt_3(settings_) && is_known && session_->received().session_present;
    session_->throw_on_error(libmosquitto().mosquitto_subscribe_v5(session_->handle(), nullptr, settings_.path.c_str(),
                                                                   1, MQTT_SUB_OPT_SEND_RETAIN_NEW, nullptr));
    session_->flush();
  }

  /// Chooses the client id at a store's first contact. The store gets a session of its own, unless the session that
  /// consumers share by default (kLegacySharedClientId) holds messages for it.
  void choose_session() {
    // 23 letters and digits are what every broker must take.
    const std::string own = kLegacySharedClientId + fingerprint_of({settings_.reader, settings_.path});
    const std::unique_ptr<MqttSession> common = find_legacy_shared_session();
    if (!common) return connect_and_subscribe(own);
    if (!holds_our_messages(*common) && try_subscribe_with_client_id(own)) {
      // What was published before that subscription has reached only the common session.
      if (!holds_our_messages(*common)) {
        common->send_disconnect();
        warning_ = "the session 'waybill' had no messages for this filter, so this store has the client_id " + own +
                   "; if no consumer uses the old session, remove it, or the broker keeps messages for it";
        return;
      }
      session_->send_disconnect(/*forget=*/true);
    }
    common->send_disconnect();
    connect_and_subscribe(kLegacySharedClientId);
  }

  /// Returns a connection to the shared session, or nullptr if there is none. Only connecting shows whether it exists,
  /// and that creates it, so a new one is deleted again. Earlier releases spoke only MQTT 5.
  [[nodiscard]] std::unique_ptr<MqttSession> find_legacy_shared_session() const {
    if (speaks_mqtt_3(settings_)) return nullptr;
    try {
      auto common = std::make_unique<MqttSession>(settings_, host_, Role::consumer, kLegacySharedClientId);
      if (common->received().session_present) return common;
      common->send_disconnect(/*forget=*/true);
      return nullptr;
    } catch (const MqttLoginRefused&) {
      return nullptr;
    }
  }

  /// Returns whether the session has a message that matches this consumer's filter. It looks at those that come before
  /// the answer to a ping or just after it, and acknowledges none.
  bool holds_our_messages(MqttSession& session) const {
    MqttSession::ReceivedState& received = session.received();
    session.ping();
    if (!session.poll_once(settings_.timeout)) throw TransportError(timeout_text());
    for (const Countdown time{settings_.connect_timeout / 4}; !time.has_expired();) {
      for (const Message& message : std::exchange(received.messages, {}))
        if (mqtt_filter_matches(settings_.path, message.topic)) return true;
      if (!session.poll_once(std::chrono::milliseconds{100})) break;
    }
    return false;
  }

  /// Returns false if the broker refuses this id, as it does where a login is tied to one.
  bool try_subscribe_with_client_id(const std::string& id) {
    try {
      connect_and_subscribe(id);
    } catch (const MqttLoginRefused&) {
      return false;
    }
    // A session that is there already has its subscription, and its messages come before the SUBACK.
    for (const MqttSession::ReceivedState& received = session_->received();
         !received.suback_code && !received.session_present;)
      if (!poll_once(settings_.timeout)) throw TransportError(timeout_text());
    return true;
  }

  bool poll_once(Duration wait) {
    try {
      if (!session_->poll_once(wait)) return false;
    } catch (const TransportError& error) {
      // Many brokers just hang up, and none can say more in 3.1.1.
      const int code = session_->received().disconnect_reason_code;
      if (code != 0 && code != MQTT_RC_SESSION_TAKEN_OVER) throw;
      throw TransportError(error.what() + std::string{code == 0 ? "; if the broker is up, another" : "; another"} +
                           " consumer has taken the session '" + client_id_ + "': give each a client_id of its own");
    }
    answer_deadline_.reset();
    next_liveness_check_ = Countdown{liveness_interval()};
    return true;
  }

  void require_subscription() {
    const std::optional<int> code = session_->received().suback_code;
    if (code.value_or(0) >= MQTT_RC_UNSPECIFIED)
      throw TransportError("the subscription to '" + settings_.path +
                           "' is refused: " + libmosquitto().mosquitto_reason_string(code.value_or(0)));
    subscribed_ = subscribed_ || code.has_value();
  }

  /// If another store's message were acknowledged here, it would never reach that store.
  void require_messages_for_this_store(const std::vector<Message>& messages) const {
    for (const Message& message : messages)
      if (!mqtt_filter_matches(settings_.path, message.topic))
        throw TransportError("the session 'waybill' also has messages of the topic '" + message.topic +
                             "', for another filter; write client_id=waybill for the one store that is to take them "
                             "all, and another client_id for the others");
  }

  /// On a link that is paid by the byte, the library's pings are enough unless a timeout is asked for.
  [[nodiscard]] Duration liveness_interval() const {
    return settings_.options.given("timeout") ? settings_.timeout : std::chrono::hours{24};
  }
  [[nodiscard]] std::string timeout_text() const { return "no answer within " + format_duration(settings_.timeout); }

  /// Detects a silent broker. It pings after liveness_interval() without traffic, and throws if the answer to that, or
  /// to the subscription, takes longer than the timeout.
  void ping_if_due() {
    if (answer_deadline_ && answer_deadline_->has_expired()) throw TransportError(timeout_text());
    if (answer_deadline_ || (subscribed_ && !next_liveness_check_.has_expired())) return;
    if (subscribed_) session_->ping();
    answer_deadline_ = Countdown{settings_.timeout};
  }

  const Settings& settings_;
  const Host& host_;
  std::string client_id_;
  std::unique_ptr<MqttSession> session_;
  std::vector<int> unacknowledged_ids_;  ///< These are the packet identifiers of the last receive().
  std::optional<MqttGapFinder> gap_finder_;
  std::string counts_text_;  ///< The checkpoint of `gap_finder_`.
  std::vector<Loss> losses_;
  std::string warning_;  ///< The warning is the trouble() of the first receive() only.
  bool has_shown_warning_{false};
  bool must_check_topic_filter_{false};
  bool subscribed_{false};
  std::optional<Countdown> answer_deadline_;  ///< The countdown runs while the broker owes an answer.
  Countdown next_liveness_check_{liveness_interval()};
  Countdown next_ping_{Duration{0}};
};

}  // namespace

std::unique_ptr<IConsumer> connect_mqtt_consumer(const Settings& settings) {
  return connect_to_any_host<IConsumer, MqttConsumer>(settings);
}

}  // namespace waybill::brokers
