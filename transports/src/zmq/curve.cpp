#include "zmq/curve.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <sstream>

#include "core/internal/text_file.hpp"
#include "waybill/error.hpp"
#include "waybill/transports/curve_keys.hpp"

namespace waybill::transports {
namespace {

constexpr std::size_t kKeyLength = 40;
constexpr std::size_t kKeyBytes = 32;

bool is_key(const std::string& text) {
  std::array<std::uint8_t, kKeyBytes> bytes{};
  return text.size() == kKeyLength && zmq_z85_decode(bytes.data(), text.c_str()) != nullptr;
}

/// The lines of a file without comments and blanks at either end.
std::vector<std::string> read_lines(const std::filesystem::path& file) {
  std::istringstream in(read_text_file(file.string(), "key file"));
  std::vector<std::string> lines;
  for (std::string line; std::getline(in, line);) {
    const std::size_t first = line.find_first_not_of(" \t\r");
    if (first == std::string::npos || line[first] == '#') continue;
    lines.push_back(line.substr(first, line.find_last_not_of(" \t\r") - first + 1));
  }
  return lines;
}

bool is_loopback(std::string_view endpoint) {
  if (!endpoint.starts_with("tcp://")) return true;  // ipc, inproc
  const std::string host(endpoint.substr(6, endpoint.rfind(':') - 6));
  in_addr address{};
  if (::inet_pton(AF_INET, host.c_str(), &address) == 1) return (ntohl(address.s_addr) >> 24U) == 127;
  return host == "[::1]";
}

}  // namespace

std::string read_key(const std::filesystem::path& file, std::string_view which) {
  const std::string name = std::string(which) + " ";
  for (const std::string& line : read_lines(file)) {
    const std::string key = line.starts_with(name) ? line.substr(line.find_last_of(" \t") + 1) : line;
    if (is_key(key)) return key;
  }
  // The line itself stays out of the message: it may be a secret.
  throw ConfigError("'" + file.string() + "' holds no " + name + "key; `waybill keygen` makes one");
}

std::vector<std::string> read_client_keys(const std::filesystem::path& file) {
  std::vector<std::string> keys;
  for (const std::string& line : read_lines(file)) {
    const std::string key = line.starts_with("public ") ? line.substr(line.find_last_of(" \t") + 1) : line;
    if (!is_key(key))
      throw ConfigError("'" + file.string() + "' holds a line that is no public key (40 characters, Z85)");
    keys.push_back(key);
  }
  return keys;
}

void require_safe(const std::string& endpoint, const CurveOptions& options) {
  if (options.is_on() || options.insecure || is_loopback(endpoint)) return;
  throw ConfigError(endpoint +
                    " leads over a network in plain text: give keys (curve_key_file=, made by `waybill "
                    "keygen`), or say insecure=yes");
}

void set_curve_server(zmq::socket_t& socket, const CurveOptions& options) {
  if (!options.clients_file.empty() && !options.is_on())
    throw ConfigError("clients_file= says who may connect, but without curve_key_file= nobody can be told apart");
  if (!options.is_on()) return;
  socket.set(zmq::sockopt::curve_server, true);
  socket.set(zmq::sockopt::curve_secretkey, read_key(options.key_file, "secret"));
  if (!options.clients_file.empty()) socket.set(zmq::sockopt::zap_domain, "waybill");
}

void set_curve_client(zmq::socket_t& socket, const CurveOptions& options) {
  if (options.is_on() != !options.server_key.empty())
    throw ConfigError("curve_key_file= (your own keys) and server_key= (the publisher's public key) go together");
  if (!options.is_on()) return;
  const std::string secret = read_key(options.key_file, "secret");
  std::array<char, kKeyLength + 1> own{};
  zmq_curve_public(own.data(), secret.c_str());
  socket.set(zmq::sockopt::curve_secretkey, secret);
  socket.set(zmq::sockopt::curve_publickey, std::string(own.data()));
  socket.set(zmq::sockopt::curve_serverkey,
             is_key(options.server_key) ? options.server_key : read_key(options.server_key, "public"));
}

}  // namespace waybill::transports

namespace waybill {

CurveKeys make_curve_keys() {
  std::array<char, 41> public_key{};
  std::array<char, 41> secret_key{};
  if (zmq_curve_keypair(public_key.data(), secret_key.data()) != 0)
    throw TransportError("libzmq was built without CURVE: it can't make keys");
  return {public_key.data(), secret_key.data()};
}

}  // namespace waybill
