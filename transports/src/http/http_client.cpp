#include "http/http_client.hpp"

#include <curl/curl.h>

#include <algorithm>
#include <atomic>
#include <list>
#include <stdexcept>
#include <utility>

#include "core/internal/shared_connections.hpp"
#include "http/client_options.hpp"
#include "http/http_poller.hpp"
#include "http/http_transfer.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

/// Once for the process, before any thread of ours uses it.
void start_curl() {
  static const CURLcode started = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (started != CURLE_OK) throw ConfigError(std::string("libcurl does not start: ") + curl_easy_strerror(started));
}

}  // namespace

class HttpClient::Impl {
 public:
  explicit Impl(const HttpOptions& options) : options_(options), secrets_(secrets_in_requests(options)) {
    (void)free_transfer();  // libcurl may refuse an option.
  }
  ~Impl() { abandon(); }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) {
    if (poller_) return false;
    try {
      if (!poller) poller = std::make_shared<HttpPoller>();
      const auto shared = std::dynamic_pointer_cast<HttpPoller>(poller);
      if (!shared) return false;
      pool_ = shared->pool(key_of_tls_files(options_), detail::most_shared_connections());
      poller_ = shared;
    } catch (const TransportError&) {
      return false;  // The first request says so.
    }
    on_ready_ = on_ready;
    for (const auto& transfer : transfers_) transfer->put_off_directory_of_authorities();
    return true;
  }

  [[nodiscard]] bool idle() const noexcept { return free_.size() == transfers_.size() && answers_.empty(); }
  [[nodiscard]] bool has_answer() const noexcept { return !answers_.empty(); }
  [[nodiscard]] detail::SendQueue send_queue() const { return pool_ ? pool_->send_queue() : detail::SendQueue{}; }

  Transfer& free_transfer() {
    if (!free_.empty()) return *free_.back();
    const auto on_end = [this](Transfer& transfer, CURLcode code) { take(transfer, code); };
    auto transfer = std::make_unique<Transfer>(options_, secrets_, on_end);
    if (on_ready_ && !needs_directory_) transfer->put_off_directory_of_authorities();
    free_.reserve(transfers_.size() + 1);
    return *free_.emplace_back(transfers_.emplace_back(std::move(transfer)).get());
  }

  void start(std::size_t tag, Request request, std::chrono::milliseconds timeout) {
    if (!poller_) own_poller_ = (poller_ = std::make_shared<HttpPoller>()).get();
    if (!pool_) pool_ = poller_->pool({}, options_.concurrency);
    Transfer& transfer = free_transfer();
    transfer.prepare(*pool_, tag, std::move(request), timeout);
    if (!pool_->add(transfer.easy(), transfer.timer())) throw std::runtime_error("libcurl does not take the request");
    free_.pop_back();
  }

  std::optional<Ended> next(Duration most) {
    const Duration begun = steady_time();
    for (bool has_polled = false; answers_.empty(); has_polled = true) {
      if (is_delivery_interrupted()) abandon();
      const Duration left = std::min<Duration>(most - (steady_time() - begun), kInterruptLook);
      if (idle() || on_ready_ || (has_polled && (left <= Duration{0} || is_woken_.exchange(false))))
        return std::nullopt;
      poller_->poll(is_woken_ ? Duration{0} : left);
    }
    std::optional<Ended> ended = std::move(answers_.front());
    answers_.pop_front();
    // Thousands of clients may share a poller, and most of them wait for their next event.
    if (on_ready_ && idle()) {
      free_.clear();
      transfers_.clear();
    }
    return ended;
  }

  void wake() noexcept {
    if (on_ready_) return on_ready_();
    is_woken_ = true;
    if (HttpPoller* const poller = own_poller_) poller->wake();
  }

  void abandon() noexcept {
    answers_.clear();
    if (idle()) return;
    free_.clear();
    for (const auto& transfer : transfers_) {
      pool_->remove(transfer->easy());
      free_.push_back(transfer.get());
    }
  }

 private:
  void take(Transfer& transfer, CURLcode code) {
    Ended ended = transfer.ended(code);
    const bool needs_directory = transfer.prepare_with_directory(code);
    needs_directory_ = needs_directory_ || needs_directory;
    if ((needs_directory || transfer.prepare_again(code)) && pool_->add(transfer.easy(), transfer.timer())) return;
    free_.push_back(&transfer);
    transfer.show_answer(ended);
    answers_.push_back(std::move(ended));
    if (on_ready_ && answers_.size() == 1) on_ready_();
  }

  const HttpOptions& options_;
  const std::vector<std::string> secrets_;
  std::shared_ptr<HttpPoller> poller_;  ///< Unless it is shared, it is made for the first request.
  std::shared_ptr<HttpPoller::Pool> pool_;
  std::function<void()> on_ready_;  ///< It is set if the poller is shared.
  std::atomic<HttpPoller*> own_poller_{nullptr};
  std::atomic<bool> is_woken_{false};
  bool needs_directory_{false};
  std::vector<std::unique_ptr<Transfer>> transfers_;
  std::vector<Transfer*> free_;
  std::list<Ended> answers_;
};

HttpClient::HttpClient(const HttpOptions& options) {
  start_curl();
  require_usable_files_and_proxy(options);
  impl_ = std::make_unique<Impl>(options);
}

HttpClient::~HttpClient() = default;

bool HttpClient::share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) {
  return impl_->share_poller(poller, on_ready);
}

bool HttpClient::idle() const noexcept { return impl_->idle(); }
bool HttpClient::has_answer() const noexcept { return impl_->has_answer(); }
detail::SendQueue HttpClient::send_queue() const { return impl_->send_queue(); }

void HttpClient::start(std::size_t tag, Request request, std::chrono::milliseconds timeout) {
  impl_->start(tag, std::move(request), timeout);
}

std::optional<Ended> HttpClient::next(Duration most) { return impl_->next(most); }
void HttpClient::wake() noexcept { impl_->wake(); }
void HttpClient::abandon() noexcept { impl_->abandon(); }

std::string HttpClient::try_connection(std::string url, Duration timeout) && {
  if (curl_easy_setopt(impl_->free_transfer().easy(), CURLOPT_CONNECT_ONLY, 1L) != CURLE_OK)
    return "libcurl can't just connect";
  start(0, {std::move(url), {}, {}}, std::chrono::ceil<std::chrono::milliseconds>(timeout));
  const std::optional<Ended> ended = next();
  return !ended ? "interrupted" : ended->kind == Ended::Kind::answered ? "" : ended->reason;
}

}  // namespace waybill::transports
