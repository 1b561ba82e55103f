// The HTTP server, on libmicrohttpd. One thread does all socket I/O. A request whose answer may block is suspended and
// answered on a worker thread, so that it holds up no other connection.
//
// libmicrohttpd (MHD, "the library") calls on_request() several times for each request, on the server's thread:
// - With the headers. This creates the IncomingRequest, which lives until on_completed().
// - With each part of the body. receive_body_chunk() appends it to a spool, which overflows into a temporary file.
// - At the end of the body. dispatch_request() suspends the connection, and starts the work that will resume it.
// - After the connection was resumed. continue_request() sends the result of IncomingRequest::get_response.
//
// Each step is reported to the ConnectionLimiter, which closes connections that are overdue or too slow.

#include "server/http_server.hpp"

#include <fcntl.h>
#include <gnutls/gnutls.h>
#include <microhttpd.h>
#include <strings.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <condition_variable>
#include <cstdarg>
#include <cstdio>
#include <map>
#include <mutex>
#include <optional>

#include "server/connection_limiter.hpp"
#include "server/epoll_wakeup.hpp"
#include "server/peer_user.hpp"
#include "server/rate_limited_log.hpp"
#include "server/sockets.hpp"
#include "server/spool.hpp"
#include "server/workers.hpp"
#include "waybill/error.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMemoryPerConnection = 32 << 10;  // The memory holds the request line and the headers.
/// All connections together keep so many bytes of bodies in memory. Further bodies go to temporary files.
constexpr std::size_t kMaxBodyBytesInMemory = 12 << 20;
/// The limit for all bodies, in memory and in files. One body of `max_body` is allowed on top.
constexpr std::size_t kMaxTotalBodyBytes = 1 << 30;
constexpr std::chrono::seconds kShutdownGrace{2};  // Responses get so long to be sent at shutdown.

/// The state of a request from its headers to its response.
struct IncomingRequest {
  IncomingRequest(ConnectionLimiter& its_limiter, ConnectionSlot& its_slot, SpoolBudget& spool_budget)
      : limiter(its_limiter), slot(its_slot), spool(spool_budget) {}

  ConnectionLimiter& limiter;
  ConnectionSlot& slot;
  HttpRequest request;
  Spool spool;  ///< Holds the request's body, and later that of a long response.
  std::size_t content_length{0};
  std::size_t received_bytes{0};
  bool is_body_wanted{true};  ///< The handler needs the body.
  /// An error found while the body arrives. It is sent after the body, since a client that still writes might miss it.
  std::optional<HttpResponse> refusal;
  LateAnswer get_response;  ///< Returns the response once the connection is resumed. dispatch_request() sets it.
  bool is_response_spooled{false};
};

/// Counts requests. Thread-safe; add() notifies under the lock, because a waiter may destroy this once it wakes.
class RequestCounter {
 public:
  void add(int by) {
    const std::lock_guard lock{mutex_};
    count_ += by;
    if (count_ == 0) changed_.notify_all();
  }
  void wait_until_zero(Duration patience) {
    std::unique_lock lock{mutex_};
    changed_.wait_for(lock, patience, [this] { return count_ == 0; });
  }
  void wait_until_zero() {
    std::unique_lock lock{mutex_};
    changed_.wait(lock, [this] { return count_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  int count_{0};
};

/// The connections that are suspended until their responses are ready. Thread-safe. Many get ready at once when a
/// transaction ends, and each MHD_resume_connection() costs a system call and a lock that the server's thread wants
/// just then. So the caller resumes only the first; the server's thread, now awake, resumes the others.
class SuspendedConnections {
 public:
  void add(MHD_Connection* connection) {
    count_.add(1);
    MHD_suspend_connection(connection);
  }
  void resume(MHD_Connection* connection) {
    {
      const std::lock_guard lock{mutex_};
      if (std::exchange(is_wakeup_pending_, true)) {
        connections_to_resume_.push_back(connection);
        return;
      }
    }
    MHD_resume_connection(connection);
    count_.add(-1);
  }
  /// Call it on the server's thread for each connection that was resumed.
  void resume_queued_connections() {
    std::vector<MHD_Connection*> others;
    {
      const std::lock_guard lock{mutex_};
      is_wakeup_pending_ = false;
      others.swap(connections_to_resume_);
    }
    for (MHD_Connection* connection : others) MHD_resume_connection(connection);
    count_.add(-static_cast<int>(others.size()));
  }
  void wait_until_empty(Duration patience) { count_.wait_until_zero(patience); }
  void wait_until_empty() { count_.wait_until_zero(); }

 private:
  RequestCounter count_;
  std::mutex mutex_;
  bool is_wakeup_pending_{false};
  std::vector<MHD_Connection*> connections_to_resume_;
};

/// The library calls this for each piece of a long response, as the client reads it. That counts as progress.
ssize_t read_spooled_response(void* state, std::uint64_t offset, char* into, std::size_t most) {
  auto& incoming = *static_cast<IncomingRequest*>(state);
  const auto from = static_cast<std::size_t>(offset);
  const std::size_t count = std::min(most, incoming.spool.size() - from);
  incoming.limiter.credit_transferred_bytes(incoming.slot, count);
  return incoming.spool.read(from, {into, count}) ? static_cast<ssize_t>(count) : MHD_CONTENT_READER_END_WITH_ERROR;
}

MHD_Result add_field(void* fields, MHD_ValueKind, const char* name, const char* value) {
  static_cast<Fields*>(fields)->emplace_back(name, value == nullptr ? "" : value);
  return MHD_YES;
}

ConnectionSlot& slot_of(MHD_Connection* connection) {
  return *static_cast<ConnectionSlot*>(
      MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context);
}

/// Returns the GnuTLS priority string that disables all versions below `lowest`.
std::string gnutls_priority_string(TlsVersion lowest) {
  std::string priorities = "NORMAL";
  for (int minor = 0; minor < static_cast<int>(lowest); ++minor) priorities += ":-VERS-TLS1." + std::to_string(minor);
  return priorities;
}

HttpResponse body_too_long_response() { return {413, "the body is too long\n"}; }

HttpResponse retry_later(const char* why) { return {.status = 503, .body = why, .headers = {{"Retry-After", "1"}}}; }

}  // namespace

std::string_view HttpRequest::header(std::string_view name) const {
  const auto same = [&](const auto& field) {
    return field.first.size() == name.size() && ::strncasecmp(field.first.data(), name.data(), name.size()) == 0;
  };
  const auto found = std::find_if(headers.begin(), headers.end(), same);
  return found == headers.end() ? std::string_view{} : std::string_view{found->second};
}

struct HttpServer::Impl {
  Impl(const HttpServerOptions& server_options, Handler request_handler, LogSink sink)
      : options(server_options), handler(std::move(request_handler)), log(std::move(sink)) {
    const int socket = ::fcntl(listener.descriptor(), F_DUPFD_CLOEXEC, 0);  // The daemon closes it.
    if (socket >= 0) start_daemon(socket);
    if (daemon != nullptr) return;
    if (socket >= 0) ::close(socket);
    throw ConfigError(options.certificate.empty()
                          ? "can't start the HTTP server"
                          : "can't start the HTTP server; check that the key matches the certificate");
  }
  ~Impl() {
    is_shutting_down = true;
    suspended_connections.wait_until_empty(kShutdownGrace);
    is_shutdown_grace_over = true;
    suspended_connections.wait_until_empty();  // No connection may be suspended when the daemon stops.
    unsent_responses.wait_until_zero(kShutdownGrace);
    MHD_stop_daemon(daemon);
  }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  void start_daemon(int socket);
  void warn_of_old_tls(MHD_Connection* connection);
  void receive_body_chunk(IncomingRequest& incoming, std::string_view part);
  MHD_Result continue_request(MHD_Connection* connection, IncomingRequest& incoming, const char* data,
                              std::size_t& size);
  void dispatch_request(MHD_Connection* connection, IncomingRequest& incoming);
  [[nodiscard]] HttpResponse run_handler(IncomingRequest& incoming);
  [[nodiscard]] HttpResponse spool_large_body(IncomingRequest& incoming, HttpResponse response);
  [[nodiscard]] HttpResponse no_room_response();
  [[nodiscard]] HttpResponse answer_catching_errors(const HttpRequest& request,
                                                    const LateAnswer& answer) const noexcept;
  MHD_Result queue_response(MHD_Connection* connection, IncomingRequest& incoming, const HttpResponse& response);
  static void* on_request_line(void* self, const char*, MHD_Connection* connection);
  static MHD_Result on_request(void* self, MHD_Connection* connection, const char* url, const char* method, const char*,
                               const char* data, std::size_t* size, void** state);
  static void on_connection(void* self, MHD_Connection* connection, void** slot, MHD_ConnectionNotificationCode code);
  static void on_completed(void* self, MHD_Connection* connection, void** state, MHD_RequestTerminationCode);
  static void on_log(void* self, const char* format, va_list arguments);

  const HttpServerOptions options;
  const Handler handler;
  const LogSink log;
  RateLimitedLog error_log{log};
  RateLimitedLog outdated_tls_log{log};
  const ListeningSocket listener{options.address};
  MHD_Daemon* daemon{nullptr};
  std::optional<EpollWakeup> wakeup;
  std::atomic<bool> is_shutting_down{false};
  std::atomic<bool> is_shutdown_grace_over{false};  ///< Requests that still wait in a lane are then refused.
  ConnectionLimiter limiter{listener.descriptor(), options, error_log};
  SpoolBudget spool_budget{kMaxBodyBytesInMemory, kMaxTotalBodyBytes + options.max_body};
  SuspendedConnections suspended_connections;
  RequestCounter unsent_responses;                      ///< Requests whose response is not completely sent yet.
  std::map<std::string_view, WorkerPool> worker_pools;  ///< Only the server's thread uses them.
};

void HttpServer::Impl::start_daemon(int socket) {
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(options.idle).count();
  const auto as_value = [](auto number) { return static_cast<std::intptr_t>(number); };
  std::vector<MHD_OptionItem> items{{MHD_OPTION_LISTEN_SOCKET, socket, nullptr},
                                    {MHD_OPTION_CONNECTION_LIMIT, as_value(limiter.capacity()), nullptr},
                                    {MHD_OPTION_CONNECTION_TIMEOUT, as_value(seconds), nullptr},
                                    {MHD_OPTION_CONNECTION_MEMORY_LIMIT, as_value(kMemoryPerConnection), nullptr}};
  const std::string priorities = gnutls_priority_string(options.min_tls_version);
  unsigned flags = MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG;
  if (options.certificate.empty()) {
    flags |= MHD_USE_EPOLL_INTERNAL_THREAD;
  } else {
    // With epoll, libmicrohttpd 0.9.75 spins for as long as any handshake waits for its client.
    flags |= MHD_USE_TLS | MHD_USE_POLL_INTERNAL_THREAD;
    if (options.min_tls_version != TlsVersion::v1_0)
      items.push_back({MHD_OPTION_HTTPS_PRIORITIES, 0, const_cast<char*>(priorities.c_str())});
    items.push_back({MHD_OPTION_HTTPS_MEM_CERT, 0, const_cast<char*>(options.certificate.c_str())});
    items.push_back({MHD_OPTION_HTTPS_MEM_KEY, 0, const_cast<char*>(options.private_key.c_str())});
  }
  items.push_back({MHD_OPTION_END, 0, nullptr});
  daemon = MHD_start_daemon(flags, 0, nullptr, nullptr, &on_request, this, MHD_OPTION_EXTERNAL_LOGGER, &on_log, this,
                            MHD_OPTION_NOTIFY_CONNECTION, &on_connection, this, MHD_OPTION_NOTIFY_COMPLETED,
                            &on_completed, this, MHD_OPTION_URI_LOG_CALLBACK, &on_request_line, this, MHD_OPTION_ARRAY,
                            items.data(), MHD_OPTION_END);
  if (daemon != nullptr && options.certificate.empty())
    wakeup.emplace(MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd);
}

void HttpServer::Impl::on_connection(void* self, MHD_Connection* connection, void** slot,
                                     MHD_ConnectionNotificationCode code) {
  ConnectionLimiter& limiter = static_cast<Impl*>(self)->limiter;
  if (code == MHD_CONNECTION_NOTIFY_STARTED)
    *slot = &limiter.admit(MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd);
  else
    limiter.remove_connection(*static_cast<ConnectionSlot*>(*slot));
}

void* HttpServer::Impl::on_request_line(void* self, const char*, MHD_Connection* connection) {
  auto& impl = *static_cast<Impl*>(self);
  impl.limiter.enter_phase(slot_of(connection), ConnectionPhase::reading_headers);
  impl.warn_of_old_tls(connection);
  return nullptr;
}

void HttpServer::Impl::warn_of_old_tls(MHD_Connection* connection) {
  const MHD_ConnectionInfo* tls = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_PROTOCOL);
  if (tls == nullptr || tls->protocol >= GNUTLS_TLS1_2) return;
  outdated_tls_log.tell(LogLevel::warning, "the client " + slot_of(connection).peer_address + " uses TLS " +
                                               (tls->protocol == GNUTLS_TLS1_1 ? "1.1" : "1.0") +
                                               ", which is not safe; --tls-min-version 1.2 refuses it");
}

void HttpServer::Impl::on_completed(void* self, MHD_Connection* connection, void** state, MHD_RequestTerminationCode) {
  auto& impl = *static_cast<Impl*>(self);
  const std::unique_ptr<IncomingRequest> incoming{static_cast<IncomingRequest*>(std::exchange(*state, nullptr))};
  if (incoming != nullptr && incoming->get_response) {
    impl.suspended_connections.resume_queued_connections();  // The client may have left before being answered.
    impl.unsent_responses.add(-1);
  }
  impl.limiter.enter_phase(slot_of(connection), ConnectionPhase::idle);
}

// The library calls this with the headers, for each part of the body, at its end, and when the response is ready.
MHD_Result HttpServer::Impl::on_request(void* self, MHD_Connection* connection, const char* url, const char* method,
                                        const char*, const char* data, std::size_t* size, void** state) {
  auto& impl = *static_cast<Impl*>(self);
  if (*state != nullptr) return impl.continue_request(connection, *static_cast<IncomingRequest*>(*state), data, *size);
  *state = std::make_unique<IncomingRequest>(impl.limiter, slot_of(connection), impl.spool_budget).release();
  auto& incoming = *static_cast<IncomingRequest*>(*state);
  HttpRequest& request = incoming.request;
  request.method = method;
  request.path = url;
  if (!incoming.slot.is_other_user) {
    const std::optional<uid_t> user = peer_user_of(incoming.slot.socket);
    incoming.slot.is_other_user = user != ::geteuid() && user != uid_t{0};
  }
  request.is_from_other_user = incoming.slot.is_other_user.value_or(true);
  MHD_get_connection_values(connection, MHD_GET_ARGUMENT_KIND, &add_field, &request.query);
  MHD_get_connection_values(connection, MHD_HEADER_KIND, &add_field, &request.headers);
  const std::string_view length = request.header("Content-Length");
  std::from_chars(length.data(), length.data() + length.size(), incoming.content_length);
  if (incoming.content_length > impl.options.max_body)
    return impl.queue_response(connection, incoming, body_too_long_response());
  impl.limiter.enter_phase(incoming.slot, ConnectionPhase::reading_body);
  return MHD_YES;
}

// Handles every call of on_request() but the first. `size` is that of a part of the body, or 0 at its end. Setting it
// to 0 tells the library that the part is consumed.
MHD_Result HttpServer::Impl::continue_request(MHD_Connection* connection, IncomingRequest& incoming, const char* data,
                                              std::size_t& size) {
  if (incoming.get_response) {
    suspended_connections.resume_queued_connections();
    return queue_response(connection, incoming,
                          spool_large_body(incoming, answer_catching_errors(incoming.request, incoming.get_response)));
  }
  if (size > 0) {
    receive_body_chunk(incoming, {data, std::exchange(size, 0)});
    return MHD_YES;
  }
  if (incoming.refusal) return queue_response(connection, incoming, *incoming.refusal);
  if (is_shutting_down) return queue_response(connection, incoming, {503, "the server is shutting down\n"});
  dispatch_request(connection, incoming);
  return MHD_YES;
}

void HttpServer::Impl::receive_body_chunk(IncomingRequest& incoming, std::string_view part) {
  // Ask once whether the handler needs the body, so that an unneeded one is not buffered. Most bodies arrive whole in
  // the first part, and then there is nothing to save by asking.
  if (incoming.received_bytes == 0 && part.size() != incoming.content_length && options.wants_body)
    incoming.is_body_wanted = options.wants_body(incoming.request);
  incoming.received_bytes += part.size();
  if (incoming.received_bytes > options.max_body) incoming.refusal = body_too_long_response();
  if (incoming.is_body_wanted && !incoming.refusal) {
    if (incoming.spool.append(part)) return limiter.credit_transferred_bytes(incoming.slot, part.size());
    incoming.refusal = no_room_response();
  }
  incoming.spool.clear();
  limiter.enter_phase(incoming.slot, ConnectionPhase::discarding_body);
}

// Suspends the connection and starts to answer its complete request. A short one is first offered to the non-blocking
// handler `options.begin`. Otherwise the blocking handler runs on the thread pool of the request's lane, which is the
// class of requests that `options.load` puts it in.
//
// `resume` may be called at once and from any thread. It is still safe to set `incoming.get_response` afterwards,
// because the library looks at the connection again only on this thread, after this function has returned.
void HttpServer::Impl::dispatch_request(MHD_Connection* connection, IncomingRequest& incoming) {
  limiter.enter_phase(incoming.slot, ConnectionPhase::awaiting_handler);
  unsent_responses.add(1);
  suspended_connections.add(connection);
  const auto resume = [this, connection] { suspended_connections.resume(connection); };
  const std::size_t length = incoming.spool.size();
  if (options.begin && length <= HttpServerOptions::kShortBody && incoming.spool.is_in_memory()) {
    incoming.request.body = incoming.spool.take();
    incoming.get_response = options.begin(incoming.request, resume);
    if (incoming.get_response) return;
  }
  // The response is a 503 until the worker replaces it. So resuming without running the job refuses the request.
  const auto response = std::make_shared<HttpResponse>(retry_later("too many requests of this kind are waiting\n"));
  incoming.get_response = [response] { return std::move(*response); };
  const Load load = options.load ? options.load(incoming.request, length) : Load{};
  WorkerPool& lane = worker_pools[load.lane];
  // Leave slots for other lanes.
  if (load.bytes > 0 && lane.waiting_job_count() > limiter.capacity() / 2) return resume();
  lane.submit(load.bytes, [this, &incoming, response, resume] {
    *response = answer_catching_errors(incoming.request, [&] { return run_handler(incoming); });
    resume();
  });
}

HttpResponse HttpServer::Impl::run_handler(IncomingRequest& incoming) {
  if (is_shutdown_grace_over) return {503, "the server is shutting down\n"};
  if (incoming.spool.size() > 0) incoming.request.body = incoming.spool.take();
  HttpResponse response = handler(incoming.request);
  std::string{}.swap(incoming.request.body);
  return spool_large_body(incoming, std::move(response));  // Otherwise long responses would pile up in memory.
}

/// Moves a long body into the spool.
HttpResponse HttpServer::Impl::spool_large_body(IncomingRequest& incoming, HttpResponse response) {
  if (response.body.size() <= Spool::kAlwaysInMemoryBytes) return response;
  if (!incoming.spool.append(std::exchange(response.body, {}))) return no_room_response();
  incoming.is_response_spooled = true;
  return response;
}

HttpResponse HttpServer::Impl::no_room_response() {
  error_log.tell(LogLevel::warning, "HTTP: no room for a long body: too many are under way, or $TMPDIR (/tmp) is full");
  return retry_later("there is no room for a body of this size now\n");
}

HttpResponse HttpServer::Impl::answer_catching_errors(const HttpRequest& request,
                                                      const LateAnswer& answer) const noexcept {
  try {
    return answer();
  } catch (const std::exception& error) {
    if (log) log(LogLevel::error, "answering " + request.method + " " + request.path + ": " + error.what());
    return {500, "internal error; see the server's log\n"};
  }
}

MHD_Result HttpServer::Impl::queue_response(MHD_Connection* connection, IncomingRequest& incoming,
                                            const HttpResponse& response) {
  limiter.enter_phase(incoming.slot, ConnectionPhase::sending_response);
  if (options.answered) options.answered(response.status);
  // The const_cast is safe, as the library only copies the body.
  const std::unique_ptr<MHD_Response, void (*)(MHD_Response*)> answer(
      incoming.is_response_spooled
          ? MHD_create_response_from_callback(incoming.spool.size(), Spool::kAlwaysInMemoryBytes,
                                              &read_spooled_response, &incoming, nullptr)
          : MHD_create_response_from_buffer(response.body.size(), const_cast<char*>(response.body.data()),
                                            MHD_RESPMEM_MUST_COPY),
      MHD_destroy_response);
  if (answer == nullptr) return MHD_NO;
  MHD_add_response_header(answer.get(), "Content-Type", response.content_type.c_str());
  MHD_add_response_header(answer.get(), "X-Content-Type-Options", "nosniff");
  // While other clients queue for a connection, keep-alive is refused, so that they take turns.
  if (limiter.has_long_accept_queue()) MHD_add_response_header(answer.get(), "Connection", "close");
  for (const auto& [name, value] : response.headers) MHD_add_response_header(answer.get(), name.c_str(), value.c_str());
  return MHD_queue_response(connection, response.status, answer.get());
}

void HttpServer::Impl::on_log(void* self, const char* format, va_list arguments) {
  std::array<char, 512> line{};
  std::vsnprintf(line.data(), line.size(), format, arguments);
  std::string_view text{line.data()};
  while (text.ends_with('\n')) text.remove_suffix(1);
  static_cast<Impl*>(self)->error_log.tell(LogLevel::warning, "HTTP: " + std::string{text});
}

HttpServer::HttpServer(const HttpServerOptions& options, Handler handler, LogSink log)
    : impl_(std::make_unique<Impl>(options, std::move(handler), std::move(log))) {}
HttpServer::~HttpServer() = default;

std::uint16_t HttpServer::port() const noexcept { return impl_->listener.port(); }

}  // namespace waybill::server
