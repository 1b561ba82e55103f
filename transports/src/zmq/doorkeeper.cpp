#include "zmq/doorkeeper.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <sstream>

#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr std::size_t kKeyBytes = 32;
constexpr std::size_t kKeyLength = 40;
constexpr int kMostAtOnce = 1000;  ///< requests answered before others get their turn

/// Places in a ZAP request, behind the frames of the way back.
enum ZapFrame : std::size_t { kVersion = 2, kRequest = 3, kMechanism = 7 };

}  // namespace

Doorkeeper::Doorkeeper(zmq::context_t& context, std::string clients_file, Refusals& refusals)
    : clients_file_(std::move(clients_file)), refusals_(refusals), socket_(context, zmq::socket_type::router) {
  socket_.set(zmq::sockopt::linger, 0);
  socket_.bind("inproc://zeromq.zap.01");
}

bool Doorkeeper::knows(const zmq::message_t& key) const {
  std::array<char, kKeyLength + 1> text{};
  if (key.size() != kKeyBytes) return false;
  zmq_z85_encode(text.data(), static_cast<const std::uint8_t*>(key.data()), key.size());
  try {
    const std::vector<std::string> keys = read_client_keys(clients_file_);
    return std::find(keys.begin(), keys.end(), text.data()) != keys.end();
  } catch (const ConfigError&) {
    refusals_.count("the file of clients' keys can't be read, so nobody is let in");
    return false;
  }
}

void Doorkeeper::answer() {
  Frames frames;  // [peer][][version][request][domain][address][identity][mechanism][key]
  for (int count = 0; count < kMostAtOnce && receive(socket_, frames); ++count) {
    if (frames.size() <= kMechanism) continue;
    const bool welcome =
        text_of(frames[kMechanism]) == "CURVE" && frames.size() > kMechanism + 1 && knows(frames[kMechanism + 1]);
    if (!welcome) refusals_.count("a client was refused: its key is not among those of clients_file");
    Frames answer;
    for (std::size_t at = 0; at <= kRequest; ++at) answer.push_back(std::move(frames[at]));
    for (const char* text : {welcome ? "200" : "400", welcome ? "OK" : "unknown key", "", ""})
      answer.push_back(frame_of(text));
    (void)send(socket_, answer);
  }
}

ConnectionWatch::ConnectionWatch(zmq::context_t& context, zmq::socket_t& watched, Refusals& refusals)
    : watched_(watched), refusals_(refusals), socket_(context, zmq::socket_type::pair) {
  constexpr int kEvents = ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL |
                          ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL;
  std::ostringstream endpoint_text;
  endpoint_text << "inproc://watch-" << watched_.handle();  // a name that no other socket's watch has
  const std::string endpoint = endpoint_text.str();
  if (zmq_socket_monitor(watched_.handle(), endpoint.c_str(), kEvents) != 0) throw zmq::error_t();
  socket_.set(zmq::sockopt::linger, 0);
  socket_.connect(endpoint);
}

ConnectionWatch::~ConnectionWatch() { zmq_socket_monitor(watched_.handle(), nullptr, 0); }

void ConnectionWatch::look(const std::function<void(int)>& ended) {
  Frames frames;
  while (receive(socket_, frames)) {
    std::uint16_t event = 0;
    std::int32_t value = 0;
    std::memcpy(&event, frames.front().data(), sizeof event);
    std::memcpy(&value, static_cast<const char*>(frames.front().data()) + sizeof event, sizeof value);
    if (event == ZMQ_EVENT_ACCEPTED) {
      open_.insert(value);
    } else if (event == ZMQ_EVENT_DISCONNECTED) {
      open_.erase(value);
      ended(value);
    } else {
      refusals_.count("a client was refused: no key, a wrong one, or not ZeroMQ at all");
    }
  }
}

}  // namespace waybill::transports
