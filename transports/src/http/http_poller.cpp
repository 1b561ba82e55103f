// An event loop over libcurl's multi_socket interface: libcurl names the sockets and timers, and poll() waits for them.
//
// A Pool is one multi handle. Its sockets are kept in `poll_descriptors_`, after the eventfd that wake() writes to. The
// parallel vector `pool_of_descriptor_` has the pool of each socket, and null for the eventfd.

#include "http/http_poller.hpp"

#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

namespace waybill::transports {
namespace {

HttpPoller::Listener& listener_of(CURL* request) {
  char* listener = nullptr;
  curl_easy_getinfo(request, CURLINFO_PRIVATE, &listener);
  return *reinterpret_cast<HttpPoller::Listener*>(listener);
}

}  // namespace

HttpPoller::Pool::Pool(HttpPoller& poller, std::size_t most_connections) : poller_(poller), handle_(curl_multi_init()) {
  if (handle_ == nullptr) throw TransportError("libcurl gives no handle");
  curl_multi_setopt(handle_, CURLMOPT_MAXCONNECTS, static_cast<long>(most_connections));
  curl_multi_setopt(handle_, CURLMOPT_SOCKETFUNCTION, &Pool::on_socket);
  curl_multi_setopt(handle_, CURLMOPT_SOCKETDATA, this);
  curl_multi_setopt(handle_, CURLMOPT_TIMERFUNCTION, &Pool::on_timer);
  curl_multi_setopt(handle_, CURLMOPT_TIMERDATA, this);
}

HttpPoller::Pool::~Pool() {
  curl_multi_cleanup(handle_);
  for (std::size_t at = poller_.pool_of_descriptor_.size(); at-- > 0;)
    if (poller_.pool_of_descriptor_[at] == this) poller_.unwatch_socket(poller_.poll_descriptors_[at].fd);
}

int HttpPoller::Pool::on_socket(CURL* request, curl_socket_t socket, int what, void* self, void* /*assigned*/) noexcept
    try {
  Pool& pool = *static_cast<Pool*>(self);
  const auto events = static_cast<short>((what == CURL_POLL_IN || what == CURL_POLL_INOUT ? POLLIN : 0) |
                                         (what == CURL_POLL_OUT || what == CURL_POLL_INOUT ? POLLOUT : 0));
  // While it connects, a request may try several sockets. It reads only from the one that it keeps.
  if (const auto found = pool.running_.find(request); found != pool.running_.end() && (events & POLLIN) != 0)
    found->second.socket = socket;
  if (events == 0)
    pool.poller_.unwatch_socket(socket);
  else
    pool.poller_.watch_socket(pool, socket, events);
  return 0;
} catch (const std::bad_alloc&) {
  return -1;
}

int HttpPoller::Pool::on_timer(CURLM* /*handle*/, long milliseconds, void* self) noexcept {
  static_cast<Pool*>(self)->timer_due_at_ =
      milliseconds < 0 ? std::nullopt : std::optional(steady_time() + std::chrono::milliseconds{milliseconds});
  return 0;
}

/// Lets libcurl act on a socket or a timeout, and calls the Listener of each request that has ended. Returns whether
/// there was one.
bool HttpPoller::Pool::run_socket_action(curl_socket_t socket, int events) {
  int count = 0;
  curl_multi_socket_action(handle_, socket, events, &count);
  bool has_ended = false;
  while (const CURLMsg* message = curl_multi_info_read(handle_, &count)) {
    end(message->easy_handle, message->data.result);
    has_ended = true;
  }
  return has_ended;
}

bool HttpPoller::Pool::add(CURL* request, detail::SilenceTimer& timer) {
  running_[request] = {&timer};
  next_check_at_ = std::min(next_check_at_, timer.next_look_at());
  if (curl_multi_add_handle(handle_, request) == CURLM_OK) return true;
  running_.erase(request);
  return false;
}

void HttpPoller::Pool::time_out_at(CURL* request, Duration at) {
  Duration& end = running_[request].latest_end;
  end = std::min(end, at);
  next_check_at_ = std::min(next_check_at_, at);
}

detail::SendQueue HttpPoller::Pool::send_queue() const {
  detail::SendQueue queue;
  for (const auto& [request, one] : running_) queue.add(one.socket);
  return queue;
}

void HttpPoller::Pool::remove(CURL* request) noexcept {
  curl_multi_remove_handle(handle_, request);
  running_.erase(request);
  if (running_.empty()) next_check_at_ = Duration::max();
}

void HttpPoller::Pool::end(CURL* request, CURLcode code) {
  remove(request);
  listener_of(request).on_end(code);
}

Duration HttpPoller::Pool::end_overdue_requests() {
  const Duration now = steady_time();
  if (now < next_check_at_) return next_check_at_ - now;
  // A handshake may wait behind the others' bytes too, but wins no time by its own.
  constexpr detail::SendQueue kConnecting{.taken = 0, .waiting = 1};
  for (const auto& [request, one] : running_)
    if (now >= one.timer->next_look_at() &&
        one.timer->look(listener_of(request).is_connected() ? detail::SendQueue{}.add(one.socket) : kConnecting))
      for (const auto& other : running_) other.second.timer->wait_behind(*one.timer);
  std::vector<CURL*> overdue;
  Duration next = Duration::max();
  for (const auto& [request, one] : running_) {
    const Duration deadline = std::min(one.timer->deadline(), one.latest_end);
    next = std::min({next, deadline, one.timer->next_look_at()});
    if (deadline <= now) overdue.push_back(request);
  }
  next_check_at_ = next;
  for (CURL* const request : overdue) end(request, CURLE_OPERATION_TIMEDOUT);
  return next - now;
}

HttpPoller::HttpPoller() : wake_descriptor_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (wake_descriptor_ < 0) throw TransportError("no descriptor: " + std::generic_category().message(errno));
  poll_descriptors_.push_back({wake_descriptor_, POLLIN, 0});
  pool_of_descriptor_.push_back(nullptr);
}

HttpPoller::~HttpPoller() {
  pools_.clear();
  ::close(wake_descriptor_);
}

std::shared_ptr<HttpPoller::Pool> HttpPoller::pool(const std::string& key, std::size_t most_connections) {
  if (const auto found = pools_.find(key); found != pools_.end()) return found->second;
  // Pools that no client holds any more are closed here, on the poller's thread.
  std::erase_if(pools_, [](const auto& one) { return one.second.use_count() == 1; });
  return pools_.emplace(key, std::make_shared<Pool>(*this, most_connections)).first->second;
}

void HttpPoller::watch_socket(Pool& pool, int socket, short events) {
  const auto [place, is_new] = index_by_socket_.try_emplace(socket, poll_descriptors_.size());
  if (is_new) {
    poll_descriptors_.emplace_back();
    pool_of_descriptor_.emplace_back();
  }
  poll_descriptors_[place->second] = {socket, events, 0};
  pool_of_descriptor_[place->second] = &pool;
}

void HttpPoller::unwatch_socket(int socket) {
  const auto place = index_by_socket_.find(socket);
  if (place == index_by_socket_.end()) return;
  const std::size_t at = place->second;
  poll_descriptors_[at] = poll_descriptors_.back();
  pool_of_descriptor_[at] = pool_of_descriptor_.back();
  index_by_socket_.at(poll_descriptors_[at].fd) = at;
  poll_descriptors_.pop_back();
  pool_of_descriptor_.pop_back();
  index_by_socket_.erase(socket);
}

void HttpPoller::poll(Duration wait) {
  // A request that was just added begins with its timer.
  for (const auto& [key, pool] : pools_) {
    if (pool->timer_due_at_ && *pool->timer_due_at_ <= steady_time()) {
      pool->timer_due_at_.reset();  // It fires once. libcurl sets the next one while it acts.
      if (pool->run_socket_action(CURL_SOCKET_TIMEOUT, 0)) wait = Duration{0};
    }
    wait = std::min(wait, pool->end_overdue_requests());
    if (pool->timer_due_at_) wait = std::min(wait, *pool->timer_due_at_ - steady_time());
  }
  const auto longest = std::chrono::ceil<std::chrono::milliseconds>(std::max(wait, Duration{0}));
  if (::poll(poll_descriptors_.data(), poll_descriptors_.size(), static_cast<int>(longest.count())) <= 0) return;
  // libcurl changes the list while it acts.
  std::vector<std::pair<pollfd, Pool*>> ready;
  for (std::size_t at = 0; at < poll_descriptors_.size(); ++at)
    if (poll_descriptors_[at].revents != 0) ready.emplace_back(poll_descriptors_[at], pool_of_descriptor_[at]);
  for (const auto& [socket, pool] : ready) {
    if (pool == nullptr) {
      eventfd_t wakes = 0;
      ::eventfd_read(wake_descriptor_, &wakes);
      continue;
    }
    // After an error or a hang-up, libcurl learns what has happened by reading or writing, as in its own loop.
    const bool is_broken = (socket.revents & (POLLERR | POLLHUP | POLLNVAL)) != 0;
    const int events = is_broken ? socket.events : socket.revents;
    (void)pool->run_socket_action(
        socket.fd, ((events & POLLIN) != 0 ? CURL_CSELECT_IN : 0) | ((events & POLLOUT) != 0 ? CURL_CSELECT_OUT : 0));
  }
}

void HttpPoller::wake() noexcept { ::eventfd_write(wake_descriptor_, 1); }

}  // namespace waybill::transports
