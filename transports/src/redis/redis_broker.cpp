// The producer for Redis appends to streams, with a pipeline of XADD commands.

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>
#include <optional>
#include <utility>

#include "redis/redis_connection.hpp"

namespace waybill::brokers {
namespace redis {
namespace {

constexpr std::array<OptionSpec, 3> kStreamOptions{{
    {"db", OptionType::integer, "0", "the number of the database", "0..2147483647"},
    {"maxlen", OptionType::integer, "0",
     "trim each stream to about this many entries, whether they were read or not; 0: never trim", "0.."},
    {"replicas", OptionType::integer, "0",
     "how many replicas must have an entry, within half of timeout, before its event counts as delivered", "0..1000"},
}};

constexpr std::string_view kBodyField = "data";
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
    require_primary();
    if (const auto db = settings.options.integer("db"); db != 0) connection_.require({"SELECT", std::to_string(db)});
    // Without this, each probe would add one more copy of its event while the replicas are away.
    if (replicas_ > 0)
      require_replicas(*connection_.call({"WAIT", std::to_string(replicas_), half_of(settings.connect_timeout)}));
  }

  void send(std::size_t tag, const Message& message) override {
    command_ = {"XADD", message.topic};
    if (maxlen_ != "0") command_.insert(command_.end(), {"MAXLEN", "~", maxlen_});
    command_.emplace_back("*");
    for (const auto& [name, value] : message.headers)
      if (name != kBodyField) command_.insert(command_.end(), {name, value});
    command_.insert(command_.end(), {kBodyField, message.body});
    connection_.post(command_);
    unanswered_.push_back({tag, &message});
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    if (replicas_ > 0 && !unanswered_.empty() && unanswered_.back().message != nullptr) {
      connection_.post({"WAIT", std::to_string(replicas_), half_of(settings_.timeout)});
      unanswered_.emplace_back();
    }
    connection_.transfer(wait);
    while (!unanswered_.empty()) {
      const Reply reply = next_reply(receipts);
      if (!reply) return;
      const Unconfirmed sent = unanswered_.front();
      unanswered_.pop_front();
      if (sent.message == nullptr) {
        require_replicas(*reply);
        for (const std::size_t tag : std::exchange(unreplicated_, {})) receipts.push_back({tag});
      } else if (reply->type != REDIS_REPLY_STRING) {
        take_refusal(sent, error_of(*reply), receipts);
      } else if (replicas_ > 0) {
        unreplicated_.push_back(sent.tag);
      } else {
        receipts.push_back({sent.tag});
      }
    }
    if (!reason_to_leave_.empty()) throw TransportError(reason_to_leave_);
  }

  [[nodiscard]] std::string trouble() const override { return reason_to_leave_; }

 private:
  /// WAIT gets half of a time limit, in milliseconds, so that its answer comes before the limit is reached.
  static std::string half_of(Duration limit) { return std::to_string(whole_milliseconds(limit / 2)); }

  /// HELLO needs no permission. A server or proxy that lacks it is judged by its answers to XADD.
  void require_primary() {
    const Reply hello = connection_.call({"HELLO", "2"});
    const std::string error = error_of(*hello);
    if (error.starts_with("NOAUTH")) throw TransportError("NOAUTH the server needs a password; set password_file");
    if (starts_with_any(error, {"DENIED", "ERR max number"})) throw TransportError(error);
    if (value_of(*hello, "mode") == "sentinel") throw TransportError("it is a Sentinel, not the primary");
    if (value_of(*hello, "role") == "replica") throw TransportError("it is a replica, not the primary");
  }

  void require_replicas(const redisReply& reply) const {
    if (reply.type != REDIS_REPLY_INTEGER) throw TransportError("WAIT has failed: " + error_of(reply));
    if (reply.integer < replicas_)
      throw TransportError("only " + std::to_string(reply.integer) + " of " + std::to_string(replicas_) +
                           " replicas have confirmed");
  }

  void take_refusal(const Unconfirmed& sent, const std::string& error, std::vector<Receipt>& receipts) {
    const std::string of_stream = "stream '" + sent.message->topic + "': " + error;
    if (error.starts_with("ERR Protocol error: invalid bulk length"))
      reject_as_large(sent.tag, "proto-max-bulk-len", receipts);
    if (starts_with_any(error, {"WRONGTYPE", "NOPERM", "ERR The stream has exhausted"})) {
      receipts.push_back({sent.tag, Receipt::Kind::no_topic, of_stream});
    } else if (starts_with_any(error, {"MOVED ", "ASK "})) {
      receipts.push_back(
          {sent.tag, Receipt::Kind::no_topic, of_stream + "; a cluster's redirections are not followed"});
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
    for (const Unconfirmed& other : unanswered_)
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
    for (const Unconfirmed& sent : unanswered_)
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
  std::int64_t replicas_{settings_.options.integer("replicas")};
  Connection connection_{settings_, host_};
  Command command_;
  std::deque<Unconfirmed> unanswered_;     ///< One without a message stands for a WAIT.
  std::vector<std::size_t> unreplicated_;  ///< The primary has these, and the next WAIT confirms them.
  /// It is thrown once all replies are in, so that entries which Redis has taken meanwhile are not sent again.
  std::string reason_to_leave_;
};

void check_stream_url(const Settings& settings) {
  load_hiredis();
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

}  // namespace waybill::brokers
