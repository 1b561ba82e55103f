#include "http/http_client.hpp"

#include <curl/curl.h>
#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <list>
#include <stdexcept>
#include <system_error>
#include <utility>

#include "http/answer_text.hpp"
#include "http/client_options.hpp"
#include "http/curl_errors.hpp"
#include "http/html_text.hpp"
#include "http/http_poller.hpp"
#include "http/shown_headers.hpp"
#include "waybill/detail/error_marks.hpp"
#include "waybill/detail/shared_connections.hpp"
#include "waybill/error.hpp"
#include "waybill/redaction.hpp"

namespace waybill::transports {
namespace {

/// Once for the process, before any thread of ours uses it.
void start_curl() {
  static const CURLcode started = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (started != CURLE_OK) throw ConfigError(std::string("libcurl does not start: ") + curl_easy_strerror(started));
}

/// One request at a time, and its answer.
class Transfer final : public HttpPoller::Listener {
 public:
  using OnEnd = std::function<void(Transfer&, CURLcode)>;

  /// The options and the secrets must outlive it.
  Transfer(const HttpOptions& options, const std::vector<std::string>& secrets, OnEnd on_end)
      : options_(options), secrets_(secrets), on_end_(std::move(on_end)), easy_(curl_easy_init()) {
    if (easy_ == nullptr) throw std::runtime_error("libcurl gives no handle");
    set_up();
  }
  ~Transfer() { curl_easy_cleanup(easy_); }
  Transfer(const Transfer&) = delete;
  Transfer& operator=(const Transfer&) = delete;

  [[nodiscard]] CURL* easy() const noexcept { return easy_; }
  void on_end(CURLcode code) override { on_end_(*this, code); }

  /// Makes it trust the system's file of authorities alone, until a certificate needs their directory too.
  ///
  /// libcurl keeps the certificates that it has read only if it has no directory to look in. Otherwise it reads the
  /// file again for each connection, and keeps 800 KB for it, although the two usually hold the same.
  void put_off_directory_of_authorities() {
    constexpr long kKeptSeconds = 3600;
    const char* file = nullptr;
    curl_easy_getinfo(easy_, CURLINFO_CAINFO, &file);
    curl_easy_getinfo(easy_, CURLINFO_CAPATH, &directory_);
    std::error_code none;
    if (!options_.ca_file.empty() || file == nullptr || !std::filesystem::exists(file, none)) directory_ = nullptr;
    if (directory_ != nullptr) set(CURLOPT_CAPATH, nullptr);
    curl_easy_setopt(easy_, CURLOPT_CA_CACHE_TIMEOUT, kKeptSeconds);  // Not every TLS library has the option.
  }
  /// Returns true if the certificate was not trusted without that directory. The request is then ready to go again.
  [[nodiscard]] bool prepare_with_directory(CURLcode code) {
    if (code != CURLE_PEER_FAILED_VERIFICATION || directory_ == nullptr || !limit_to_time_left()) return false;
    return curl_easy_setopt(easy_, CURLOPT_CAPATH, std::exchange(directory_, nullptr)) == CURLE_OK;
  }

  void prepare(std::size_t tag, Request request, std::chrono::milliseconds timeout) {
    tag_ = tag;
    head_.clear();
    refusal_.clear();
    has_socket_ = is_connected_ = false;
    received_ = 0;
    request_ = std::move(request);
    if (options_.debug) show_request();
    link_headers();
    if (request_.aws_signer) {
      set(CURLOPT_PATH_AS_IS, 0L);  // libcurl 8.14 refuses to sign with it.
      set_text(CURLOPT_AWS_SIGV4, "aws:amz:" + request_.aws_signer->scope);
      set_text(CURLOPT_USERNAME, request_.aws_signer->key_id);
      set_text(CURLOPT_PASSWORD, request_.aws_signer->secret);
    }
    set(CURLOPT_URL, request_.url.c_str());
    set(CURLOPT_HTTPHEADER, headers_.data());
    set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request_.sent_body().size()));
    set(CURLOPT_POSTFIELDS, request_.sent_body().data());
    timeout_ = timeout;
    set(CURLOPT_TIMEOUT_MS, static_cast<long>(timeout.count()));
    begun_ = std::chrono::steady_clock::now();
    if (std::exchange(fresh_, false)) set(CURLOPT_FRESH_CONNECT, 0L);
  }

  /// True when the request met only kept connections that the receiver had closed: it is then ready to go once more, on
  /// a new one. libcurl repeats such a request itself, but only five times, which 7.88 counts over a handle's life.
  [[nodiscard]] bool prepare_again(CURLcode code) {
    if (fresh_ || (code != CURLE_SEND_ERROR && code != CURLE_RECV_ERROR && code != CURLE_GOT_NOTHING)) return false;
    long connects = 0;
    long status = 0;
    curl_easy_getinfo(easy_, CURLINFO_NUM_CONNECTS, &connects);
    curl_easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &status);
    if (connects != 0 || status != 0 || !limit_to_time_left()) return false;
    fresh_ = true;
    is_connected_ = false;
    set(CURLOPT_FRESH_CONNECT, 1L);
    return true;
  }

  [[nodiscard]] Ended ended(CURLcode code) {
    Ended ended;
    ended.tag = tag_;
    curl_easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &ended.status);
    // A body beyond the limit does not change what the status said.
    const bool cut = code == CURLE_WRITE_ERROR && received_ > options_.response_limit;
    if (code != CURLE_OK && (!cut || ended.status < 200)) {
      describe(code, ended);
      return ended;
    }
    if (request_.wants_body)
      ended.body = head_;
    else if (!head_.empty())
      ended.reason = shown_body();
    ended.retry_after = header("Retry-After");
    if (ended.status < 200 || ended.status > 299) ended.location = masked(header("Location"), false);
    return ended;
  }

  void show_answer(const Ended& ended) const {
    if (!options_.debug) return;
    const auto took = std::chrono::ceil<std::chrono::milliseconds>(std::chrono::steady_clock::now() - begun_);
    std::string line = "response " + std::to_string(number_) + " after " + format_duration(took) + ": ";
    if (ended.kind != Ended::Kind::answered) return options_.debug(line + "none: " + ended.reason);
    line += "HTTP " + std::to_string(ended.status);
    for (curl_header* one = nullptr; (one = curl_easy_nextheader(easy_, CURLH_HEADER, -1, one)) != nullptr;)
      line += shown_header(std::string{one->name} + ": " + masked(one->value, false));
    line += " | " + std::to_string(received_) + " bytes";
    if (!head_.empty()) line += ": " + ended.reason;
    options_.debug(line);
  }

 private:
  /// Returns false if none is left.
  [[nodiscard]] bool limit_to_time_left() {
    const auto left =
        std::chrono::floor<std::chrono::milliseconds>(begun_ + timeout_ - std::chrono::steady_clock::now());
    if (left.count() > 0) set(CURLOPT_TIMEOUT_MS, static_cast<long>(left.count()));
    return left.count() > 0;
  }

  void show_request() {
    static std::atomic<unsigned> requests{0};  // of all workers: their lines come mixed
    number_ = ++requests;
    const std::string target = options_.target.redacted();
    const std::string& url = target.find("***") == std::string::npos ? request_.url : target;
    std::string line =
        "request " + std::to_string(number_) + ": " + options_.method + " " + url.substr(0, url.find('?'));
    if (!options_.query.empty()) line += "?***";
    for (std::size_t at = 0; at < request_.headers.size(); ++at) line += shown_header(request_.headers[at], is_own(at));
    if (!options_.target.user.empty()) line += shown_header("Authorization");
    options_.debug(line + " | " + std::to_string(request_.sent_body().size()) + " bytes");
  }

  [[nodiscard]] std::string shown_body() const {
    const bool is_cut = received_ > head_.size();
    const std::string text = answer_in_utf8(head_, header("Content-Type"), is_cut);
    return masked(is_html(text) ? words_of_html(text) : text, is_cut);
  }

  [[nodiscard]] bool is_own(std::size_t header) const {
    return header + request_.own_headers >= request_.headers.size();
  }

  template <class Value>
  void set(CURLoption option, Value value) {
    if (const CURLcode code = curl_easy_setopt(easy_, option, value); code != CURLE_OK)
      throw ConfigError(std::string("libcurl: ") + curl_easy_strerror(code));
  }
  void set_text(CURLoption option, const std::string& value) {
    if (!value.empty()) set(option, value.c_str());
  }
  /// libcurl's list over our texts, without a copy of each.
  void link_headers() {
    headers_.resize(request_.headers.size() + 1);
    for (std::size_t at = 0; at < request_.headers.size(); ++at)
      headers_[at] = {request_.headers[at].data(), &headers_[at + 1]};
    headers_.back() = {no_expect_.data(), nullptr};
    // libcurl 7.88 would sign that last header, which is never sent.
    if (request_.aws_signer && !request_.headers.empty()) headers_[request_.headers.size() - 1].next = nullptr;
  }

  void set_up() {
    set(CURLOPT_PRIVATE, static_cast<Listener*>(this));
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_QUICK_EXIT, 1L);  // else a name server that does not answer holds us for longer than any time-out
    set(CURLOPT_PROTOCOLS_STR, "http,https");
    set(CURLOPT_FOLLOWLOCATION, 0L);
    set(CURLOPT_PATH_AS_IS, 1L);
    set(CURLOPT_POST, 1L);
    set(CURLOPT_CUSTOMREQUEST, options_.method.c_str());
    // All speak it. Over HTTP/2, libcurl 7.88 takes a receiver that answers before it has read the event for a failure.
    set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
    set(CURLOPT_USERAGENT, "waybill");
    set(CURLOPT_CONNECTTIMEOUT_MS,
        static_cast<long>(std::chrono::ceil<std::chrono::milliseconds>(options_.connect_timeout).count()));
    set(CURLOPT_TCP_KEEPALIVE, 1L);
    set(CURLOPT_ERRORBUFFER, error_.data());
    set(CURLOPT_WRITEFUNCTION, &Transfer::take_body);
    set(CURLOPT_WRITEDATA, this);
    set(CURLOPT_PREREQFUNCTION, &Transfer::note_connection);
    set(CURLOPT_PREREQDATA, this);
    set(CURLOPT_SSL_VERIFYPEER, options_.verify ? 1L : 0L);
    set(CURLOPT_SSL_VERIFYHOST, options_.verify ? 2L : 0L);
    set_text(CURLOPT_CAINFO, options_.ca_file);
    if (!options_.ca_file.empty()) set(CURLOPT_CAPATH, nullptr);  // else the system's authorities are trusted as well
    set_text(CURLOPT_SSLCERT, options_.client_cert_file);
    set_text(CURLOPT_SSLKEY, options_.client_key_file);
    set_text(CURLOPT_PROXY, options_.proxy);
    if (!options_.proxy.empty()) set(CURLOPT_NOPROXY, "");  // Otherwise the variable no_proxy overrides the option.
    set_text(CURLOPT_USERNAME, options_.target.user);
    if (options_.target.password) set_text(CURLOPT_PASSWORD, *options_.target.password);
    if (!options_.refuse_address) return;
    set(CURLOPT_PROXY, "");  // not even the environment's: it would choose the address, and with the relay's login
    set(CURLOPT_OPENSOCKETFUNCTION, &Transfer::open_socket);
    set(CURLOPT_OPENSOCKETDATA, this);
  }

  /// libcurl asks for each address that it tries, after resolving: a name can't change its answer in between.
  static curl_socket_t open_socket(void* self, curlsocktype, curl_sockaddr* to) noexcept {
    Transfer& transfer = *static_cast<Transfer*>(self);
    std::array<char, NI_MAXHOST> digits{};  // stays empty, which is refused, for what is no IP address
    if (to->family == AF_INET || to->family == AF_INET6)
      ::getnameinfo(&to->addr, to->addrlen, digits.data(), NI_MAXHOST, nullptr, 0, NI_NUMERICHOST);
    if (transfer.refuses(digits.data())) return CURL_SOCKET_BAD;
    transfer.has_socket_ = true;
    return ::socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
  }

  /// libcurl calls it after all handshakes, and for each request on a kept connection. Its timers can't tell whether
  /// there is one: 8.23 also sets them when connecting fails. A kept connection may have been made by another client,
  /// which was allowed more addresses, so its address is checked too.
  static int note_connection(void* self, char* address, char*, int, int) noexcept {
    Transfer& transfer = *static_cast<Transfer*>(self);
    if (transfer.options_.refuse_address && !transfer.has_socket_ && transfer.refuses(address))
      return CURL_PREREQFUNC_ABORT;
    transfer.is_connected_ = true;
    return CURL_PREREQFUNC_OK;
  }

  bool refuses(std::string_view address) noexcept try {
    std::string why = options_.refuse_address(address.substr(0, address.find('%')));
    if (why.empty()) return false;
    if (refusal_.empty()) refusal_ = std::move(why);
    return true;
  } catch (...) {  // nothing may be thrown through libcurl
    return true;
  }

  static std::size_t take_body(char* bytes, std::size_t, std::size_t count, void* self) {
    Transfer& transfer = *static_cast<Transfer*>(self);
    const std::size_t limit = transfer.options_.response_limit;
    const bool is_page = is_html(transfer.head_.empty() ? std::string_view{bytes, count} : transfer.head_);
    const std::size_t most = transfer.request_.wants_body ? limit : std::min(is_page ? kHeadOfPage : kHead, limit);
    transfer.head_.append(bytes, std::min(count, most - std::min(most, transfer.head_.size())));
    transfer.received_ += count;
    return transfer.received_ <= limit ? count : 0;
  }

  /// Neither payload nor secret may get into a reason, not even by way of the destination.
  [[nodiscard]] std::string masked(std::string_view text, bool is_cut) const {
    if (text.empty()) return {};
    MaskedAnswer answer(text, is_cut);
    answer.hide_body(request_.body);
    for (const std::string& secret : secrets_) answer.hide_secret(secret);
    for (std::size_t at = 0; at < request_.headers.size(); ++at) {
      const std::string& line = request_.headers[at];
      const std::size_t colon = line.find(':');
      // A reason may name a producer's header, as the store has both; the log is read by others.
      if (colon != std::string::npos && (is_own(at) || (options_.debug && !is_harmless_header(line.substr(0, colon)))))
        answer.hide_secret(std::string_view{line}.substr(colon + 1));
    }
    return answer.shown();
  }

  [[nodiscard]] std::string header(const char* name) const {
    curl_header* found = nullptr;
    return curl_easy_header(easy_, name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK ? found->value : std::string{};
  }

  void describe_timeout(const std::string& text, Ended& ended) const {
    ended.kind = is_connected_ ? Ended::Kind::silent : Ended::Kind::away;
    ended.reason = is_connected_ ? std::string{error_marks::kNoWholeAnswer} + " within " + format_duration(timeout_)
                                 : std::string{error_marks::kNoConnection} + " in time: " + text;
  }

  void describe(CURLcode code, Ended& ended) const {
    if (!refusal_.empty() && !has_socket_) {
      ended.kind = Ended::Kind::away;
      ended.reason = refusal_;
      return;
    }
    const std::string text = error_.front() == '\0' ? curl_easy_strerror(code) : without_secrets(error_.data());
    if (code == CURLE_OPERATION_TIMEDOUT) {
      describe_timeout(text, ended);
      return;
    }
    if (text.starts_with("Unsupported proxy")) {  // goes on with the proxy as it was written, password and all
      ended.kind = Ended::Kind::away;
      ended.reason = text.substr(0, text.find('\'')) + "'***'; in http_proxy, https_proxy or all_proxy " + kProxyForm;
      return;
    }
    long proxy_status = 0;
    long system_error = 0;
    curl_easy_getinfo(easy_, CURLINFO_HTTP_CONNECTCODE, &proxy_status);
    curl_easy_getinfo(easy_, CURLINFO_OS_ERRNO, &system_error);
    const auto* known =
        std::find_if(kCurlErrors.begin(), kCurlErrors.end(), [&](const auto& one) { return one.code == code; });
    ended.kind = known == kCurlErrors.end() ? Ended::Kind::silent : known->kind;
    ended.reason = known == kCurlErrors.end() ? text : std::string(known->what) + " (" + text + ")";
    if (proxy_status >= 300) {
      ended.kind = Ended::Kind::away;
      ended.reason = std::string{error_marks::kProxyRefuses} + ": HTTP " + std::to_string(proxy_status);
    } else if (code == CURLE_COULDNT_CONNECT && system_error == ECONNREFUSED) {
      ended.reason = "refused: " + text;
    }
  }

  const HttpOptions& options_;
  const std::vector<std::string>& secrets_;
  OnEnd on_end_;
  CURL* easy_;
  const char* directory_{nullptr};  ///< The system's directory of authorities, while it is not used.
  std::size_t tag_{0};
  unsigned number_{0};  ///< in the debug log
  Request request_;
  std::string no_expect_{"Expect:"};  ///< which would cost a whole round trip for nothing
  std::vector<curl_slist> headers_;
  std::chrono::milliseconds timeout_{0};
  std::chrono::steady_clock::time_point begun_;
  bool fresh_{false};        ///< it is on its second way
  std::string head_;         ///< of the answer's body
  std::size_t received_{0};  ///< bytes of it
  std::string refusal_;      ///< of the first address that was not allowed
  bool has_socket_{false};   ///< another one was
  bool is_connected_{false};
  std::array<char, CURL_ERROR_SIZE> error_{};
};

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
    transfer.prepare(tag, std::move(request), timeout);
    if (!pool_->add(transfer.easy())) throw std::runtime_error("libcurl does not take the request");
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
    if ((needs_directory || transfer.prepare_again(code)) && pool_->add(transfer.easy())) return;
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
