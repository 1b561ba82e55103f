#include "server/http_server.hpp"

#include <microhttpd.h>
#include <netdb.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <condition_variable>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <map>
#include <mutex>

#include "server/repeater.hpp"
#include "server/workers.hpp"
#include "waybill/error.hpp"
#include "waybill/url.hpp"

namespace waybill::server {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kMemoryPerConnection = 32 << 10;  // for the request's line and headers
constexpr int kBacklog = 128;
constexpr std::chrono::seconds kLastWords{2};  // for answers to be sent at the end

/// A request that comes in, and then waits for its answer.
struct Incoming {
  HttpRequest request;
  bool too_long{false};
  LateAnswer answer{};  ///< empty until the request is whole
};

/// Counts requests. Thread-safe; whoever was waited for may still be in add() when the waiter ends it all.
class Underway {
 public:
  void add(int by) {
    const std::lock_guard lock{mutex_};
    count_ += by;
    if (count_ == 0) changed_.notify_all();
  }
  void wait_for_none(Duration patience) {
    std::unique_lock lock{mutex_};
    changed_.wait_for(lock, patience, [this] { return count_ == 0; });
  }
  void wait_for_none() {
    std::unique_lock lock{mutex_};
    changed_.wait(lock, [this] { return count_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  int count_{0};
};

/// Connections that are left alone until their answers can be had. Many come at once, when a transaction ends, and each
/// MHD_resume_connection() costs its caller a system call and a lock that the server's thread wants at that moment. So
/// it is done for the first one only; the server's thread, awake now, does the others. Thread-safe.
class Suspended {
 public:
  void add(MHD_Connection* connection) {
    count_.add(1);
    MHD_suspend_connection(connection);
  }
  void resume(MHD_Connection* connection) {
    {
      const std::lock_guard lock{mutex_};
      if (std::exchange(is_waking_, true)) {
        answered_.push_back(connection);
        return;
      }
    }
    MHD_resume_connection(connection);
    count_.add(-1);
  }
  /// On the server's thread, with each connection that was resumed.
  void resume_others() {
    std::vector<MHD_Connection*> others;
    {
      const std::lock_guard lock{mutex_};
      is_waking_ = false;
      others.swap(answered_);
    }
    for (MHD_Connection* connection : others) MHD_resume_connection(connection);
    count_.add(-static_cast<int>(others.size()));
  }
  void wait_for_none() { count_.wait_for_none(); }

 private:
  Underway count_;
  std::mutex mutex_;
  bool is_waking_{false};
  std::vector<MHD_Connection*> answered_;
};

/// Connections from which a request is to come. Thread-safe.
class Awaited {
 public:
  void add(MHD_Connection* connection) {
    const std::lock_guard lock{mutex_};
    since_[socket_of(connection)] = steady_clock::now();
  }
  void remove(MHD_Connection* connection) {
    const std::lock_guard lock{mutex_};
    since_.erase(socket_of(connection));
  }
  /// Ends those that have been waited for so long, however busily they send.
  void cut(Duration limit) {
    const std::lock_guard lock{mutex_};
    for (const auto& [socket, since] : since_)
      if (steady_clock::now() - since > limit) ::shutdown(socket, SHUT_RDWR);
  }

 private:
  static int socket_of(MHD_Connection* connection) {
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
  }

  std::mutex mutex_;
  std::map<int, steady_clock::time_point> since_;
};

MHD_Result add_field(void* fields, MHD_ValueKind, const char* name, const char* value) {
  static_cast<Fields*>(fields)->emplace_back(name, value == nullptr ? "" : value);
  return MHD_YES;
}

using AddressList = std::unique_ptr<addrinfo, void (*)(addrinfo*)>;

AddressList resolve(const ListenAddress& address) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  addrinfo* found = nullptr;
  const std::string port = std::to_string(address.port);
  if (const int code = ::getaddrinfo(address.host.c_str(), port.c_str(), &hints, &found); code != 0)
    throw ConfigError("can't listen on " + address.host + ": " + ::gai_strerror(code));
  return {found, ::freeaddrinfo};
}

int listen_on(const ListenAddress& address) {
  const AddressList list = resolve(address);
  const int fd = ::socket(list->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int yes = 1;
  if (fd >= 0 && ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) == 0 &&
      ::bind(fd, list->ai_addr, list->ai_addrlen) == 0 && ::listen(fd, kBacklog) == 0)
    return fd;
  const std::string why = std::strerror(errno);
  if (fd >= 0) ::close(fd);
  throw ConfigError("can't listen on " + address.host + " port " + std::to_string(address.port) + ": " + why);
}

std::uint16_t port_of(int fd) {
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  std::array<char, 8> port{};
  if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &length) != 0 ||
      ::getnameinfo(reinterpret_cast<sockaddr*>(&address), length, nullptr, 0, port.data(), port.size(),
                    NI_NUMERICSERV) != 0)
    return 0;
  return static_cast<std::uint16_t>(std::strtoul(port.data(), nullptr, 10));
}

}  // namespace

std::string_view HttpRequest::header(std::string_view name) const {
  const auto same = [&](const auto& field) {
    return field.first.size() == name.size() && ::strncasecmp(field.first.data(), name.data(), name.size()) == 0;
  };
  const auto found = std::find_if(headers.begin(), headers.end(), same);
  return found == headers.end() ? std::string_view{} : std::string_view{found->second};
}

ListenAddress ListenAddress::parse(const std::string& text) {
  const bool bare = !text.empty() && text.find_first_not_of("0123456789") == std::string::npos;
  const std::string wrong = "'" + text + "' is no address to listen on, such as 127.0.0.1:9464, [::1]:9464 or 9464";
  try {
    const Url url = Url::parse("tcp://" + (bare ? "127.0.0.1:" + text : text));
    if (url.host.empty() || !url.port || !url.path.empty() || !url.query.empty() || !url.user.empty())
      throw ConfigError(wrong);
    return {url.host, *url.port};
  } catch (const ConfigError&) {
    throw ConfigError(wrong);
  }
}

struct HttpServer::Impl {
  Impl(const HttpServerOptions& server_options, Handler request_handler, LogSink sink)
      : options(server_options), handler(std::move(request_handler)), log(std::move(sink)) {
    socket = listen_on(options.address);
    port = port_of(socket);
    start();
    if (daemon != nullptr) return;
    ::close(socket);
    throw ConfigError(options.certificate.empty() ? "the HTTP server does not start"
                                                  : "the HTTP server does not start; do certificate and key fit?");
  }
  ~Impl() {
    ending = true;
    suspended.wait_for_none();  // none may be when the daemon stops
    unsent.wait_for_none(kLastWords);
    MHD_stop_daemon(daemon);
  }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  void start();
  MHD_Result take(MHD_Connection* connection, Incoming& incoming, const char* data, std::size_t& size);
  void begin(MHD_Connection* connection, Incoming& incoming);
  [[nodiscard]] HttpResponse guarded(const HttpRequest& request, const LateAnswer& answer) const noexcept;
  MHD_Result send(MHD_Connection* connection, const HttpResponse& response) const;
  static MHD_Result on_request(void* self, MHD_Connection* connection, const char* url, const char* method, const char*,
                               const char* data, std::size_t* size, void** state);
  static void on_connection(void* self, MHD_Connection* connection, void**, MHD_ConnectionNotificationCode code);
  static void on_completed(void* self, MHD_Connection* connection, void** state, MHD_RequestTerminationCode);
  static void on_log(void* self, const char* format, va_list arguments);

  const HttpServerOptions options;
  const Handler handler;
  const LogSink log;
  int socket{-1};
  std::uint16_t port{0};
  MHD_Daemon* daemon{nullptr};
  std::atomic<bool> ending{false};
  Awaited awaited;
  Suspended suspended;
  Underway unsent;  ///< requests that wait for their answer, and whose answer is on its way
  Workers workers;
  const Repeater cutter{options.idle, [this] { awaited.cut(options.idle + options.longest); }};
};

void HttpServer::Impl::start() {
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(options.idle).count();
  const auto as_value = [](auto number) { return static_cast<std::intptr_t>(number); };
  std::vector<MHD_OptionItem> items{{MHD_OPTION_LISTEN_SOCKET, socket, nullptr},
                                    {MHD_OPTION_CONNECTION_LIMIT, as_value(options.max_connections), nullptr},
                                    {MHD_OPTION_CONNECTION_TIMEOUT, as_value(seconds), nullptr},
                                    {MHD_OPTION_CONNECTION_MEMORY_LIMIT, as_value(kMemoryPerConnection), nullptr}};
  unsigned flags = MHD_USE_EPOLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG;
  if (!options.certificate.empty()) {
    flags |= MHD_USE_TLS;
    items.push_back({MHD_OPTION_HTTPS_MEM_CERT, 0, const_cast<char*>(options.certificate.c_str())});
    items.push_back({MHD_OPTION_HTTPS_MEM_KEY, 0, const_cast<char*>(options.private_key.c_str())});
  }
  items.push_back({MHD_OPTION_END, 0, nullptr});
  daemon = MHD_start_daemon(flags, 0, nullptr, nullptr, &on_request, this, MHD_OPTION_EXTERNAL_LOGGER, &on_log, this,
                            MHD_OPTION_NOTIFY_CONNECTION, &on_connection, this, MHD_OPTION_NOTIFY_COMPLETED,
                            &on_completed, this, MHD_OPTION_ARRAY, items.data(), MHD_OPTION_END);
}

void HttpServer::Impl::on_connection(void* self, MHD_Connection* connection, void**,
                                     MHD_ConnectionNotificationCode code) {
  Awaited& awaited = static_cast<Impl*>(self)->awaited;
  if (code == MHD_CONNECTION_NOTIFY_STARTED)
    awaited.add(connection);
  else
    awaited.remove(connection);
}

void HttpServer::Impl::on_completed(void* self, MHD_Connection* connection, void** state, MHD_RequestTerminationCode) {
  auto& impl = *static_cast<Impl*>(self);
  const std::unique_ptr<Incoming> incoming{static_cast<Incoming*>(*state)};
  if (incoming != nullptr && incoming->answer) {
    impl.suspended.resume_others();  // its client may have gone before it was looked at
    impl.unsent.add(-1);
  }
  impl.awaited.add(connection);  // for the next one
}

// Called once with the headers, then with each part of the body, once more at its end, and again when the answer is
// ready.
MHD_Result HttpServer::Impl::on_request(void* self, MHD_Connection* connection, const char* url, const char* method,
                                        const char*, const char* data, std::size_t* size, void** state) {
  auto& impl = *static_cast<Impl*>(self);
  if (*state != nullptr) return impl.take(connection, *static_cast<Incoming*>(*state), data, *size);
  auto incoming = std::make_unique<Incoming>();
  HttpRequest& request = incoming->request;
  request.method = method;
  request.path = url;
  MHD_get_connection_values(connection, MHD_GET_ARGUMENT_KIND, &add_field, &request.query);
  MHD_get_connection_values(connection, MHD_HEADER_KIND, &add_field, &request.headers);
  *state = incoming.release();
  const std::string_view length = request.header("Content-Length");
  std::size_t announced = 0;
  std::from_chars(length.data(), length.data() + length.size(), announced);
  if (announced > impl.options.max_body) return impl.send(connection, {413, "the body is too long\n"});
  return MHD_YES;
}

MHD_Result HttpServer::Impl::take(MHD_Connection* connection, Incoming& incoming, const char* data, std::size_t& size) {
  std::string& body = incoming.request.body;
  if (incoming.answer) {
    suspended.resume_others();
    return send(connection, guarded(incoming.request, incoming.answer));
  }
  if (size == 0) {
    awaited.remove(connection);
    if (incoming.too_long) return send(connection, {413, "the body is too long\n"});
    if (ending) return send(connection, {503, "the server ends\n"});
    begin(connection, incoming);
    return MHD_YES;
  }
  incoming.too_long = incoming.too_long || body.size() + size > options.max_body;
  if (!incoming.too_long) body.append(data, size);
  size = 0;
  return MHD_YES;
}

// The library leaves a suspended connection alone. Whoever resumes it, this thread looks at it after the return.
void HttpServer::Impl::begin(MHD_Connection* connection, Incoming& incoming) {
  unsent.add(1);
  suspended.add(connection);
  const auto resume = [this, connection] { suspended.resume(connection); };
  if (options.begin) incoming.answer = options.begin(incoming.request, resume);
  if (incoming.answer) return;
  const auto response = std::make_shared<HttpResponse>();
  incoming.answer = [response] { return std::move(*response); };
  workers.run([this, &request = incoming.request, response, resume] {
    *response = guarded(request, [&] { return handler(request); });
    resume();
  });
}

HttpResponse HttpServer::Impl::guarded(const HttpRequest& request, const LateAnswer& answer) const noexcept {
  try {
    return answer();
  } catch (const std::exception& error) {
    if (log) log(LogLevel::error, "answering " + request.method + " " + request.path + ": " + error.what());
    return {500, "an error that is told in the server's log\n"};
  }
}

MHD_Result HttpServer::Impl::send(MHD_Connection* connection, const HttpResponse& response) const {
  if (options.answered) options.answered(response.status);
  // The library only reads it.
  const std::unique_ptr<MHD_Response, void (*)(MHD_Response*)> answer(
      MHD_create_response_from_buffer(response.body.size(), const_cast<char*>(response.body.data()),
                                      MHD_RESPMEM_MUST_COPY),
      MHD_destroy_response);
  if (answer == nullptr) return MHD_NO;
  MHD_add_response_header(answer.get(), "Content-Type", response.content_type.c_str());
  MHD_add_response_header(answer.get(), "X-Content-Type-Options", "nosniff");
  for (const auto& [name, value] : response.headers) MHD_add_response_header(answer.get(), name.c_str(), value.c_str());
  return MHD_queue_response(connection, response.status, answer.get());
}

void HttpServer::Impl::on_log(void* self, const char* format, va_list arguments) {
  std::array<char, 512> line{};
  std::vsnprintf(line.data(), line.size(), format, arguments);
  std::string_view text{line.data()};
  while (text.ends_with('\n')) text.remove_suffix(1);
  const auto& log = static_cast<const Impl*>(self)->log;
  if (log) log(LogLevel::warning, "HTTP: " + std::string{text});
}

HttpServer::HttpServer(const HttpServerOptions& options, Handler handler, LogSink log)
    : impl_(std::make_unique<Impl>(options, std::move(handler), std::move(log))) {}
HttpServer::~HttpServer() = default;

std::uint16_t HttpServer::port() const noexcept { return impl_->port; }

}  // namespace waybill::server
