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

#include "waybill/detail/silence_timer.hpp"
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
    /// Returns whether all handshakes are done.
    [[nodiscard]] virtual bool is_connected() const = 0;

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

    /// The request times out at the deadline of `timer`, which the pool shows its socket. libcurl's own timeout can't
    /// be put off, and its limit on low speed counts what the kernel has taken, and the answer's bytes too.
    [[nodiscard]] bool add(CURL* request, detail::SilenceTimer& timer);
    /// It does no harm if the request is not in the pool.
    void remove(CURL* request) noexcept;
    /// Lets a request time out at this steady time at the latest. It may be called from libcurl's callbacks.
    void time_out_at(CURL* request, Duration at);
    [[nodiscard]] detail::SendQueue send_queue() const;

   private:
    friend class HttpPoller;
    struct Running {
      detail::SilenceTimer* timer;
      int socket{-1};
      Duration latest_end{Duration::max()};  ///< See time_out_at().
    };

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
    std::map<CURL*, Running> running_;
    Duration next_check_at_{Duration::max()};  ///< Until then, end_overdue_requests() has nothing to do.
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
