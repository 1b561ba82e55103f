#pragma once
// Waits for the sockets and timers of libcurl's requests, with its multi_socket interface. That moves only the requests
// whose sockets are ready, so hundreds that hang cost the others next to nothing.

#include <curl/curl.h>
#include <poll.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "waybill/sender.hpp"

namespace waybill::transports {

/// Thread-compatible, except for wake(). libcurl must have been started.
class HttpPoller final : public IPoller {
 public:
  /// A request's CURLOPT_PRIVATE must point to one of these.
  class Listener {
   public:
    /// Is called within poll(), when the request has ended and has left its pool.
    virtual void on_end(CURLcode code) = 0;

   protected:
    ~Listener() = default;
  };

  /// The requests of a pool share its open connections, the names that it has resolved, and the certificates of the
  /// authorities that it has read. libcurl calls it a multi handle.
  class Pool {
   public:
    Pool(HttpPoller& poller, std::size_t most_connections);
    ~Pool();
    Pool(const Pool&) = delete;
    Pool& operator=(const Pool&) = delete;

    [[nodiscard]] bool add(CURL* request) noexcept { return curl_multi_add_handle(handle_, request) == CURLM_OK; }
    /// It does no harm if the request is not in the pool.
    void remove(CURL* request) noexcept;
    /// Lets a request time out at this steady time, unless it ends sooner. libcurl can't shorten the timeout of one
    /// that is under way. It may be called from libcurl's callbacks.
    void time_out_at(CURL* request, Duration at) { deadlines_.emplace(request, at); }

   private:
    friend class HttpPoller;
    static int on_socket(CURL* request, curl_socket_t socket, int what, void* self, void* assigned) noexcept;
    static int on_timer(CURLM* handle, long milliseconds, void* self) noexcept;
    /// Returns whether a request has ended.
    bool run_socket_action(curl_socket_t socket, int events);
    void end(CURL* request, CURLcode code);
    /// Ends the requests whose deadline has passed. Returns how long poll() may then wait.
    [[nodiscard]] Duration end_overdue_requests();

    HttpPoller& poller_;
    CURLM* handle_;
    std::optional<Duration> timer_due_at_;  ///< libcurl wants to be called at this steady time.
    std::map<CURL*, Duration> deadlines_;   ///< See time_out_at().
  };

  /// Throws TransportError if the process has no descriptor left, and so does pool().
  HttpPoller();
  ~HttpPoller() override;
  HttpPoller(const HttpPoller&) = delete;
  HttpPoller& operator=(const HttpPoller&) = delete;

  /// Returns the pool for this key. The poller keeps it too, and closes it once nobody else does, so the result may be
  /// dropped on any thread. It must not outlive the poller.
  [[nodiscard]] std::shared_ptr<Pool> pool(const std::string& key, std::size_t most_connections);

  void poll(Duration wait) override;
  void wake() noexcept override;

 private:
  void watch_socket(Pool& pool, int socket, short events);
  void unwatch_socket(int socket);

  std::vector<pollfd> poll_descriptors_;   ///< The first is the eventfd of wake(), and the others are sockets.
  std::vector<Pool*> pool_of_descriptor_;  ///< It has an entry for each of poll_descriptors_.
  std::unordered_map<int, std::size_t> index_by_socket_;
  int wake_descriptor_;
  std::map<std::string, std::shared_ptr<Pool>> pools_;
};

}  // namespace waybill::transports
