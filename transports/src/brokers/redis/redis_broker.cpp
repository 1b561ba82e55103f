// The Redis producer, and the description of that broker. It appends to streams with a pipeline of XADD commands.
//
// Redis answers XADD before any replica has the entry, so a failover could lose it. Unless `replicas` is 0, an entry
// is confirmed only after a later WAIT has counted enough replicas. See replication.hpp.
//
// Replies come in the order of the commands, which `commands_awaiting_reply_` records. The tag of an answered XADD
// waits in `unreplicated_tags_` until a "replication check" passes. That check depends on the option:
// - `replicas=0`: there is none, and the XADD's own reply confirms the entry.
// - `replicas=N`: a WAIT for N replicas.
// - `replicas=all`: a WAIT for all that the primary has, followed by INFO, if that is allowed, to notice a failover.
//
// After a failed check the producer reports Hold::stall. The caller then sends nothing more but keeps the connection,
// and each collect() checks again.

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>
#include <optional>
#include <utility>

#include "brokers/redis/redis_primary.hpp"
#include "components.hpp"
#include "core/internal/error_marks.hpp"

namespace waybill::brokers {
namespace redis {
namespace {

constexpr std::array<OptionSpec, 3> kStreamOptions{{
    {"db", OptionType::integer, "0", "the number of the database", "0..2147483647"},
    {"maxlen", OptionType::integer, "0",
     "trim each stream to about this many entries, whether they were read or not; 0: never trim", "0.."},
    {"replicas", OptionType::text, "all",
     "how many replicas must have an entry before its event counts as delivered: a number, or "
     "all that the primary has"},
}};

constexpr std::string_view kBodyField = "data";
constexpr std::chrono::seconds kMaxWaitCommandTimeout{1};
/// Redis takes no lower value for client-query-buffer-limit.
constexpr std::size_t kMinQueryBufferLimitBytes = std::size_t{1} << 20U;

/// Redis buffers one argument at a time, with its line end.
std::size_t buffer_needed_by(const Message& message) { return message.body.size() + 2; }

bool starts_with_any(std::string_view error, std::initializer_list<std::string_view> beginnings) {
  return std::any_of(beginnings.begin(), beginnings.end(), [&](auto one) { return error.starts_with(one); });
}

/// Redis runs the commands behind one that it has refused, so keeps_order_behind() must stay false.
class StreamProducer final : public IProducer {
 public:
  StreamProducer(const Settings& settings, Host host) : settings_(settings), host_(std::move(host)) {
    require_primary(connection_, host_);
    if (const auto db = settings.options.integer("db"); db != 0)
      connection_.call_or_throw({"SELECT", std::to_string(db)});
    if (!configured_replica_count(settings)) {
      primary_ = query_replication_info(connection_);
      required_replicas_ =
          required_replicas_for_all(settings_, host_, primary_ ? primary_ : count_replicas_with_wait(connection_));
    } else if (required_replicas_ > 0) {  // A primary that lacks replicas gives way to the URL's next host.
      handle_wait_reply(*connection_.call(
          {"WAIT", std::to_string(required_replicas_), milliseconds_text(settings.connect_timeout / 2)}));
      if (!enough_replicas(confirming_replicas_, required_replicas_)) throw TransportError(too_few_replicas_text());
    }
  }

  void send(std::size_t tag, const Message& message) override {
    command_ = {"XADD", message.topic};
    if (maxlen_ != "0") command_.insert(command_.end(), {"MAXLEN", "~", maxlen_});
    command_.emplace_back("*");
    for (const auto& [name, value] : message.headers) command_.insert(command_.end(), {name, value});
    command_.insert(command_.end(), {kBodyField, message.body});
    connection_.queue_command(command_);
    commands_awaiting_reply_.push_back({CommandKind::xadd, {tag, &message}});
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    if (!is_checking_replication_) start_replication_check();
    connection_.flush_and_wait(wait);
    while (!commands_awaiting_reply_.empty()) {
      const Reply reply = next_reply(receipts);
      if (!reply) return;
      const PendingCommand request = commands_awaiting_reply_.front();
      commands_awaiting_reply_.pop_front();
      handle_reply(request, *reply, receipts);
    }
    if (!pending_disconnect_reason_.empty() && (unreplicated_tags_.empty() || !replication_failure_.empty()))
      throw TransportError(pending_disconnect_reason_);
  }

  [[nodiscard]] detail::SendQueue send_queue() const override { return connection_.send_queue(); }
  [[nodiscard]] std::string trouble() const override {
    return hold() == Hold::stall ? replication_failure_ : pending_disconnect_reason_;
  }
  [[nodiscard]] Hold hold() const override {
    return replication_failure_.empty() || answer_deadline_.has_expired() ? Hold::none : Hold::stall;
  }

 private:
  enum class CommandKind { xadd, wait, info_stats, info_replication };
  struct PendingCommand {
    CommandKind command_kind{};
    UnconfirmedMessage sent{};  ///< Only an XADD has a message.
  };

  static std::string milliseconds_text(Duration wait) { return std::to_string(ceil_milliseconds(wait)); }

  [[nodiscard]] std::string too_few_replicas_text() const {
    return "only " + std::to_string(confirming_replicas_) + " of " + std::to_string(required_replicas_) + " " +
           error_marks::kTooFewReplicasConfirmed;
  }

  /// Asks whether the entries so far are replicated: WAIT counts the replicas that have them, and INFO shows whether
  /// those are still all that there are. One such check runs at a time, since each WAIT holds up what is behind it.
  void start_replication_check() {
    const auto ask = [&](CommandKind command_kind, const Command& command) {
      connection_.queue_command(command);
      commands_awaiting_reply_.push_back({command_kind});
      is_checking_replication_ = true;
    };
    if (required_replicas_ > 0)
      ask(CommandKind::wait, {"WAIT", std::to_string(required_replicas_), milliseconds_text(wait_command_timeout_)});
    if (!primary_) return;
    ask(CommandKind::info_stats, {"INFO", "stats"});
    ask(CommandKind::info_replication, {"INFO", "replication"});
  }

  /// Handles the reply to the oldest command. A case returns if a further reply must come before entries can
  /// be confirmed. The last reply of a check, or an XADD's reply if there are no checks, reaches the code
  /// after the switch.
  void handle_reply(const PendingCommand& request, const redisReply& reply, std::vector<Receipt>& receipts) {
    switch (request.command_kind) {
      case CommandKind::xadd:
        if (reply.type != REDIS_REPLY_STRING) return handle_xadd_error(request.sent, error_of(reply), receipts);
        unreplicated_tags_.push_back(request.sent.tag);
        confirming_replicas_ = 0;
        if (required_replicas_ > 0 || primary_) return;
        break;
      case CommandKind::wait:
        handle_wait_reply(reply);
        if (primary_) return;
        break;
      case CommandKind::info_stats:
        info_text_ = info_reply_text(reply);
        return;
      case CommandKind::info_replication:
        update_primary_info(parse_primary_info(info_text_.append(info_reply_text(reply))));
    }
    is_checking_replication_ = false;
    // Unless a failover is suspected, the connection is kept and the check repeated. A new connection could not ask
    // about these entries, because WAIT covers only the writes of the client that sends it.
    if (!enough_replicas(confirming_replicas_, required_replicas_)) throw_if_failover_suspected();
    replication_failure_ = enough_replicas(confirming_replicas_, required_replicas_) ? "" : too_few_replicas_text();
    if (replication_failure_.empty())
      for (const std::size_t tag : std::exchange(unreplicated_tags_, {})) receipts.push_back({tag});
    answer_deadline_ = Countdown{wait_command_timeout_ + settings_.timeout / 2};
  }

  void handle_wait_reply(const redisReply& reply) {
    if (starts_with_any(error_of(reply), {"NOPERM", "ERR unknown"}))
      throw TransportError("no replica can confirm without WAIT; allow it, or write replicas=0: " + error_of(reply));
    if (reply.type != REDIS_REPLY_INTEGER) throw TransportError("WAIT has failed: " + error_of(reply));
    confirming_replicas_ = reply.integer;
  }

  void update_primary_info(const std::optional<PrimaryInfo>& now) {
    if (now == primary_) return;
    if (!now || info_field(info_text_, "role") != "master")
      throw TransportError("INFO no longer shows it as the primary");
    required_replicas_ = required_replicas_for_all(settings_, host_, now);
    primary_ = now;
  }

  /// A replica that does not confirm may have been promoted. Throws if it looks so.
  void throw_if_failover_suspected() {
    if (!configured_replica_count(settings_))
      required_replicas_ = required_replicas_for_all(
          settings_, host_,
          primary_ ? primary_ : count_replicas_with_wait(*std::make_unique<Connection>(settings_, host_)));
    else if (has_other_primary(settings_, host_))
      throw TransportError(too_few_replicas_text() + ", and another of the URL's hosts is a primary too");
  }

  void handle_xadd_error(const UnconfirmedMessage& sent, const std::string& error, std::vector<Receipt>& receipts) {
    const std::string of_stream = "stream '" + sent.message->topic + "': " + error;
    if (error.starts_with("ERR Protocol error: invalid bulk length"))
      reject_oversized_and_throw(sent.tag, "proto-max-bulk-len", receipts);
    if (starts_with_any(error, {"WRONGTYPE", "NOPERM", "ERR The stream has exhausted"})) {
      receipts.push_back({sent.tag, Receipt::Kind::no_topic, of_stream});
    } else if (starts_with_any(error, {"MOVED ", "ASK "})) {
      receipts.push_back({sent.tag, Receipt::Kind::no_topic,
                          of_stream + "; a " + error_marks::kClusterRedirections + " are not followed"});
      pending_disconnect_reason_ = error;  // After a failover, the URL may lead to the right node.
    } else {
      // OOM, READONLY, LOADING, MISCONF and whatever is unknown are no fault of the event.
      pending_disconnect_reason_ = error.empty() ? "XADD was not answered with an entry's id" : error;
    }
  }

  /// Redis hangs up on such a message, so the others need a new connection.
  [[noreturn]] void reject_oversized_and_throw(std::size_t tag, const std::string& limit,
                                               std::vector<Receipt>& receipts) const {
    const std::string reason = "the message is too large for the server's " + limit;
    receipts.push_back({tag, Receipt::Kind::rejected, reason});
    for (const std::size_t other : unreplicated_tags_) receipts.push_back({other, Receipt::Kind::again});
    for (const auto& [command_kind, other] : commands_awaiting_reply_)
      if (other.message != nullptr && other.tag != tag) receipts.push_back({other.tag, Receipt::Kind::again});
    throw TransportError(pending_disconnect_reason_.empty() ? reason : pending_disconnect_reason_);
  }

  /// Returns the next reply, or null if none has come yet. Redis hangs up without an error on a message that exceeds
  /// client-query-buffer-limit. A crash looks the same, so if a large message was pending, the limit is asked for.
  Reply next_reply(std::vector<Receipt>& receipts) try {
    return connection_.next_reply();
  } catch (const TransportError& error) {
    if (first_message_larger_than(kMinQueryBufferLimitBytes) == nullptr) throw;
    const std::optional<std::size_t> limit = ask_for_buffer_limit();
    if (!limit) throw ConnectionLost(std::string{error.what()} + "; a message may exceed client-query-buffer-limit");
    if (const UnconfirmedMessage* large = first_message_larger_than(*limit))
      reject_oversized_and_throw(large->tag, "client-query-buffer-limit", receipts);
    throw;
  }

  [[nodiscard]] const UnconfirmedMessage* first_message_larger_than(std::size_t limit) const {
    for (const auto& [command_kind, sent] : commands_awaiting_reply_)
      if (sent.message != nullptr && buffer_needed_by(*sent.message) > limit) return &sent;
    return nullptr;
  }

  /// Returns nullopt if the user may not know it.
  [[nodiscard]] std::optional<std::size_t> ask_for_buffer_limit() const {
    constexpr std::string_view kName = "client-query-buffer-limit";
    const Reply reply = std::make_unique<Connection>(settings_, host_)->call({"CONFIG", "GET", kName});
    const std::string_view text = value_of(*reply, kName);
    std::size_t limit = 0;
    std::from_chars(text.data(), text.data() + text.size(), limit);
    return limit >= kMinQueryBufferLimitBytes ? std::optional{limit} : std::nullopt;
  }

  const Settings& settings_;
  Host host_;
  std::string maxlen_{std::to_string(settings_.options.integer("maxlen"))};
  /// The number of replicas that must confirm.
  std::int64_t required_replicas_{configured_replica_count(settings_).value_or(0)};
  std::int64_t confirming_replicas_{0};  ///< The number of replicas that have every entry which is answered.
  std::optional<PrimaryInfo> primary_;   ///< It is set with `replicas=all`, if the server tells.
  std::string info_text_;
  /// One WAIT takes so long at most.
  Duration wait_command_timeout_{std::min<Duration>(settings_.timeout / 2, kMaxWaitCommandTimeout)};
  bool is_checking_replication_{false};     ///< A replication check has been sent, and is not answered yet.
  std::string replication_failure_;         ///< Why the last replication check failed, or empty.
  Countdown answer_deadline_{Duration{0}};  ///< If it is over before the next check's answer, the primary is silent.
  Connection connection_{settings_, host_};
  Command command_;
  std::deque<PendingCommand> commands_awaiting_reply_;
  std::vector<std::size_t> unreplicated_tags_;  ///< The primary has these, and the next WAIT or INFO confirms them.
  /// It is thrown once all replies are in, so that entries which Redis has taken meanwhile are not sent again.
  std::string pending_disconnect_reason_;
};

void check_stream_url(const Settings& settings) {
  load_hiredis();
  (void)configured_replica_count(settings);
  // Other clients read such a path as the database. Its events would go to a stream that nobody reads.
  const std::string first = settings.path.substr(0, settings.path.find('/'));
  if (!first.empty() && first.find_first_not_of("0123456789") == std::string::npos)
    throw ConfigError("redis: the path names the stream, not the database; write redis://HOST/STREAM?db=" + first);
}

}  // namespace
}  // namespace redis

const Broker& redis_broker() {
  static const Broker broker{
      .name = "Redis",
      .scheme = "redis",
      .port = 6379,
      .tls_scheme = "rediss",
      .tls_port = 6379,
      .binding = {"ce_", "content-type"},  // CloudEvents has none for Redis. This is Kafka's.
      .producer = {"[USER@]HOST[:PORT][,HOST...]/STREAM", redis::kStreamOptions,
                   connect_to_any_host<IProducer, redis::StreamProducer>, redis::check_stream_url},
      .excludes_header = [](std::string_view name, std::string_view) { return name == redis::kBodyField; }};
  return broker;
}

extern "C" void waybill_component_redis(transports::Components& components) {
  components.brokers.push_back(&redis_broker());
}

}  // namespace waybill::brokers
