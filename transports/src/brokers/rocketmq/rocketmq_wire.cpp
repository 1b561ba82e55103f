// Encodes and decodes the frames, routes and messages of RocketMQ's remoting protocol. It does no I/O.
//
// Numbers are big-endian. A frame has these parts:
// - the length of the rest, in 4 bytes;
// - the header's format, JSON or binary, in 1 byte, and its length in 3;
// - the header, with the operation or response code, the request's id, flags, a remark and named fields;
// - the body, which is JSON for a route, and a sequence of stored messages for a pull.

#include "brokers/rocketmq/rocketmq_wire.hpp"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <zlib.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "waybill/binary_body.hpp"

namespace waybill::brokers::rocketmq {
namespace {

constexpr std::uint8_t kJsonHeader = 0, kBinaryHeader = 1;
constexpr std::uint8_t kLanguageCpp = 1;
constexpr std::uint16_t kClientVersionCode = 401;
constexpr std::uint32_t kFlagIsResponse = 1;
constexpr std::uint32_t kFlagCompressedBody = 1, kFlagProducerHostIpv6 = 1U << 4U, kFlagBrokerHostIpv6 = 1U << 5U;
constexpr std::uint32_t kMagic = 0xDAA320A7, kMagicOfLongTopic = 0xDAA320AB;
constexpr char kPropertyNameTerminator = '\1', kPropertyValueTerminator = '\2';
constexpr std::size_t kMaxPropertiesBytes = 32767;
constexpr std::size_t kMaxQueuesPerTopic = 65536;

[[noreturn]] void throw_malformed() { throw TransportError("the answer is not RocketMQ's remoting protocol"); }

std::string_view consume_bytes(std::string_view& bytes, std::size_t size) {
  if (size > bytes.size()) throw_malformed();
  const std::string_view front = bytes.substr(0, size);
  bytes.remove_prefix(size);
  return front;
}

template <class Number>
Number consume_big_endian(std::string_view& bytes) {
  std::uint64_t number = 0;
  for (const char byte : consume_bytes(bytes, sizeof(Number))) number = number << 8U | static_cast<unsigned char>(byte);
  return static_cast<Number>(number);
}

template <class Size>
std::string_view consume_length_prefixed(std::string_view& bytes) {
  return consume_bytes(bytes, consume_big_endian<Size>(bytes));
}

template <class Number>
void put_big_endian(std::size_t number, std::string& out) {
  for (std::size_t byte = sizeof(Number); byte-- > 0;) out += static_cast<char>(number >> (8 * byte));
}

template <class Size>
void put_length_prefixed(std::string_view text, std::string& out) {
  put_big_endian<Size>(text.size(), out);
  out += text;
}

std::uint32_t integer_of_json(const nlohmann::json& number) {
  if (!number.is_number_integer()) throw_malformed();
  return number.get<std::uint32_t>();
}

/// read_json_header() and read_binary_header() return the header's flags.
std::uint32_t read_json_header(std::string_view text, Response& response) try {
  const auto header = nlohmann::json::parse(text);
  response.id = integer_of_json(header.at("opaque"));
  response.code = static_cast<ResponseCode>(integer_of_json(header.at("code")));
  response.remark = header.value("remark", "");
  response.fields = header.value("extFields", Fields{});
  return integer_of_json(header.at("flag"));
} catch (const nlohmann::json::exception&) {
  throw_malformed();
}

std::uint32_t read_binary_header(std::string_view header, Response& response) {
  response.code = static_cast<ResponseCode>(consume_big_endian<std::uint16_t>(header));
  consume_bytes(header, 1 + 2);  // language, version
  response.id = consume_big_endian<std::uint32_t>(header);
  const auto flags = consume_big_endian<std::uint32_t>(header);
  response.remark = consume_length_prefixed<std::uint32_t>(header);
  for (std::string_view fields = consume_length_prefixed<std::uint32_t>(header); !fields.empty();) {
    const std::string_view name = consume_length_prefixed<std::uint16_t>(fields);
    response.fields.emplace(name, consume_length_prefixed<std::uint32_t>(fields));
  }
  return flags;
}

/// Puts quotes around numeric keys, because older name servers write {0:"host:port"}, which is not JSON.
std::string with_quoted_keys(std::string_view text) {
  std::string json;
  while (!text.empty()) {
    json += consume_bytes(text, 1);
    if (json.back() != '{' && json.back() != ',') continue;
    const std::size_t digits = text.find_first_not_of("0123456789");
    if (digits > 0 && digits < text.size() && text[digits] == ':')
      json.append("\"").append(consume_bytes(text, digits)) += '"';
  }
  return json;
}

/// Recognizes the properties that RocketMQ's clients and brokers add to the messages that a consumer gets. One that is
/// missing here only becomes a needless header, whereas a broader rule would drop a sender's own.
bool is_added_by_rocketmq(std::string_view name) {
  constexpr std::array<std::string_view, 15> kNames{
      "KEYS",       "TAGS",     "WAIT",     "UNIQ_KEY", "CLUSTER",     "MSG_REGION", "TRACE_ON",  "DELAY",
      "REAL_TOPIC", "REAL_QID", "TRAN_MSG", "PGROUP",   "RETRY_TOPIC", "MIN_OFFSET", "MAX_OFFSET"};
  return name.starts_with("__") || name.starts_with("TIMER_") || std::ranges::find(kNames, name) != kNames.end();
}

std::string inflated_or_unchanged(std::string_view packed) {
  for (std::size_t room = kMaxRemotingFrameBytes >> 10U; room <= kMaxRemotingFrameBytes; room *= 4) {
    std::string plain(room, '\0');
    uLongf size = room;
    const int result = ::uncompress(reinterpret_cast<Bytef*>(plain.data()), &size,
                                    reinterpret_cast<const Bytef*>(packed.data()), packed.size());
    if (result == Z_OK) return plain.substr(0, size);
    if (result != Z_BUF_ERROR) break;
  }
  return std::string{packed};
}

std::string name_of(ResponseCode code) {
  switch (code) {
    case ResponseCode::flush_disk_timeout:
      return "not flushed to disk in time";
    case ResponseCode::slave_not_available:
      return "no replica is available";
    case ResponseCode::flush_slave_timeout:
      return "not replicated in time";
    case ResponseCode::message_illegal:
      return "too large or illegal";
    case ResponseCode::no_permission:
      return "wrong login or no permission";
    case ResponseCode::topic_not_exist:
      return "no such topic";
    default:
      return "response code " + std::to_string(static_cast<int>(code));
  }
}

}  // namespace

std::uint64_t Response::numeric_field(const std::string& name) const {
  const auto found = fields.find(name);
  if (found == fields.end()) throw_malformed();
  const std::string& text = found->second;
  std::uint64_t value = 0;
  if (std::from_chars(text.data(), text.data() + text.size(), value).ec != std::errc{}) throw_malformed();
  return value;
}

std::string Response::reason() const {
  const std::string_view line = std::string_view{remark}.substr(0, std::min<std::size_t>(remark.find('\n'), 300));
  return name_of(code).append(remark.empty() ? "" : ": ").append(whole_characters(line));
}

void sign(Request& request, const std::string& access_key, std::string_view secret_key) {
  request.fields["AccessKey"] = access_key;
  std::string content;
  for (const auto& [name, value] : request.fields) content += value;
  content += request.body;
  std::array<unsigned char, 20> digest{};
  if (::HMAC(::EVP_sha1(), secret_key.data(), static_cast<int>(secret_key.size()),
             reinterpret_cast<const unsigned char*>(content.data()), content.size(), digest.data(), nullptr) == nullptr)
    throw TransportError("OpenSSL offers no HMAC-SHA1 to log in with");
  request.fields["Signature"] = base64_encode({reinterpret_cast<const char*>(digest.data()), digest.size()});
}

void append_frame(const Request& request, std::uint32_t id, std::string& out) {
  std::string fields;
  for (const auto& [name, value] : request.fields) {
    put_length_prefixed<std::uint16_t>(name, fields);
    put_length_prefixed<std::uint32_t>(value, fields);
  }
  std::string header;
  put_big_endian<std::uint16_t>(static_cast<std::size_t>(request.operation), header);
  put_big_endian<std::uint8_t>(kLanguageCpp, header);
  put_big_endian<std::uint16_t>(kClientVersionCode, header);
  put_big_endian<std::uint32_t>(id, header);
  put_big_endian<std::uint32_t>(0, header);        // flags
  put_length_prefixed<std::uint32_t>("", header);  // remark
  put_length_prefixed<std::uint32_t>(fields, header);
  put_big_endian<std::uint32_t>(4 + header.size() + request.body.size(), out);
  put_big_endian<std::uint32_t>(std::size_t{kBinaryHeader} << 24U | header.size(), out);
  out.append(header).append(request.body);
}

std::optional<Response> consume_response(std::string_view& bytes) {
  while (bytes.size() >= 4) {
    std::string_view rest = bytes;
    const auto size = consume_big_endian<std::uint32_t>(rest);
    if (size > kMaxRemotingFrameBytes) throw_malformed();
    if (size > rest.size()) break;
    std::string_view frame = consume_length_prefixed<std::uint32_t>(bytes);
    const auto form_and_size = consume_big_endian<std::uint32_t>(frame);
    const std::string_view header = consume_bytes(frame, form_and_size & 0xFFFFFFU);
    const auto read_header = form_and_size >> 24U == kJsonHeader ? read_json_header : read_binary_header;
    Response response{.body = std::string{frame}};
    if ((read_header(header, response) & kFlagIsResponse) != 0) return response;
  }
  return std::nullopt;
}

std::vector<Queue> queues_of(std::string_view route, Access access) try {
  const auto json = nlohmann::json::parse(with_quoted_keys(route));
  // Among the addresses of a broker, the id 0 is its master. `perm` is a bit mask of the values of Access.
  Fields masters;
  for (const auto& broker : json.at("brokerDatas"))
    masters[broker.at("brokerName").get<std::string>()] = broker.at("brokerAddrs").value("0", "");
  std::map<std::string, std::uint32_t> counts;
  for (const auto& part : json.at("queueDatas"))
    if ((integer_of_json(part.at("perm")) & static_cast<unsigned>(access)) != 0)
      counts[part.at("brokerName").get<std::string>()] =
          integer_of_json(part.at(access == Access::write ? "writeQueueNums" : "readQueueNums"));
  std::vector<Queue> queues;
  for (const auto& [broker, count] : counts) {
    if (count > kMaxQueuesPerTopic - queues.size() || broker.size() + masters[broker].size() > 512) throw_malformed();
    for (std::uint32_t number = 0; number < count; ++number) queues.push_back({broker, masters[broker], number});
  }
  return queues;
} catch (const nlohmann::json::exception&) {
  throw_malformed();
}

/// Chooses the queue as Java's SelectMessageQueueByHash does. The key is decoded from UTF-8, and a code point above
/// U+FFFF is hashed as a surrogate pair.
std::size_t queue_of_key(std::string_view key, std::size_t count) {
  std::uint32_t hash = 0;  // String.hashCode(), which is over UTF-16
  while (!key.empty()) {
    const auto first = consume_big_endian<std::uint8_t>(key);
    const int length = std::countl_one(first);
    std::uint32_t point = first & (0x7FU >> length);
    for (int at = 1; at < length && !key.empty(); ++at)
      point = point << 6U | (consume_big_endian<std::uint8_t>(key) & 0x3FU);
    if (point > 0xFFFF) {
      hash = 31 * hash + 0xD800 + ((point - 0x10000) >> 10U);
      point = 0xDC00 + (point & 0x3FFU);
    }
    hash = 31 * hash + point;
  }
  return static_cast<std::size_t>(std::abs(static_cast<std::int32_t>(hash) % static_cast<std::int32_t>(count)));
}

// The properties that steer the broker (DELAY, TRAN_MSG, __SHARDINGKEY) begin with `__`, or have only capitals, digits
// and `_`. Each version adds some, so no such name is sent.
bool cannot_be_property(std::string_view name, std::string_view value) {
  return value.empty() || name.starts_with("__") ||
         name.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == std::string_view::npos;
}

std::optional<std::string> properties_of(const Message& message) {
  std::string text;
  bool plain = true;
  const auto put = [&](std::string_view name, std::string_view value) {
    plain = plain && value.find(kPropertyNameTerminator) == std::string_view::npos &&
            value.find(kPropertyValueTerminator) == std::string_view::npos;
    if (!value.empty())
      text.append(name).append(1, kPropertyNameTerminator).append(value).append(1, kPropertyValueTerminator);
  };
  put("KEYS", message.id);
  put("TAGS", message.routing_key);
  put("WAIT", "true");  // for the disk and the replicas, where the broker is set up so
  for (const auto& [name, value] : message.headers) put(name, value);
  if (!plain || text.size() > kMaxPropertiesBytes) return std::nullopt;
  return text;
}

PulledMessage consume_pulled_message(std::string_view& bytes) {
  std::string_view record =
      consume_bytes(bytes, consume_big_endian<std::uint32_t>(bytes) - 4U);  // the size counts itself
  const auto magic = consume_big_endian<std::uint32_t>(record);
  if (magic != kMagic && magic != kMagicOfLongTopic) throw_malformed();
  consume_bytes(record, 4 + 4 + 4);  // checksum, queue, the producer's flag
  PulledMessage pulled{.offset = consume_big_endian<std::uint64_t>(record)};
  const auto place_in_log = consume_big_endian<std::uint64_t>(record);
  const auto flags = consume_big_endian<std::uint32_t>(record);
  const auto host_size = [&](std::uint32_t ipv6) { return (flags & ipv6) != 0 ? 20U : 8U; };
  consume_bytes(record, 8 + host_size(kFlagProducerHostIpv6));  // when and where it was made
  Message& message = pulled.message;
  message.id =
      std::to_string(place_in_log) + '-' + std::to_string(consume_big_endian<std::uint64_t>(record));  // time stored
  consume_bytes(record, host_size(kFlagBrokerHostIpv6) + 4 + 8);  // the broker, redeliveries, transaction
  const std::string_view body = consume_length_prefixed<std::uint32_t>(record);
  message.body = (flags & kFlagCompressedBody) != 0 ? inflated_or_unchanged(body) : std::string{body};
  message.topic =
      magic == kMagic ? consume_length_prefixed<std::uint8_t>(record) : consume_length_prefixed<std::uint16_t>(record);
  for (std::string_view properties = consume_length_prefixed<std::uint16_t>(record); !properties.empty();) {
    std::string_view value = detail::cut_word(properties, kPropertyValueTerminator);
    const std::string_view name = detail::cut_word(value, kPropertyNameTerminator);
    if (name == "TAGS") message.routing_key = value;
    // The key is the one that chose the queue if the producer tells it, and otherwise the message's look-up key.
    if (name == "__SHARDINGKEY" || (name == "KEYS" && message.key.empty())) message.key = value;
    if (!is_added_by_rocketmq(name)) message.headers.emplace_back(name, value);
  }
  return pulled;
}

}  // namespace waybill::brokers::rocketmq
