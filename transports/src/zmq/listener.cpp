#include "zmq/listener.hpp"

#include <fcntl.h>
#include <ifaddrs.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr std::string_view kIpc = "ipc://";

[[noreturn]] void refuse_second(const std::string& endpoint) {
  throw ConfigError(endpoint +
                    " is bound already: a ZeroMQ route has one relay with one worker; stop the other one, or "
                    "choose another endpoint");
}

/// libzmq looks for an interface of the host's name first, and aborts when it may not ask the kernel for them.
void require_interfaces(const std::string& endpoint) {
  if (!endpoint.starts_with("tcp://") || endpoint.starts_with("tcp://*:")) return;
  ifaddrs* interfaces = nullptr;
  if (::getifaddrs(&interfaces) == 0)
    ::freeifaddrs(interfaces);
  else if (errno == EAFNOSUPPORT || errno == EPERM || errno == EACCES)
    throw ConfigError(
        "can't bind " + endpoint +
        ": ZeroMQ may not list the network interfaces; a systemd unit needs AF_NETLINK in RestrictAddressFamilies=");
}

CurveOptions curve_of(const ZmqListenOptions& options) {
  return {options.curve_key_file, options.clients_file, {}, options.insecure};
}

void bind(zmq::socket_t& socket, const std::string& endpoint) {
  const bool is_path = endpoint.starts_with(kIpc);
  require_interfaces(endpoint);
  try {
    // Only then: an IPv4 address would come back in IPv6's form.
    socket.set(zmq::sockopt::ipv6, endpoint.find('[') != std::string::npos);
    socket.bind(endpoint);
  } catch (const zmq::error_t& error) {
    if (error.num() == EADDRINUSE) refuse_second(endpoint);
    throw ConfigError("can't bind " + endpoint + ": " + error.what() +
                      (is_path ? "; the path of a socket has at most 107 bytes"
                               : "; it must be an address of this machine, such as 127.0.0.1 or 0.0.0.0"));
  }
}

}  // namespace

PathLocks::~PathLocks() {
  for (const int file : files_) ::close(file);
}

void PathLocks::take(const std::string& path) {
  const std::string name = path + ".lock";
  const int file = ::open(name.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0)
    throw ConfigError("can't make '" + name + "': " + std::generic_category().message(errno) +
                      "; the folder of an ipc path must be there and writable");
  files_.push_back(file);
  if (::flock(file, LOCK_EX | LOCK_NB) != 0) refuse_second("ipc://" + path);
}

Premises::Premises(const std::string& scheme, const ZmqListenOptions& options)
    : curve(curve_of(options)),
      socket_mode(options.socket_mode),
      refusals(scheme + " " + options.endpoint, options.log) {
  if (options.clients_file.empty()) return;
  doorkeeper.emplace(context, options.clients_file, refusals);
  try {
    (void)read_client_keys(options.clients_file);
  } catch (const ConfigError& error) {  // it is read again for each client, so it may come later
    if (options.log) options.log(LogLevel::warning, std::string{error.what()} + "; nobody is let in meanwhile");
  }
}

Listener::Listener(Premises& premises, zmq::socket_type type, const std::string& endpoint, const SocketLimits& limits)
    : socket_(premises.context, type) {
  require_safe(endpoint, premises.curve);
  set_common_options(socket_, limits);
  socket_.set(zmq::sockopt::backlog, 4096);  // who finds the queue full tries again only after a second
  if (type == zmq::socket_type::xpub)
    socket_.set(zmq::sockopt::xpub_verbose, true);
  else
    socket_.set(zmq::sockopt::router_mandatory, true);
  set_curve_server(socket_, premises.curve);
  connections_.emplace(premises.context, socket_, premises.refusals);
  if (endpoint.starts_with(kIpc)) premises.locks.take(endpoint.substr(kIpc.size()));
  bind(socket_, endpoint);
  if (endpoint.starts_with(kIpc) && premises.socket_mode &&
      ::chmod(endpoint.c_str() + kIpc.size(), *premises.socket_mode) != 0)
    throw ConfigError("can't set the mode of " + endpoint + ": " + std::generic_category().message(errno));
  endpoint_ = last_endpoint(socket_);
}

std::string tried_endpoint(const std::string& endpoint, const ZmqListenOptions& options) {
  require_safe(endpoint, curve_of(options));
  if (endpoint.starts_with(kIpc)) return endpoint;
  // Only ZeroMQ knows what it takes for a host: an address, an interface, a star.
  zmq::context_t context;
  zmq::socket_t socket{context, zmq::socket_type::pub};
  const std::size_t colon = endpoint.rfind(':');
  const std::string any_port = endpoint.substr(0, colon) + ":*";
  bind(socket, any_port);
  const std::string bound = last_endpoint(socket);
  return bound.substr(0, bound.rfind(':')) + endpoint.substr(colon);
}

}  // namespace waybill::transports
