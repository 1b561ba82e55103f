#include "zmq/subscriber_url.hpp"

#include <array>

#include "waybill/error.hpp"
#include "waybill/options.hpp"
#include "waybill/transports/subscriber.hpp"

namespace waybill::transports {
namespace {

constexpr std::array<OptionSpec, 5> kOptions{{
    {"hwm", OptionType::integer, "10000", "zmq+pub: messages waiting here while the program is busy", "1..1000000"},
    {"curve_key_file", OptionType::text, "", "own secret key (waybill keygen); empty: plain text"},
    {"server_key", OptionType::text, "", "the publisher's public key, or a file that holds it"},
    {"insecure", OptionType::boolean, "no", "allow unencrypted connections over a network"},
    {"replay", OptionType::text, "", "zmq+pub: HOST:PORT or /path of the replay socket; empty: as the publisher says"},
}};

std::string tcp_host(const Url& url) {
  // ZeroMQ binds to addresses and interfaces, not to names.
  if (url.host == "localhost") return "127.0.0.1";
  return url.host.find(':') != std::string::npos ? "[" + url.host + "]" : url.host;
}

}  // namespace

std::string endpoint_of(const Url& url) {
  if (url.scheme.ends_with("+ipc")) {
    if (!url.host.empty() || !url.path.starts_with("/"))
      throw ConfigError(url.scheme + " takes an absolute path, as in " + url.scheme + ":///run/waybill/events");
    return "ipc://" + url.path;
  }
  if (!url.port || !url.path.empty() || !url.user.empty())
    throw ConfigError(url.scheme + " takes an address and a port, as in " + url.scheme + "://127.0.0.1:5556; got '" +
                      redacted_with_unknown(url, {}) + "'");
  return "tcp://" + tcp_host(url) + ":" + std::to_string(*url.port);
}

std::string replay_endpoint(const std::string& text) {
  if (text.empty()) return {};
  const bool is_path = text.front() == '/';
  return endpoint_of(Url::parse((is_path ? "replay+ipc://" : "replay://") + text));
}

SubscriberUrl parse_subscriber_url(std::string_view text) {
  const Url url = Url::parse(text);
  const bool acknowledges = url.scheme == "zmq+ack" || url.scheme == "zmq+ack+ipc";
  if (!acknowledges && url.scheme != "zmq+pub" && url.scheme != "zmq+pub+ipc")
    throw ConfigError("'" + redacted_with_unknown(url, {}) +
                      "' can't be subscribed to; write zmq+pub://HOST:PORT, zmq+pub+ipc:///path, "
                      "zmq+ack://HOST:PORT or zmq+ack+ipc:///path");
  const Options options(url, kOptions);
  SubscriberUrl parsed;
  parsed.acknowledges = acknowledges;
  parsed.endpoint = endpoint_of(url);
  if (parsed.endpoint.starts_with("tcp://")) parsed.host = tcp_host(url);
  parsed.high_water = static_cast<int>(options.integer("hwm"));
  parsed.curve = {options.text("curve_key_file"), {}, options.text("server_key"), options.boolean("insecure")};
  require_safe(parsed.endpoint, parsed.curve);
  parsed.replay = replay_endpoint(options.text("replay"));
  if (!parsed.replay.empty()) require_safe(parsed.replay, parsed.curve);
  return parsed;
}

}  // namespace waybill::transports

namespace waybill {

std::span<const OptionSpec> subscriber_url_options() { return transports::kOptions; }

}  // namespace waybill
