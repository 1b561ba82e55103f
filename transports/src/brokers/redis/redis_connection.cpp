// A pipelined connection to Redis. hiredis formats the commands and parses the replies, and CurlSocket carries them.

#include "brokers/redis/redis_connection.hpp"

#include "core/internal/shared_library.hpp"

// The header gives the soname as a bare token, such as 1.1.0.
#define WAYBILL_QUOTED(token) #token
#define WAYBILL_VALUE_QUOTED(macro) WAYBILL_QUOTED(macro)

namespace waybill::brokers::redis {
namespace {

/// The replies to our commands are far shorter.
constexpr std::size_t kMaxReplyBytes = std::size_t{1} << 20U;

/// If hiredis 1.3 or later was built by CMake, its soname has only the major version, whatever its header says.
detail::SharedLibrary open_hiredis() {
  const std::string version = WAYBILL_VALUE_QUOTED(HIREDIS_SONAME);
  try {
    return {"libhiredis.so." + version, "libhiredis" + version};
  } catch (const ConfigError&) {
    if constexpr (HIREDIS_MAJOR == 0) throw;
    return {"libhiredis.so." + std::to_string(HIREDIS_MAJOR), "libhiredis" + version};
  }
}

struct Hiredis {
  detail::SharedLibrary library{open_hiredis()};
  WAYBILL_IMPORT(freeReplyObject);
  WAYBILL_IMPORT(redisFormatCommandArgv);
  WAYBILL_IMPORT(redisFreeCommand);
  WAYBILL_IMPORT(redisReaderCreate);
  WAYBILL_IMPORT(redisReaderFeed);
  WAYBILL_IMPORT(redisReaderFree);
  WAYBILL_IMPORT(redisReaderGetReply);
};

const Hiredis& hiredis() {
  static const Hiredis& api = *new Hiredis;
  return api;
}

void require_memory(bool allocated) {
  if (!allocated) throw TransportError("hiredis is out of memory");
}

std::string_view text_of(const redisReply& reply) { return {reply.str, reply.len}; }

}  // namespace

void load_hiredis() { static_cast<void>(hiredis()); }

std::string error_of(const redisReply& reply) {
  if (reply.type != REDIS_REPLY_ERROR) return {};
  const std::string_view text = text_of(reply);
  return std::string{text.substr(0, text.find(", with args"))};  // They may be a password or a payload.
}

std::string_view value_of(const redisReply& reply, std::string_view name) {
  for (std::size_t at = 0; at + 1 < reply.elements; at += 2)
    if (text_of(*reply.element[at]) == name) return text_of(*reply.element[at + 1]);
  return {};
}

Connection::Connection(const Settings& settings, const Host& host)
    : connect_timeout_(settings.connect_timeout),
      socket_(settings, host.text()),
      reader_(hiredis().redisReaderCreate(), hiredis().redisReaderFree) {
  require_memory(reader_ != nullptr);
  // redis-cli reads redis://WORD@HOST as a password. It may also be a user who needs none.
  if (!settings.user.empty() && settings.password.empty() && error_of(*call({"AUTH", settings.user})).empty()) return;
  if (!settings.user.empty())
    call_or_throw({"AUTH", settings.user, settings.password});
  else if (!settings.password.empty())
    call_or_throw({"AUTH", settings.password});
}

Reply Connection::call(const Command& command) {
  queue_command(command);
  do {
    flush_and_wait(connect_deadline_.left());
    if (Reply reply = next_reply()) return reply;
  } while (!connect_deadline_.has_expired());
  throw TransportError("no answer to " + std::string{command.front()} + " within " + format_duration(connect_timeout_));
}

void Connection::call_or_throw(const Command& command) {
  if (const std::string error = error_of(*call(command)); !error.empty()) throw TransportError(error);
}

void Connection::queue_command(const Command& command) {
  std::vector<const char*> words(command.size());
  std::vector<std::size_t> sizes(command.size());
  for (std::size_t at = 0; at < command.size(); ++at) {
    words[at] = command[at].data();
    sizes[at] = command[at].size();
  }
  char* bytes = nullptr;
  const auto size =
      hiredis().redisFormatCommandArgv(&bytes, static_cast<int>(words.size()), words.data(), sizes.data());
  const std::unique_ptr<char, void (*)(char*)> owner{bytes, hiredis().redisFreeCommand};
  require_memory(size > 0);
  socket_.output().append(bytes, static_cast<std::size_t>(size));
}

void Connection::flush_and_wait(Duration wait) {
  try {
    pollfd wanted = socket_.write();
    ::poll(&wanted, 1, ceil_milliseconds(wait));
  } catch (const TransportError& error) {
    write_failure_ = error.what();  // Redis often says why before it hangs up, and that can still be read.
  }
}

Reply Connection::next_reply() {
  void* reply = nullptr;
  for (;;) {
    if (hiredis().redisReaderGetReply(reader_.get(), &reply) != REDIS_OK || bytes_without_reply_ > kMaxReplyBytes)
      throw TransportError("the answer is not in Redis's protocol; check the port, and whether it needs rediss:");
    if (reply != nullptr) break;
    const std::string_view bytes = socket_.read();
    if (bytes.empty() && !write_failure_.empty()) throw ConnectionLost(write_failure_);
    if (bytes.empty()) return {nullptr, hiredis().freeReplyObject};
    bytes_without_reply_ += bytes.size();
    require_memory(hiredis().redisReaderFeed(reader_.get(), bytes.data(), bytes.size()) == REDIS_OK);
  }
  bytes_without_reply_ = 0;
  return {static_cast<redisReply*>(reply), hiredis().freeReplyObject};
}

}  // namespace waybill::brokers::redis
