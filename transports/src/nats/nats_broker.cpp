// NATS JetStream.

#include <algorithm>
#include <array>
#include <charconv>
#include <condition_variable>
#include <cstdlib>
#include <mutex>
#include <thread>
#include <unordered_map>
#include <utility>

#include "broker/client_support.hpp"
#include "common/header_text.hpp"
#include "nats/nats_connection.hpp"
#include "waybill/json.hpp"
#include "waybill/text_file.hpp"

namespace waybill::brokers {
namespace {

constexpr OptionSpec kNatsCredentials{"creds_file", OptionType::text, "", "a user's JWT and seed, as nsc writes them"};
constexpr std::array<OptionSpec, 2> kNatsProducerOptions{{
    {"message_id", OptionType::text, "{event_no}~{origin}", "Nats-Msg-Id, by which a stream drops repetitions"},
    kNatsCredentials,
}};
constexpr std::array<OptionSpec, 2> kNatsConsumerOptions{{
    {"group", OptionType::text, "waybill", "the durable consumer; it is created if it is missing"},
    kNatsCredentials,
}};

/// The library checks nothing, and a blank or line feed would become part of the protocol.
bool is_nats_subject(const std::string& subject, bool with_wildcards) {
  const std::string tokens = "." + subject + ".";
  const auto has = [&](const char* part) { return tokens.find(part) != std::string::npos; };
  return std::none_of(subject.begin(), subject.end(), [](unsigned char c) { return c <= ' '; }) && !has("..") &&
         (with_wildcards || (!has(".*.") && !has(".>.")));
}

std::string_view nats_body(natsMsg* message) {
  return {libnats().natsMsg_GetData(message), static_cast<std::size_t>(libnats().natsMsg_GetDataLength(message))};
}

std::string_view nats_member(std::string_view object, std::string_view key) {
  for (const auto& [name, value] : json_fields(object, 16))
    if (name == key) return value;
  return {};
}

/// The tag is the last token of the subject that it came to.
Receipt nats_receipt(natsMsg* reply) {
  const std::string_view subject = libnats().natsMsg_GetSubject(reply);
  Receipt receipt{0, Receipt::Kind::no_topic};
  std::from_chars(subject.data() + subject.rfind('.') + 1, subject.data() + subject.size(), receipt.tag);
  const std::string_view body = nats_body(reply);
  if (body.starts_with(R"({"stream":)") && body.find(R"("error":)") == std::string_view::npos) return {receipt.tag};
  const std::string_view error = nats_member(body, "error");
  if (error.empty() && !nats_member(body, "stream").empty()) return {receipt.tag};
  const std::string_view description = nats_member(error, "description");
  receipt.reason = description.starts_with('"') ? json_unquote(description) : "no stream takes it";
  const std::string_view code = nats_member(error, "err_code");
  if (code == "10054" || code == "10097") receipt.kind = Receipt::Kind::rejected;  // message or headers too large
  return receipt;
}

/// Shared with the library's thread, which may outlive its connection.
struct NatsReplies {
  using Share = std::shared_ptr<NatsReplies>;

  void add(Receipt receipt) {
    {
      const std::lock_guard lock(mutex);
      receipts.push_back(std::move(receipt));
    }
    came.notify_one();
  }
  std::vector<Receipt> take(Duration wait) {
    std::unique_lock lock(mutex);
    if (wait > Duration{0}) came.wait_for(lock, wait, [&] { return !receipts.empty(); });
    return std::exchange(receipts, {});
  }

  std::mutex mutex{};
  std::condition_variable came{};
  std::vector<Receipt> receipts{};
};

// Publishing to a stream is a request. The library's own asynchronous way does not say when it is done with a callback.
class NatsProducer final : public IProducer {
 public:
  NatsProducer(const Settings& settings, const Host& host)
      : system_subjects_(settings.path.starts_with('$')), connection_(connect_nats(settings, host)) {
    inbox_ = make_nats("can't subscribe", api_.natsInbox_Destroy, api_.natsInbox_Create).get() + std::string{"."};
    auto share = std::make_unique<NatsReplies::Share>(replies_);
    const natsMsgHandler hear = [](natsConnection*, natsSubscription*, natsMsg* reply, void* data) {
      (*static_cast<NatsReplies::Share*>(data))->add(nats_receipt(reply));
      libnats().natsMsg_Destroy(reply);
    };
    const natsOnCompleteCB forget = [](void* data) { delete static_cast<NatsReplies::Share*>(data); };
    subscription_ = make_nats("can't subscribe", api_.natsSubscription_Destroy, api_.natsConnection_Subscribe,
                              connection_.get(), (inbox_ + "*").c_str(), hear, share.get());
    require_nats(api_.natsSubscription_SetOnCompleteCB(subscription_.get(), forget, share.get()));
    static_cast<void>(share.release());
    // Or messages would be stored again and again without anybody hearing of it.
    require_nats(api_.natsConnection_FlushTimeout(connection_.get(), whole_milliseconds(settings.connect_timeout)));
    if (const std::string why = nats_complaint(connection_.get()); !why.empty()) throw TransportError(why);
  }
  ~NatsProducer() override { api_.natsConnection_Close(connection_.get()); }

  void send(std::size_t tag, const Message& message) override {
    // Not the tag, which the next batch has again: a subject may have a second listener that answers late.
    const std::size_t number = ++sent_;
    pending_[number] = {tag, &message};
    if (!is_nats_subject(message.topic, false) || (message.topic.starts_with('$') && !system_subjects_))
      return replies_->add(
          {number, Receipt::Kind::rejected, "it has a blank, a wildcard, an empty token or a leading $"});
    const auto request = make_nats("can't send", api_.natsMsg_Destroy, api_.natsMsg_Create, message.topic.c_str(),
                                   (inbox_ + std::to_string(number)).c_str(), message.body.data(),
                                   static_cast<int>(message.body.size()));
    for (const auto& [name, value] : message.headers)
      require_nats(api_.natsMsgHeader_Add(request.get(), name.c_str(), value.c_str()), "can't send");
    std::string id;
    percent_encode(message.key, transports::kInHeader, id);
    if (!id.empty()) require_nats(api_.natsMsgHeader_Add(request.get(), "Nats-Msg-Id", id.c_str()), "can't send");
    const natsStatus status = api_.natsConnection_PublishMsg(connection_.get(), request.get());
    if (status == NATS_MAX_PAYLOAD)
      return replies_->add({number, Receipt::Kind::rejected, "the message is too large for the server's max_payload"});
    require_nats(status);
    buffered_ = true;
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    std::vector<Receipt> replies = replies_->take({});
    // The library would wait a millisecond for more to send.
    if (replies.empty() && std::exchange(buffered_, false)) api_.natsConnection_FlushTimeout(connection_.get(), 1);
    if (replies.empty()) replies = replies_->take(std::min<Duration>(wait, std::chrono::milliseconds{100}));
    if (replies.empty()) explain_silence(receipts);
    for (Receipt& reply : replies) {
      const auto sent = pending_.extract(reply.tag);
      if (sent.empty()) continue;
      reply.tag = sent.mapped().tag;
      if (!reply.reason.empty()) reply.reason = "subject '" + sent.mapped().message->topic + "': " + reply.reason;
      receipts.push_back(std::move(reply));
    }
  }

  [[nodiscard]] std::string trouble() const override { return "no stream answers"; }

 private:
  /// A forbidden subject gets no reply, and the library keeps only the last complaint: the others need a new
  /// connection.
  void explain_silence(std::vector<Receipt>& receipts) const {
    const std::string why = nats_complaint(connection_.get());
    if (api_.natsConnection_IsClosed(connection_.get()))
      throw TransportError("the connection is lost" + (why.empty() ? "" : ": " + why));
    if (why.empty()) return;
    const auto is_named = [&](const auto& one) { return why.ends_with('"' + one.second.message->topic + '"'); };
    if (std::any_of(pending_.begin(), pending_.end(), is_named))
      for (const auto& one : pending_)
        receipts.push_back({one.second.tag, is_named(one) ? Receipt::Kind::no_topic : Receipt::Kind::again, why});
    throw TransportError(why);
  }

  const NatsApi& api_{libnats()};
  bool system_subjects_;
  NatsReplies::Share replies_{std::make_shared<NatsReplies>()};
  NatsOwned<natsConnection> connection_;
  NatsOwned<natsSubscription> subscription_{nullptr, nullptr};
  std::string inbox_;
  std::unordered_map<std::size_t, Unconfirmed> pending_;
  std::size_t sent_{0};
  bool buffered_{false};
};

Message nats_message(natsMsg* received) {
  const NatsApi& api = libnats();
  Message message{.topic = api.natsMsg_GetSubject(received), .body = std::string{nats_body(received)}};
  const auto place = make_nats("no message of a stream", api.jsMsgMetaData_Destroy, api.natsMsg_GetMetaData, received);
  message.id = std::to_string(place->Sequence.Stream);
  const char** names = nullptr;
  int count = 0;
  if (api.natsMsgHeader_Keys(received, &names, &count) != NATS_OK) return message;
  const NatsOwned<void> owned{static_cast<void*>(names), std::free};
  for (const char* name : std::span(names, static_cast<std::size_t>(count)))
    if (const char* value = nullptr; api.natsMsgHeader_Get(received, name, &value) == NATS_OK)
      message.headers.emplace_back(name, value == nullptr ? "" : value);
  std::sort(message.headers.begin(), message.headers.end());  // they come out of a hash table
  return message;
}

class NatsConsumer final : public IConsumer {
 public:
  NatsConsumer(const Settings& settings, const Host& host)
      : settings_(settings), connection_(connect_nats(settings, host)) {
    jsOptions options;
    api_.jsOptions_Init(&options);
    options.Wait = whole_milliseconds(settings.connect_timeout);
    context_ =
        make_nats("no JetStream", api_.jsCtx_Destroy, api_.natsConnection_JetStream, connection_.get(), &options);
    try {
      subscribe();
    } catch (const TransportError&) {
      if (const std::string why = nats_complaint(connection_.get()); !why.empty()) throw TransportError(why);
      throw;
    }
    // What a predecessor left unacknowledged comes again only after a while, and later messages would overtake it.
    if (const auto info = ask(); info->NumAckPending > 0)
      held_ = Countdown{Duration{info->Config->AckWait / 1000} + std::chrono::milliseconds{500}};
  }
  ~NatsConsumer() override {
    api_.natsMsgList_Destroy(&fetched_);
    api_.natsConnection_Close(connection_.get());
  }

  std::vector<Message> receive(Duration wait) override {
    std::vector<Message> messages;
    if (!held_.over()) {
      std::this_thread::sleep_for(std::min(wait, held_.left()));
      return messages;
    }
    jsFetchRequest request;
    api_.jsFetchRequest_Init(&request);
    request.MaxBytes = std::int64_t{kMostReceived} + api_.natsConnection_GetMaxPayload(connection_.get());
    // A request is answered when it is full or has expired, so a quiet subject is asked for one message.
    request.Batch = caught_up_ ? 1 : static_cast<int>(settings_.in_flight);
    const Duration brief = std::chrono::milliseconds{100};
    request.Expires = std::chrono::nanoseconds{caught_up_ ? std::max(wait, brief) : brief}.count();
    api_.natsMsgList_Destroy(&fetched_);
    const natsStatus status = api_.natsSubscription_FetchRequest(&fetched_, subscription_.get(), &request);
    if (status != NATS_TIMEOUT) require_nats(status);
    if (const std::string why = nats_complaint(connection_.get()); !why.empty()) throw TransportError(why);
    for (natsMsg* one : fetched()) messages.push_back(nats_message(one));
    if (!messages.empty()) {
      caught_up_ = false;
    } else if (!caught_up_ || next_question_.over()) {  // a consumer that was deleted is just silent
      caught_up_ = ask()->NumPending == 0;
      next_question_ = Countdown{settings_.timeout};
    }
    return messages;
  }

  void acknowledge() override {
    for (natsMsg* one : fetched()) require_nats(api_.natsMsg_Ack(one, nullptr));
  }

  [[nodiscard]] bool ready() const override { return caught_up_; }

 private:
  [[nodiscard]] std::string find_stream() const {
    std::string question = R"({"subject":")";
    for (const char c : settings_.path) question.append(c == '"' || c == '\\' ? "\\" : "") += c;
    question += R"("})";
    const auto reply =
        make_nats("no JetStream", api_.natsMsg_Destroy, api_.natsConnection_RequestString, connection_.get(),
                  "$JS.API.STREAM.NAMES", question.c_str(), whole_milliseconds(settings_.connect_timeout));
    const std::string_view list = nats_member(nats_body(reply.get()), "streams");
    const auto names = split_array(list.starts_with('[') ? list : "[]", SIZE_MAX);
    if (names.size() == 1 && names[0].starts_with('"')) return json_unquote(names[0]);
    throw TransportError("subject '" + settings_.path +
                         "': " + (names.empty() ? "no stream has it" : "several streams have it"));
  }

  void subscribe() {
    stream_ = find_stream();
    jsSubOptions wishes;
    api_.jsSubOptions_Init(&wishes);
    wishes.Stream = stream_.c_str();
    // An existing consumer is taken as it is; the library refuses one that differs from what is asked for.
    jsConsumerInfo* existing = nullptr;
    if (api_.js_GetConsumerInfo(&existing, context_.get(), stream_.c_str(), group_.c_str(), nullptr, nullptr) ==
        NATS_NOT_FOUND)
      wishes.Config.AckWait = std::chrono::nanoseconds{std::chrono::seconds{3}}.count();
    api_.jsConsumerInfo_Destroy(existing);
    subscription_ = make_nats("group '" + group_ + "'", api_.natsSubscription_Destroy, api_.js_PullSubscribe,
                              context_.get(), settings_.path.c_str(), group_.c_str(), nullptr, &wishes, nullptr);
  }

  [[nodiscard]] NatsOwned<jsConsumerInfo> ask() const {
    return make_nats("group '" + group_ + "'", api_.jsConsumerInfo_Destroy, api_.js_GetConsumerInfo, context_.get(),
                     stream_.c_str(), group_.c_str(), nullptr, nullptr);
  }
  [[nodiscard]] std::span<natsMsg*> fetched() const {
    return {fetched_.Msgs, static_cast<std::size_t>(fetched_.Count)};
  }

  const NatsApi& api_{libnats()};
  const Settings& settings_;
  std::string group_{settings_.options.text("group")};
  std::string stream_;
  NatsOwned<natsConnection> connection_;
  NatsOwned<jsCtx> context_{nullptr, nullptr};
  NatsOwned<natsSubscription> subscription_{nullptr, nullptr};
  natsMsgList fetched_{};
  Countdown held_{Duration{0}};
  Countdown next_question_{Duration{0}};
  bool caught_up_{false};
};

template <bool Consumes>
void check_nats(const Settings& settings) {
  static_cast<void>(libnats());
  if (!is_nats_subject(settings.path, Consumes))
    throw ConfigError("nats: '" + settings.path + "' is no subject; write orders.paid or " +
                      (Consumes ? "orders.>" : "{topic}"));
  if (const std::string& file = settings.options.text("creds_file"); !file.empty())
    static_cast<void>(read_text_file(file, "creds_file"));
  if (!Consumes) return;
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
      .producer = {"[USER@]HOST:PORT/SUBJECT", kNatsProducerOptions, connect_to_any<IProducer, NatsProducer>,
                   check_nats<false>},
      .consumer = {"[USER@]HOST:PORT/SUBJECT", kNatsConsumerOptions, connect_to_any<IConsumer, NatsConsumer>,
                   check_nats<true>},
  };
  return broker;
}

}  // namespace waybill::brokers
