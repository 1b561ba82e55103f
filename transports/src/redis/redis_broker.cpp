// The Redis producer, and the description of that broker. It appends to streams with a pipeline of XADD commands.
//
// Redis answers XADD before any replica has the entry, so a failover could lose it. If the option `replicas` asks for
// that, an entry is confirmed only after a later WAIT has counted enough replicas. See replication.hpp.

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>
#include <optional>
#include <utility>

#include "components.hpp"
#include "redis/redis_primary.hpp"
#include "waybill/detail/error_marks.hpp"

namespace waybill::brokers {
namespace redis {
namespace {

constexpr std::array<OptionSpec, 3> kStreamOptions{{
    {"db", OptionType::integer, "0", "the number of the database", "0..2147483647"},
    {"maxlen", OptionType::integer, "0",
     "trim each stream to about this many entries, whether they were read or not; 0: never trim", "0.."},
    {"replicas", OptionType::text, "0",
     "how many replicas must have an entry before its event counts as delivered: a number, or "
     "all that the primary has. A store with a preset defaults to all"},
}};

constexpr std::string_view kBodyField = "data";
constexpr std::chrono::seconds kLongestWait{1};
/// Redis takes no lower value for client-query-buffer-limit.
constexpr std::size_t kLeastBufferLimit = std::size_t{1} << 20U;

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
    if (const auto db = settings.options.integer("db"); db != 0) connection_.require({"SELECT", std::to_string(db)});
    if (!fixed_replicas(settings)) {
      primary_ = ask_primary(connection_);
      required_replicas_ = all_replicas(settings_, host_, primary_ ? primary_ : count_replicas(connection_));
    } else if (required_replicas_ > 0) {  // A primary that lacks replicas gives way to the URL's next host.
      handle_wait_reply(
          *connection_.call({"WAIT", std::to_string(required_replicas_), text_of(settings.connect_timeout / 2)}));
      if (!enough_replicas(confirming_replicas_, required_replicas_)) throw TransportError(too_few_replicas_text());
    }
  }

  void send(std::size_t tag, const Message& message) override {
    command_ = {"XADD", message.topic};
    if (maxlen_ != "0") command_.insert(command_.end(), {"MAXLEN", "~", maxlen_});
    command_.emplace_back("*");
    for (const auto& [name, value] : message.headers)
      if (name != kBodyField) command_.insert(command_.end(), {name, value});
    command_.insert(command_.end(), {kBodyField, message.body});
    connection_.post(command_);
    unanswered_.push_back({CommandKind::xadd, {tag, &message}});
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    if (!is_checking_replication_) start_replication_check();
    connection_.transfer(wait);
    while (!unanswered_.empty()) {
      const Reply reply = next_reply(receipts);
      if (!reply) return;
      const Request request = unanswered_.front();
      unanswered_.pop_front();
      take_reply(request, *reply, receipts);
    }
    if (!reason_to_leave_.empty() && (unreplicated_.empty() || !replication_failure_.empty()))
      throw TransportError(reason_to_leave_);
  }

  [[nodiscard]] std::string trouble() const override {
    return hold() == Hold::stall ? replication_failure_ : reason_to_leave_;
  }
  [[nodiscard]] Hold hold() const override {
    return replication_failure_.empty() || answer_deadline_.over() ? Hold::none : Hold::stall;
  }

 private:
  enum class CommandKind { xadd, wait, stats, replication };
  struct Request {
    CommandKind asked{};
    Unconfirmed sent{};  ///< Only an XADD has a message.
  };

  static std::string text_of(Duration wait) { return std::to_string(whole_milliseconds(wait)); }

  [[nodiscard]] std::string too_few_replicas_text() const {
    return "only " + std::to_string(confirming_replicas_) + " of " + std::to_string(required_replicas_) + " " +
           error_marks::kReplicasConfirmed;
  }

  /// Asks whether the entries so far are replicated: WAIT counts the replicas that have them, and INFO shows whether
  /// those are still all that there are. One such check runs at a time, since each WAIT holds up what is behind it.
  void start_replication_check() {
    const auto ask = [&](CommandKind asked, const Command& command) {
      connection_.post(command);
      unanswered_.push_back({asked});
      is_checking_replication_ = true;
    };
    if (required_replicas_ > 0)
      ask(CommandKind::wait, {"WAIT", std::to_string(required_replicas_), text_of(wait_command_timeout_)});
    if (!primary_) return;
    ask(CommandKind::stats, {"INFO", "stats"});
    ask(CommandKind::replication, {"INFO", "replication"});
  }

  void take_reply(const Request& request, const redisReply& reply, std::vector<Receipt>& receipts) {
    switch (request.asked) {
      case CommandKind::xadd:
        if (reply.type != REDIS_REPLY_STRING) return take_refusal(request.sent, error_of(reply), receipts);
        unreplicated_.push_back(request.sent.tag);
        confirming_replicas_ = 0;
        if (required_replicas_ > 0 || primary_) return;
        break;
      case CommandKind::wait:
        handle_wait_reply(reply);
        if (primary_) return;
        break;
      case CommandKind::stats:
        info_text_ = info_in(reply);
        return;
      case CommandKind::replication:
        follow_primary(read_primary(info_text_.append(info_in(reply))));
    }
    is_checking_replication_ = false;
    // Only this connection can ask for its entries again: WAIT speaks of the writes of the client that sends it.
    if (!enough_replicas(confirming_replicas_, required_replicas_)) throw_if_failover_suspected();
    replication_failure_ = enough_replicas(confirming_replicas_, required_replicas_) ? "" : too_few_replicas_text();
    if (replication_failure_.empty())
      for (const std::size_t tag : std::exchange(unreplicated_, {})) receipts.push_back({tag});
    answer_deadline_ = Countdown{wait_command_timeout_ + settings_.timeout / 2};
  }

  void handle_wait_reply(const redisReply& reply) {
    if (starts_with_any(error_of(reply), {"NOPERM", "ERR unknown"}))
      throw TransportError("no replica can confirm without WAIT; allow it, or write replicas=0: " + error_of(reply));
    if (reply.type != REDIS_REPLY_INTEGER) throw TransportError("WAIT has failed: " + error_of(reply));
    confirming_replicas_ = reply.integer;
  }

  void follow_primary(const std::optional<Primary>& now) {
    if (now == primary_) return;
    if (!now || info_field(info_text_, "role") != "master")
      throw TransportError("INFO no longer shows it as the primary");
    required_replicas_ = all_replicas(settings_, host_, now);
    primary_ = now;
  }

  /// A replica that does not confirm may have been promoted. Throws if it looks so.
  void throw_if_failover_suspected() {
    if (!fixed_replicas(settings_))
      required_replicas_ = all_replicas(
          settings_, host_, primary_ ? primary_ : count_replicas(*std::make_unique<Connection>(settings_, host_)));
    else if (has_other_primary(settings_, host_))
      throw TransportError(too_few_replicas_text() + ", and another of the URL's hosts is a primary too");
  }

  void take_refusal(const Unconfirmed& sent, const std::string& error, std::vector<Receipt>& receipts) {
    const std::string of_stream = "stream '" + sent.message->topic + "': " + error;
    if (error.starts_with("ERR Protocol error: invalid bulk length"))
      reject_as_large(sent.tag, "proto-max-bulk-len", receipts);
    if (starts_with_any(error, {"WRONGTYPE", "NOPERM", "ERR The stream has exhausted"})) {
      receipts.push_back({sent.tag, Receipt::Kind::no_topic, of_stream});
    } else if (starts_with_any(error, {"MOVED ", "ASK "})) {
      receipts.push_back({sent.tag, Receipt::Kind::no_topic,
                          of_stream + "; a " + error_marks::kClusterRedirections + " are not followed"});
      reason_to_leave_ = error;  // After a failover, the URL may lead to the right node.
    } else {
      // OOM, READONLY, LOADING, MISCONF and whatever is unknown are no fault of the event.
      reason_to_leave_ = error.empty() ? "XADD was not answered with an entry's id" : error;
    }
  }

  /// Redis hangs up on such a message, so the others need a new connection.
  [[noreturn]] void reject_as_large(std::size_t tag, const std::string& limit, std::vector<Receipt>& receipts) const {
    const std::string reason = "the message is too large for the server's " + limit;
    receipts.push_back({tag, Receipt::Kind::rejected, reason});
    for (const std::size_t other : unreplicated_) receipts.push_back({other, Receipt::Kind::again});
    for (const auto& [asked, other] : unanswered_)
      if (other.message != nullptr && other.tag != tag) receipts.push_back({other.tag, Receipt::Kind::again});
    throw TransportError(reason_to_leave_.empty() ? reason : reason_to_leave_);
  }

  /// Beyond its buffer's limit Redis hangs up without a word. A crash looks the same, so the limit is asked for.
  Reply next_reply(std::vector<Receipt>& receipts) try {
    return connection_.next_reply();
  } catch (const TransportError& error) {
    if (first_larger_than(kLeastBufferLimit) == nullptr) throw;
    const std::optional<std::size_t> limit = ask_for_buffer_limit();
    if (!limit) throw TransportError(std::string{error.what()} + "; a message may exceed client-query-buffer-limit");
    if (const Unconfirmed* large = first_larger_than(*limit))
      reject_as_large(large->tag, "client-query-buffer-limit", receipts);
    throw;
  }

  [[nodiscard]] const Unconfirmed* first_larger_than(std::size_t limit) const {
    for (const auto& [asked, sent] : unanswered_)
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
    return limit >= kLeastBufferLimit ? std::optional{limit} : std::nullopt;
  }

  const Settings& settings_;
  Host host_;
  std::string maxlen_{std::to_string(settings_.options.integer("maxlen"))};
  std::int64_t required_replicas_{
      fixed_replicas(settings_).value_or(0)};  ///< The number of replicas that must confirm.
  std::int64_t confirming_replicas_{0};        ///< The number of replicas that have every entry which is answered.
  std::optional<Primary> primary_;             ///< It is set with `replicas=all`, if the server tells.
  std::string info_text_;
  Duration wait_command_timeout_{
      std::min<Duration>(settings_.timeout / 2, kLongestWait)};  ///< One WAIT takes so long at most.
  bool is_checking_replication_{false};     ///< A replication check has been sent, and is not answered yet.
  std::string replication_failure_;         ///< Why the last replication check failed, or empty.
  Countdown answer_deadline_{Duration{0}};  ///< If it is over before the next check's answer, the primary is silent.
  Connection connection_{settings_, host_};
  Command command_;
  std::deque<Request> unanswered_;
  std::vector<std::size_t> unreplicated_;  ///< The primary has these, and the next WAIT or INFO confirms them.
  /// It is thrown once all replies are in, so that entries which Redis has taken meanwhile are not sent again.
  std::string reason_to_leave_;
};

void check_stream_url(const Settings& settings) {
  load_hiredis();
  (void)fixed_replicas(settings);
  // Other clients read such a path as the database. Its events would go to a stream that nobody reads.
  const std::string first = settings.path.substr(0, settings.path.find('/'));
  if (!first.empty() && first.find_first_not_of("0123456789") == std::string::npos)
    throw ConfigError("redis: the path names the stream, not the database; write redis://HOST/STREAM?db=" + first);
}

}  // namespace
}  // namespace redis

const Broker& redis_broker() {
  static const Broker broker{.name = "Redis",
                             .scheme = "redis",
                             .port = 6379,
                             .tls_scheme = "rediss",
                             .tls_port = 6379,
                             .binding = {"ce_", "content-type"},  // CloudEvents has none for Redis. This is Kafka's.
                             .producer = {"[USER@]HOST[:PORT][,HOST...]/STREAM", redis::kStreamOptions,
                                          connect_to_any<IProducer, redis::StreamProducer>, redis::check_stream_url}};
  return broker;
}

extern "C" void waybill_component_redis(transports::Components& components) {
  components.brokers.push_back(&redis_broker());
}

}  // namespace waybill::brokers
