#include "zmq/zmq_factory.hpp"

#include <array>
#include <sstream>

#include "components.hpp"
#include "waybill/transports/zmq.hpp"
#include "zmq/listener.hpp"
#include "zmq/replay_server.hpp"
#include "zmq/subscriber_url.hpp"

namespace waybill::transports {
namespace {

constexpr OptionSpec kHighWater{
    "hwm", OptionType::integer, "10000",
    "how many messages are queued for one subscriber; further messages to that subscriber are dropped", "1..1000000"};
constexpr OptionSpec kHighWaterBytes{
    "hwm_bytes", OptionType::bytes, "0",
    "the most bytes queued for all subscribers together; 0: an eighth of the memory that the relay may use", "0..2GiB"};
constexpr OptionSpec kKeyFile{"curve_key_file", OptionType::text, "",
                              "file with the secret key from `waybill keygen`; empty: no encryption"};
constexpr OptionSpec kClientsFile{"clients_file", OptionType::text, "",
                                  "file with the public keys of the allowed subscribers, one on each line; empty: "
                                  "anyone who knows the relay's public key"};
constexpr OptionSpec kInsecure{
    "insecure", OptionType::boolean, "no",
    "allow an address other than loopback without curve_key_file, so without encryption; no: such a URL is refused"};
constexpr OptionSpec kSocketMode{"socket_mode", OptionType::text, "",
                                 "permissions of a local socket, such as 0660; empty: as the umask says"};

constexpr std::array<OptionSpec, 8> kPubOptions{{
    kHighWater,
    kHighWaterBytes,
    {"replay", OptionType::text, "",
     "HOST:PORT or /path of a second socket, from which subscribers fetch events that they missed; empty: a free port "
     "of the same host, or PATH.replay; no: none, and missed events are lost"},
    {"heartbeat", OptionType::duration, "1s",
     "the time between heartbeat messages, by which subscribers notice missed events", "10ms..1m"},
    kKeyFile,
    kClientsFile,
    kInsecure,
    kSocketMode,
}};

constexpr std::array<OptionSpec, 9> kAckOptions{{
    {"required", OptionType::text, "", "comma-separated names of the subscribers that must acknowledge each event"},
    {"quorum", OptionType::integer, "0",
     "instead of required=: how many subscribers, of any name, must acknowledge each event", "0..1000"},
    {"resend", OptionType::duration, "5s", "how long to wait for an acknowledgement before the event is sent again",
     "10ms..1h"},
    kHighWater,
    kHighWaterBytes,
    kKeyFile,
    kClientsFile,
    kInsecure,
    kSocketMode,
}};

std::vector<std::string> split(const std::string& text) {
  std::vector<std::string> parts;
  std::istringstream stream(text);
  for (std::string part; std::getline(stream, part, ',');)
    if (!part.empty()) parts.push_back(part);
  return parts;
}

template <typename ListenOptions>
void read_listen_options(const Url& url, const Options& given, const OpenContext& context, ListenOptions& options) {
  options.endpoint = endpoint_of(url);
  options.high_water = static_cast<int>(given.integer("hwm"));
  options.high_water_bytes = static_cast<std::size_t>(given.bytes("hwm_bytes"));
  options.curve_key_file = given.text("curve_key_file");
  options.clients_file = given.text("clients_file");
  options.insecure = given.boolean("insecure");
  options.log = context.log;
  const std::string mode = given.text("socket_mode");
  if (mode.empty()) return;
  if (mode.size() != (mode[0] == '0' ? 4U : 3U) || mode.find_first_not_of("01234567") != std::string::npos)
    throw ConfigError("socket_mode is to be three octal digits, as in 0660 or 666");
  options.socket_mode = static_cast<unsigned>(std::stoul(mode, nullptr, 8));
}

/// Heartbeats announce the address, so subscribers need not know it.
std::string replay_endpoint_for(const std::string& endpoint, const std::string& option) {
  if (option == "no") return {};
  if (!option.empty()) return replay_endpoint(option);
  return endpoint.starts_with("ipc://") ? endpoint + ".replay" : endpoint.substr(0, endpoint.rfind(':')) + ":0";
}

/// For a trial: the transport listens where nobody else can reach it.
void withhold_endpoint(ZmqListenOptions& options, const WouldListen& would_listen) {
  would_listen(tried_endpoint(options.endpoint, options));
  options.endpoint = "inproc://trial";
  options.log = [log = options.log](LogLevel level, std::string_view line) {
    if (log && level != LogLevel::info) log(level, line);
  };
}

/// For a trial: a replay would note in the store that a new epoch has begun.
void withhold_replay(ZmqPubOptions& options, const WouldListen& would_listen) {
  if (options.replay.empty()) return;
  would_listen(tried_endpoint(options.replay, options));
  require_replayable(options);
  options.replay.clear();
}

TransportRegistry::Entry pub_entry(const char* usage, const WouldListen& trial) {
  return {[trial](const Url& url, const OpenContext& context) {
            const Options given(url, kPubOptions);
            ZmqPubOptions options;
            read_listen_options(url, given, context, options);
            options.replay = replay_endpoint_for(options.endpoint, given.text("replay"));
            options.heartbeat = given.duration("heartbeat");
            options.routes = context.routes;
            options.open_store = context.open_store;
            if (trial) withhold_replay(options, trial);
            if (trial) withhold_endpoint(options, trial);
            return make_zmq_pub_transport(std::move(options));
          },
          usage, "ZeroMQ fan-out to subscribers, which fetch missed events from the store", kPubOptions};
}

TransportRegistry::Entry ack_entry(const char* usage, const WouldListen& trial) {
  return {[trial](const Url& url, const OpenContext& context) {
            const Options given(url, kAckOptions);
            ZmqAckOptions options;
            read_listen_options(url, given, context, options);
            options.required = split(given.text("required"));
            options.quorum = static_cast<std::size_t>(given.integer("quorum"));
            options.resend = given.duration("resend");
            if (trial) withhold_endpoint(options, trial);
            return make_zmq_ack_transport(std::move(options));
          },
          usage, "ZeroMQ to named subscribers, which acknowledge each event", kAckOptions};
}

}  // namespace

void register_zmq(TransportRegistry& registry, const WouldListen& trial) {
  registry.add("zmq+ack", ack_entry("zmq+ack://HOST:PORT?OPTIONS", trial));
  registry.add("zmq+ack+ipc", ack_entry("zmq+ack+ipc:///PATH?OPTIONS", trial));
  registry.add("zmq+pub", pub_entry("zmq+pub://HOST:PORT?OPTIONS", trial));
  registry.add("zmq+pub+ipc", pub_entry("zmq+pub+ipc:///PATH?OPTIONS", trial));
}

extern "C" void waybill_component_zmq(Components& components) { components.register_zmq = register_zmq; }

}  // namespace waybill::transports
