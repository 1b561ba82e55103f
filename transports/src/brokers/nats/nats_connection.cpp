// Opens a libnats connection, with TLS and login, and has small helpers for reading its messages and errors.

#include "brokers/nats/nats_connection.hpp"

#include <fcntl.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdlib>

#include "brokers/checkpoint_text.hpp"
#include "brokers/client_support.hpp"
#include "waybill/json.hpp"

namespace waybill::brokers {
namespace {

/// Turns TLS on, with no authority trusted yet. libnats puts the system's authorities into each TLS context, and does
/// not hand the context out. But the OpenSSL behind it reports a new context to whoever has registered for extra data.
void enable_tls_without_system_cas(natsOptions* options) {
  constexpr int kContextClass = 1;  // CRYPTO_EX_INDEX_SSL_CTX
  using OnNewSslContext = void (*)(void*, void*, void*, int, long, void*);
  static thread_local void* newest = nullptr;
  const OnNewSslContext remember = [](void* context, void*, void*, int, long, void*) { newest = context; };
  const detail::SharedLibrary& ssl = libnats().library;
  [[maybe_unused]] static const int registered = ssl.function<int (*)(int, long, void*, OnNewSslContext, void*, void*)>(
      "CRYPTO_get_ex_new_index")(kContextClass, 0, nullptr, remember, nullptr, nullptr);
  newest = nullptr;
  require_nats_ok(libnats().natsOptions_SetSecure(options, true), "tls");
  void* none = newest == nullptr ? nullptr : ssl.function<void* (*)()>("X509_STORE_new")();
  if (none == nullptr) throw TransportError("ca_file: this libnats would trust the system's authorities as well");
  ssl.function<void (*)(void*, void*)>("SSL_CTX_set_cert_store")(newest, none);
}

void configure_nats_tls(natsOptions* options, const Tls& tls, const Host& host) {
  const NatsApi& api = libnats();
  if (tls.ca_file.empty())
    require_nats_ok(api.natsOptions_SetSecure(options, true), "tls");
  else
    enable_tls_without_system_cas(options);
  require_nats_ok(api.natsOptions_SetExpectedHostname(options, host.name.c_str()), "tls");
  require_nats_ok(api.natsOptions_SkipServerVerification(options, !tls.verify), "tls");
  if (!tls.ca_file.empty())
    require_nats_ok(api.natsOptions_LoadCATrustedCertificates(options, tls.ca_file.c_str()), "ca_file");
  if (!tls.cert_file.empty())
    require_nats_ok(api.natsOptions_LoadCertificatesChain(options, tls.cert_file.c_str(), tls.key_file.c_str()),
                    "client_cert_file and client_key_file");
}

/// Returns `ADDRESS:PORT` of one end of a socket, or "". `ask` is getsockname() or getpeername().
std::string address_of_socket(int socket, int (*ask)(int, sockaddr*, socklen_t*)) {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  auto* const any = reinterpret_cast<sockaddr*>(&address);
  std::array<char, NI_MAXHOST> host{};
  std::array<char, NI_MAXSERV> port{};
  if (ask(socket, any, &size) != 0 || (any->sa_family != AF_INET && any->sa_family != AF_INET6) ||
      ::getnameinfo(any, size, host.data(), NI_MAXHOST, port.data(), NI_MAXSERV, NI_NUMERICHOST | NI_NUMERICSERV) != 0)
    return {};
  const std::string name = host.data();
  return name.substr(0, name.find('%')) + ':' + port.data();  // The library leaves the scope out.
}

}  // namespace

const NatsApi& libnats() {
  static const auto& api = *new NatsApi;
  return api;
}

void require_nats_ok(natsStatus status, std::string_view doing) {
  if (status == NATS_OK) return;
  natsStatus last = NATS_OK;
  const char* detail = libnats().nats_GetLastError(&last);
  std::string why = detail != nullptr && last == status ? detail : libnats().natsStatus_GetText(status);
  if (const std::size_t end = why.find("): "); why.starts_with('(') && end != std::string::npos)
    why.erase(0, end + 3);  // the place in its sources
  throw TransportError(std::string{doing} + ": " + why);
}

NatsOwned<natsConnection> connect_nats(const Settings& settings, const Host& host,
                                       std::optional<Duration> write_limit) {
  const NatsApi& api = libnats();
  // The library is opened this late so that its threads inherit the program's blocked signals. 0 turns off spinning for
  // locks.
  [[maybe_unused]] static const natsStatus opened = api.nats_Open(0);
  const auto set = [](natsStatus status) { require_nats_ok(status, "can't connect"); };
  const auto owned = create_nats_object("can't connect", api.natsOptions_Destroy, api.natsOptions_Create);
  natsOptions* options = owned.get();
  set(api.natsOptions_SetURL(options, ("nats://" + host.text()).c_str()));
  set(api.natsOptions_SetName(options, "waybill"));
  set(api.natsOptions_SetAllowReconnect(options, false));
  set(api.natsOptions_SetTimeout(options, ceil_milliseconds(settings.connect_timeout)));
  set(api.natsOptions_SetWriteDeadline(options, ceil_milliseconds(write_limit.value_or(settings.timeout))));
  const natsErrHandler keep_quiet = [](natsConnection*, natsSubscription*, natsStatus, void*) {};
  set(api.natsOptions_SetErrorHandler(options, keep_quiet, nullptr));
  const std::string& credentials = settings.options.text("creds_file");
  if (!credentials.empty()) set(api.natsOptions_SetUserCredentialsFromFiles(options, credentials.c_str(), nullptr));
  if (settings.tls.on) configure_nats_tls(options, settings.tls, host);
  if (!settings.user.empty() && settings.password.empty() && credentials.empty()) {
    // NATS writes a token as nats://TOKEN@HOST. If the server knows no such token, it may be a user without a password.
    set(api.natsOptions_SetToken(options, settings.user.c_str()));
    natsConnection* connection = nullptr;
    const natsStatus status = api.natsConnection_Connect(&connection, options);
    if (status != NATS_CONNECTION_AUTH_FAILED) {
      set(status);
      return {connection, api.natsConnection_Destroy};
    }
    set(api.natsOptions_SetToken(options, nullptr));
  }
  if (!settings.user.empty())
    set(api.natsOptions_SetUserInfo(options, settings.user.c_str(), settings.password.c_str()));
  else if (!settings.password.empty())
    set(api.natsOptions_SetToken(options, settings.password.c_str()));
  return create_nats_object("can't connect", api.natsConnection_Destroy, api.natsConnection_Connect, options);
}

// The library tells only the socket's address, so it is looked for among the descriptors of the process.
NatsSocket::NatsSocket(natsConnection* connection, const Host& host) {
  char* ip = nullptr;
  int port = 0;
  require_nats_ok(libnats().natsConnection_GetLocalIPAndPort(connection, &ip, &port));
  const std::unique_ptr<char, void (*)(void*)> owned{ip, std::free};
  const std::string local = std::string{ip} + ':' + std::to_string(port);
  const long end = std::min(::sysconf(_SC_OPEN_MAX), 1L << 20);
  for (int one = 0; one < end && descriptor_ < 0; ++one)
    if (address_of_socket(one, ::getsockname) == local &&
        address_of_socket(one, ::getpeername).ends_with(':' + std::to_string(host.port)))
      descriptor_ = ::fcntl(one, F_DUPFD_CLOEXEC, 0);
  if (descriptor_ < 0) throw TransportError("the connection is lost, or no file descriptor is left");
}

NatsSocket::~NatsSocket() { ::close(descriptor_); }

std::string nats_last_error(natsConnection* connection) {
  const char* text = nullptr;
  return libnats().natsConnection_GetLastError(connection, &text) == NATS_OK || text == nullptr ? "" : text;
}

std::string_view nats_body(natsMsg* message) {
  return {libnats().natsMsg_GetData(message), static_cast<std::size_t>(libnats().natsMsg_GetDataLength(message))};
}

std::size_t nats_request_number(natsMsg* message) {
  const std::string_view subject = libnats().natsMsg_GetSubject(message);
  return leading_number_or_zero(subject.substr(subject.rfind('.') + 1));
}

std::string_view nats_json_member(std::string_view object, std::string_view key) {
  for (const auto& [name, value] : json_fields(object, 128))
    if (name == key) return value;
  return {};
}

}  // namespace waybill::brokers
