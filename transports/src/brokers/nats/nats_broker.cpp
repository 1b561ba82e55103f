// The NATS producer, and the description of that broker. It publishes to JetStream, whose replies are the receipts.

#include <algorithm>
#include <array>
#include <unordered_map>
#include <utility>

#include "brokers/client_support.hpp"
#include "brokers/nats/nats_connection.hpp"
#include "brokers/nats/nats_inbox.hpp"
#include "brokers/socket_watchdog.hpp"
#include "common/http_text.hpp"
#include "components.hpp"
#include "core/internal/text.hpp"
#include "core/internal/text_file.hpp"
#include "waybill/json.hpp"

namespace waybill::brokers {
namespace {

constexpr OptionSpec kNatsCredentialsOption{
    "creds_file", OptionType::text, "",
    "credentials file with a user's JWT and NKey seed, as the NATS tool nsc writes it"};
constexpr std::array<OptionSpec, 2> kNatsProducerOptions{{
    {"message_id", OptionType::text, "{event_no}~{origin}",
     "the header Nats-Msg-Id, by which a stream drops duplicates; only the default is extended by ~{delivery} and the "
     "subject"},
    kNatsCredentialsOption,
}};
constexpr std::array<OptionSpec, 2> kNatsConsumerOptions{{
    {"group", OptionType::text, "",
     "the durable consumer, which is created if it is missing; by default it is named after the store and the subject"},
    kNatsCredentialsOption,
}};

/// The library checks nothing, and a blank or line feed would become part of the protocol.
bool is_nats_subject(const std::string& subject, bool with_wildcards) {
  const std::string tokens = "." + subject + ".";
  const auto has = [&](const char* part) { return tokens.find(part) != std::string::npos; };
  return std::none_of(subject.begin(), subject.end(), [](unsigned char c) { return c <= ' '; }) && !has("..") &&
         (with_wildcards || (!has(".*.") && !has(".>.")));
}

/// Clients keep the server's status line under these names, and take a message that has them for a status.
bool is_nats_status_header(std::string_view name, std::string_view /*value*/) {
  const std::string lower = detail::folded(name);
  return lower == "status" || lower == "description";
}

/// Turns a reply into a receipt, whose tag is for now the request's number. A refusal counts as `no_topic`, which does
/// not blame the message, unless the message is too large.
Receipt nats_receipt(natsMsg* reply) {
  Receipt receipt{nats_request_number(reply), Receipt::Kind::no_topic};
  const std::string_view body = nats_body(reply);
  // Any subscriber of the subject can answer. Only a stream says under which number it has stored the message.
  const auto has = [&](std::string_view part) { return body.find(part) != std::string_view::npos; };
  if (has(R"("stream":)") && has(R"("seq":)") && !has(R"("error":)")) return {receipt.tag};
  const std::string_view error = nats_json_member(body, "error");
  const std::string_view description = nats_json_member(error, "description");
  receipt.reason = description.starts_with('"') ? json_unquote(description) : "no stream takes it";
  const std::string_view code = nats_json_member(error, "err_code");
  if (code == "10054" || code == "10097") receipt.kind = Receipt::Kind::rejected;  // message or headers too large
  return receipt;
}

// Publishing to a stream is a request. The library's own asynchronous way does not say when it is done with a callback.
class NatsProducer final : public IProducer {
 public:
  NatsProducer(const Settings& settings, const Host& host)
      : allows_system_subjects_(settings.path.starts_with('$')),
        id_includes_subject_(!settings.options.given("message_id")),
        connection_(connect_nats(settings, host, /*write_limit=*/std::chrono::hours{24})),
        socket_(connection_.get(), host),
        watchdog_(socket_.descriptor(), settings.timeout) {
    // If replies are forbidden, messages would be stored again and again without anybody hearing of it.
    require_nats_ok(api_.natsConnection_FlushTimeout(connection_.get(), ceil_milliseconds(settings.connect_timeout)));
    if (const std::string why = nats_last_error(connection_.get()); !why.empty()) throw TransportError(why);
  }
  ~NatsProducer() override {
    // Closing would first write what is buffered, for however long.
    if (!pending_.empty()) ::shutdown(socket_.descriptor(), SHUT_RDWR);
    api_.natsConnection_Close(connection_.get());
  }

  void send(std::size_t tag, const Message& message) override {
    // Each request gets a new number for its reply subject. The tag won't do, because a caller may use it again, and a
    // second listener on the subject may answer late.
    const std::size_t number = ++sent_count_;
    pending_[number] = {tag, &message};
    if (!is_nats_subject(message.topic, false) || (message.topic.starts_with('$') && !allows_system_subjects_))
      return replies_.add(
          {number, Receipt::Kind::rejected, "it has a blank, a wildcard, an empty token or a leading $"});
    const auto has_line_break = [](const auto& header) {
      return header.second.find_first_of("\r\n") != std::string::npos;
    };
    if (std::ranges::any_of(message.headers, has_line_break))  // It would arrive changed.
      return replies_.add({number, Receipt::Kind::rejected, "a header has a line break; mode=binary can carry it"});
    auto request = create_nats_object("can't send", api_.natsMsg_Destroy, api_.natsMsg_Create, message.topic.c_str(),
                                      replies_.subject(number).c_str(), message.body.data(),
                                      static_cast<int>(message.body.size()));
    for (const auto& [name, value] : message.headers)
      require_nats_ok(api_.natsMsgHeader_Add(request.get(), name.c_str(), value.c_str()), "can't send");
    std::string id;
    // A stream drops duplicate ids across all its subjects, so the default id includes the subject. `message.key` holds
    // the value of the option `message_id`.
    percent_encode(id_includes_subject_ ? message.key + '~' + message.topic : message.key, transports::kInHeader, id);
    if (!id.empty()) require_nats_ok(api_.natsMsgHeader_Add(request.get(), "Nats-Msg-Id", id.c_str()), "can't send");
    const SocketWatchdog::Watch watch(watchdog_);
    const natsStatus status = api_.natsConnection_PublishMsg(connection_.get(), request.get());
    sent_messages_.add(std::move(request));
    if (status == NATS_MAX_PAYLOAD)
      return replies_.add({number, Receipt::Kind::rejected, "the message is too large for the server's max_payload"});
    if (status != NATS_OK)
      throw ConnectionLost("the connection is lost: " + std::string{api_.natsStatus_GetText(status)});
    needs_flush_ = true;
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    std::vector<Receipt> replies = replies_.take({});
    if (replies.empty() && std::exchange(needs_flush_, false)) {  // The library would wait a millisecond for more.
      const SocketWatchdog::Watch watch(watchdog_);
      api_.natsConnection_FlushTimeout(connection_.get(), 1);
    }
    if (replies.empty()) replies = replies_.take(std::min<Duration>(wait, std::chrono::milliseconds{100}));
    if (replies.empty()) throw_if_closed_or_forbidden(receipts);
    for (Receipt& reply : replies) {
      const auto sent = pending_.extract(reply.tag);
      if (sent.empty()) continue;
      reply.tag = sent.mapped().tag;
      if (!reply.reason.empty()) reply.reason = "subject '" + sent.mapped().message->topic + "': " + reply.reason;
      receipts.push_back(std::move(reply));
    }
  }

  [[nodiscard]] bool has_copied_headers() const override { return true; }
  [[nodiscard]] detail::SendQueue send_queue() const override { return detail::SendQueue{}.add(socket_.descriptor()); }
  [[nodiscard]] std::string trouble() const override { return "no stream answers"; }

 private:
  /// Throws if the connection is lost or the server has reported an error. A message to a forbidden subject gets no
  /// reply, only such an error, and the library keeps just the last one. So the messages to the subject that it names
  /// fail, and all other pending ones are sent again on a new connection.
  void throw_if_closed_or_forbidden(std::vector<Receipt>& receipts) {
    const SocketWatchdog::Watch watch(watchdog_);  // The library's thread holds the connection's lock while it writes.
    const std::string why = nats_last_error(connection_.get());
    if (api_.natsConnection_IsClosed(connection_.get()))
      throw ConnectionLost("the connection is lost" + (why.empty() ? "" : ": " + why));
    if (why.empty()) return;
    const auto is_named = [&](const auto& one) { return why.ends_with('"' + one.second.message->topic + '"'); };
    if (std::any_of(pending_.begin(), pending_.end(), is_named))
      for (const auto& one : pending_)
        receipts.push_back({one.second.tag, is_named(one) ? Receipt::Kind::no_topic : Receipt::Kind::again, why});
    throw TransportError(why);
  }

  const NatsApi& api_{libnats()};
  bool allows_system_subjects_;
  bool id_includes_subject_;
  NatsOwned<natsConnection> connection_;
  NatsSocket socket_;
  SocketWatchdog watchdog_;  ///< It limits writes in place of the library, which would cut off a long upload.
  NatsReplyInbox<Receipt> replies_{connection_.get(), nats_receipt};
  std::unordered_map<std::size_t, UnconfirmedMessage> pending_;
  NatsMessageBin sent_messages_;
  std::size_t sent_count_{0};
  bool needs_flush_{false};
};

template <bool Consumes>
void check_nats(const Settings& settings) {
  static_cast<void>(libnats());
  if (!is_nats_subject(settings.path, Consumes))
    throw ConfigError("nats: '" + settings.path + "' is not a subject; write it like orders.paid or " +
                      (Consumes ? "orders.>" : "{topic}"));
  if (const std::string& file = settings.options.text("creds_file"); !file.empty())
    static_cast<void>(read_text_file(file, "creds_file"));
  if (!Consumes || !settings.options.given("group")) return;
  const std::string& group = settings.options.text("group");
  if (!is_nats_subject(group, false) || group.find_first_of(".*>/\\\"") != std::string::npos)
    throw ConfigError("nats: group takes a name without blanks, dots, slashes and wildcards");
}

}  // namespace

const Broker& nats_broker() {
  static const Broker broker{
      .name = "NATS",
      .scheme = "nats",
      .port = 4222,
      .tls_port = 4222,
      .binding = {"ce-", "content-type", true},
      .key_option = "message_id",
      .producer = {"[USER@]HOST:PORT/SUBJECT", kNatsProducerOptions, connect_to_any_host<IProducer, NatsProducer>,
                   check_nats<false>},
      .consumer = {"[USER@]HOST:PORT/SUBJECT", kNatsConsumerOptions, connect_nats_consumer, check_nats<true>},
      .default_key_suffix = "~{delivery}",
      .excludes_header = is_nats_status_header,
      .reader_option = kGroupOption,
      .group_reads_one_path = true,
  };
  return broker;
}

extern "C" void waybill_component_nats(transports::Components& components) {
  components.brokers.push_back(&nats_broker());
}

}  // namespace waybill::brokers
