#include "zmq/listener.hpp"

#include <fcntl.h>
#include <ifaddrs.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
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

[[noreturn]] void refuse_endpoint(const std::string& endpoint, int error, const std::string& why) {
  if (error == EADDRINUSE) refuse_second(endpoint);
  throw ConfigError("can't bind " + endpoint + ": " + why +
                    (endpoint.starts_with(kIpc)
                         ? "; the path of a socket has at most 107 bytes"
                         : "; it must be an address of this machine, such as 127.0.0.1 or 0.0.0.0"));
}

void bind_endpoint(zmq::socket_t& socket, const std::string& endpoint) {
  require_interfaces(endpoint);
  try {
    // Only then: an IPv4 address would come back in IPv6's form.
    socket.set(zmq::sockopt::ipv6, endpoint.find('[') != std::string::npos);
    socket.bind(endpoint);
  } catch (const zmq::error_t& error) {
    refuse_endpoint(endpoint, error.num(), error.what());
  }
}

/// Only ZeroMQ knows what it takes for a host: an address, an interface, a star.
std::string with_numeric_host(const std::string& endpoint) {
  if (endpoint.starts_with(kIpc)) return endpoint;
  zmq::context_t context;
  zmq::socket_t socket{context, zmq::socket_type::pub};
  const std::size_t colon = endpoint.rfind(':');
  bind_endpoint(socket, endpoint.substr(0, colon) + ":*");
  const std::string bound = last_endpoint(socket);
  return endpoint.find('%') != std::string::npos ? endpoint  // ZeroMQ would leave out the zone of an IPv6 address.
                                                 : bound.substr(0, bound.rfind(':')) + endpoint.substr(colon);
}

OwnedDescriptor listen_if_removed(Premises& premises, const std::string& endpoint) try {
  if (std::filesystem::exists(endpoint.substr(kIpc.size()))) return OwnedDescriptor{};
  OwnedDescriptor listening = listen_at(endpoint, premises.socket_mode);
  premises.refusals.count("a socket's file was removed, and is made again");
  return listening;
} catch (const std::system_error&) {
  premises.refusals.count("a socket's file was removed and can't be made again, so no subscriber can connect");
  return OwnedDescriptor{};
}

}  // namespace

PathLocks::~PathLocks() {
  for (const int file : files_) ::close(file);
}

void PathLocks::take(const std::string& path) {
  struct stat there {};
  if (::stat(path.c_str(), &there) == 0 && !S_ISSOCK(there.st_mode))
    throw ConfigError("can't bind ipc://" + path +
                      ": that would replace a file which is no socket; choose another path");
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
  // Otherwise a frame of 40 bytes can hold on to a buffer of 18 KiB. The option has a name only in libzmq's drafts.
  constexpr int kZeroCopyReceive = 10;
  zmq_ctx_set(context.handle(), kZeroCopyReceive, 0);
  if (options.clients_file.empty()) return;
  doorkeeper.emplace(context, options.clients_file, refusals);
  try {
    (void)read_client_keys(options.clients_file);
  } catch (const ConfigError& error) {  // it is read again for each client, so it may come later
    if (options.log) options.log(LogLevel::warning, std::string{error.what()} + "; nobody is let in meanwhile");
  }
}

Listener::Listener(Premises& premises, zmq::socket_type type, const std::string& endpoint, const SocketLimits& limits,
                   std::size_t most_waiting_bytes)
    : socket_(premises.context, type) {
  require_safe(endpoint, premises.curve);
  set_common_options(socket_, limits);
  if (type == zmq::socket_type::xpub)
    socket_.set(zmq::sockopt::xpub_verbose, true);
  else
    socket_.set(zmq::sockopt::router_mandatory, true);
  set_curve_server(socket_, premises.curve);
  connections_.emplace(premises.context, socket_, premises.refusals);
  if (!endpoint.starts_with(kIpc) && !endpoint.starts_with("tcp://")) {
    bind_endpoint(socket_, endpoint);
    endpoint_ = last_endpoint(socket_);
    return;
  }
  if (endpoint.starts_with(kIpc)) premises.locks.take(endpoint.substr(kIpc.size()));
  const std::string numeric = with_numeric_host(endpoint);
  try {
    Entrance entrance{listen_at(numeric, premises.socket_mode), most_waiting_bytes, premises.curve.is_on(),
                      [&refusals = premises.refusals](const char* what) { refusals.count(what); }};
    if (endpoint.starts_with(kIpc))
      entrance.listen_again = [&premises, endpoint] { return listen_if_removed(premises, endpoint); };
    endpoint_ = with_bound_port(numeric, entrance.listening.get());
    gate_ = &premises.gates.emplace_back(socket_, std::move(entrance));
  } catch (const std::system_error& error) {
    refuse_endpoint(endpoint, error.code().value(), error.what());
  }
}

bool Listener::receive(Frames& frames) {
  return gate_ != nullptr ? gate_->receive(socket_, frames) : transports::receive(socket_, frames);
}

void Listener::add_items(std::vector<zmq::pollitem_t>& items) {
  items.push_back({connections_->socket().handle(), 0, ZMQ_POLLIN, 0});
  if (gate_ != nullptr) items.push_back(gate_->item());
}

std::string tried_endpoint(const std::string& endpoint, const ZmqListenOptions& options) {
  require_safe(endpoint, curve_of(options));
  return with_numeric_host(endpoint);
}

}  // namespace waybill::transports
