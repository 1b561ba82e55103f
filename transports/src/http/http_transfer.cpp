#include "http/http_transfer.hpp"

#include <linux/sockios.h>
#include <netdb.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <stdexcept>
#include <system_error>
#include <utility>

#include "core/internal/error_marks.hpp"
#include "core/internal/redaction.hpp"
#include "http/answer_text.hpp"
#include "http/client_options.hpp"
#include "http/curl_errors.hpp"
#include "http/shown_headers.hpp"

namespace waybill::transports {
namespace {

/// A busy connection would otherwise never follow its name to another address, nor reach a balancer's new backends.
constexpr long kConnectionLifeSeconds = 60;
/// libcurl ignores a record's own lifetime, and would keep the old address for another minute.
constexpr long kAddressKeptSeconds = 5;
/// How long a body that decides nothing is waited for. It gives the reason, and its end lets the connection be kept.
constexpr Duration kWaitForBody = std::chrono::seconds{1};

/// libcurl reports that lack as a failure to resolve, to connect or to read a certificate, with an earlier errno.
bool is_out_of_descriptors() {
  const int spare = ::eventfd(0, EFD_CLOEXEC);
  if (spare >= 0) ::close(spare);
  return spare < 0 && (errno == EMFILE || errno == ENFILE);
}

/// After a plain close, the kernel goes on sending a request that has timed out. On a slow link, those would take the
/// time of the next requests, which would time out too. So a connection with unsent bytes is reset.
int close_socket(void* /*unused*/, curl_socket_t socket) {
  const linger reset{1, 0};
  if (int unsent = 0; ::ioctl(socket, SIOCOUTQNSD, &unsent) == 0 && unsent > 0)
    ::setsockopt(socket, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  return ::close(socket);
}

}  // namespace

Transfer::Transfer(const HttpOptions& options, const std::vector<std::string>& secrets, OnEnd on_end)
    : options_(options), secrets_(secrets), on_end_(std::move(on_end)), easy_(curl_easy_init()) {
  if (easy_ == nullptr) throw std::runtime_error("libcurl gives no handle");
  set_up();
}

void Transfer::put_off_directory_of_authorities() {
  constexpr long kKeptSeconds = 3600;
  const char* file = nullptr;
  curl_easy_getinfo(easy_, CURLINFO_CAINFO, &file);
  curl_easy_getinfo(easy_, CURLINFO_CAPATH, &directory_);
  std::error_code none;
  if (!options_.ca_file.empty() || file == nullptr || !std::filesystem::exists(file, none)) directory_ = nullptr;
  if (directory_ != nullptr) set(CURLOPT_CAPATH, nullptr);
  curl_easy_setopt(easy_, CURLOPT_CA_CACHE_TIMEOUT, kKeptSeconds);  // Not every TLS library has the option.
}

bool Transfer::prepare_with_directory(CURLcode code) {
  if (code != CURLE_PEER_FAILED_VERIFICATION || directory_ == nullptr || !has_time_left()) return false;
  return curl_easy_setopt(easy_, CURLOPT_CAPATH, std::exchange(directory_, nullptr)) == CURLE_OK;
}

void Transfer::prepare(HttpPoller::Pool& pool, std::size_t tag, Request request, std::chrono::milliseconds timeout) {
  pool_ = &pool;
  tag_ = tag;
  head_.clear();
  refusal_.clear();
  has_socket_ = is_connected_ = has_headers_ = false;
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
  link_body();
  set(CURLOPT_FORBID_REUSE, 0L);
  timer_ = detail::SilenceTimer(timeout);
  begun_ = std::chrono::steady_clock::now();
  if (std::exchange(fresh_, false)) set(CURLOPT_FRESH_CONNECT, 0L);
}

bool Transfer::prepare_again(CURLcode code) {
  if (code == CURLE_OPERATION_TIMEDOUT) return !is_connected_ && timer_.extension() > Duration{0} && has_time_left();
  if (fresh_ || (code != CURLE_SEND_ERROR && code != CURLE_RECV_ERROR && code != CURLE_GOT_NOTHING)) return false;
  long connects = 0;
  curl_easy_getinfo(easy_, CURLINFO_NUM_CONNECTS, &connects);
  if (connects != 0 || status() != 0 || !has_time_left()) return false;
  fresh_ = true;
  is_connected_ = false;
  set(CURLOPT_FRESH_CONNECT, 1L);
  return true;
}

Ended Transfer::ended(CURLcode code) {
  Ended ended;
  ended.tag = tag_;
  ended.status = status();
  ended.upload_time = timer_.extension();
  // A body beyond the limit does not change what the status said.
  const bool cut = code == CURLE_WRITE_ERROR && received_ > options_.response_limit;
  if (code != CURLE_OK && !(cut && has_headers_) && !status_decides()) {
    describe(code, ended);
    return ended;
  }
  if (request_.wants_body)
    ended.body = head_;
  else if (!head_.empty())
    ended.reason = shown_body(code != CURLE_OK);
  ended.retry_after = header("Retry-After");
  if (!ended.retry_after.empty()) ended.date = header("Date");
  if (ended.status < 200 || ended.status > 299) ended.location = masked(header("Location"), false);
  return ended;
}

void Transfer::show_answer(const Ended& ended) const {
  if (!options_.debug) return;
  const auto took = std::chrono::ceil<std::chrono::milliseconds>(std::chrono::steady_clock::now() - begun_);
  std::string line = "response " + std::to_string(number_) + " after " + format_duration(took) + ": ";
  if (ended.kind != Ended::Kind::answered) return options_.debug(line + "none: " + ended.reason);
  line += "HTTP " + std::to_string(ended.status);
  for (curl_header* one = nullptr; (one = curl_easy_nextheader(easy_, CURLH_HEADER, -1, one)) != nullptr;)
    line += shown_header(std::string{one->name} + ": " + masked(one->value, false));
  line += " | " + std::to_string(received_) + " bytes";
  if (!ended.reason.empty()) line += ": " + ended.reason;
  options_.debug(line);
}

void Transfer::show_request() {
  static std::atomic<unsigned> requests{0};  // of all workers: their lines come mixed
  number_ = ++requests;
  const std::string target = options_.target.redacted();
  const std::string& url = target.find("***") == std::string::npos ? request_.url : target;
  std::string line = "request " + std::to_string(number_) + ": " + options_.method + " " + url.substr(0, url.find('?'));
  if (!options_.query.empty()) line += "?***";
  for (std::size_t at = 0; at < request_.headers.size(); ++at) line += shown_header(request_.headers[at], is_own(at));
  if (!options_.target.user.empty()) line += shown_header("Authorization");
  options_.debug(line + " | " + std::to_string(request_.sent_size()) + " bytes");
}

std::string Transfer::shown_body(bool is_broken) const {
  const bool is_cut = is_broken || received_ > head_.size();
  return masked(recordable_text(head_, header("Content-Type"), is_cut), is_cut);
}

bool Transfer::is_own(std::size_t header) const { return header + request_.own_headers >= request_.headers.size(); }

void Transfer::set_text(CURLoption option, const std::string& value) {
  if (!value.empty()) set(option, value.c_str());
}

void Transfer::link_headers() {
  headers_.resize(request_.headers.size() + 1);
  for (std::size_t at = 0; at < request_.headers.size(); ++at)
    headers_[at] = {request_.headers[at].data(), &headers_[at + 1]};
  headers_.back() = {no_expect_.data(), nullptr};
  // libcurl 7.88 would sign that last header, which is never sent.
  if (request_.aws_signer && !request_.headers.empty()) headers_[request_.headers.size() - 1].next = nullptr;
}

void Transfer::link_body() {
  const char* whole = nullptr;
  for (const std::string_view piece : request_.sent_pieces())
    if (whole == nullptr && piece.size() == request_.sent_size()) whole = piece.data();
  set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request_.sent_size()));
  set(CURLOPT_POSTFIELDS, whole);
}

std::size_t Transfer::give_body(char* buffer, std::size_t, std::size_t room, void* self) noexcept {
  Transfer& transfer = *static_cast<Transfer*>(self);
  std::size_t skipped = transfer.given_;
  std::size_t count = 0;
  for (const std::string_view piece : transfer.request_.sent_pieces()) {
    const std::size_t from = std::min(skipped, piece.size());
    count += piece.copy(buffer + count, room - count, from);
    skipped -= from;
  }
  transfer.given_ += count;
  return count;
}

void Transfer::set_up() {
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
  set(CURLOPT_MAXLIFETIME_CONN, kConnectionLifeSeconds);
  set(CURLOPT_CLOSESOCKETFUNCTION, &close_socket);
  set(CURLOPT_DNS_CACHE_TIMEOUT, kAddressKeptSeconds);
  set(CURLOPT_READFUNCTION, &Transfer::give_body);
  set(CURLOPT_READDATA, this);
  // libcurl rewinds the body before it repeats a request. note_connection() does that for every repetition.
  set(
      CURLOPT_SEEKFUNCTION, +[](void*, curl_off_t, int) { return CURL_SEEKFUNC_OK; });
  set(CURLOPT_HEADERFUNCTION, &Transfer::take_header);
  set(CURLOPT_HEADERDATA, this);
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

curl_socket_t Transfer::open_socket(void* self, curlsocktype, curl_sockaddr* to) noexcept {
  Transfer& transfer = *static_cast<Transfer*>(self);
  std::array<char, NI_MAXHOST> digits{};  // stays empty, which is refused, for what is no IP address
  if (to->family == AF_INET || to->family == AF_INET6)
    ::getnameinfo(&to->addr, to->addrlen, digits.data(), NI_MAXHOST, nullptr, 0, NI_NUMERICHOST);
  if (transfer.refuses(digits.data())) return CURL_SOCKET_BAD;
  transfer.has_socket_ = true;
  return ::socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

int Transfer::note_connection(void* self, char* address, char*, int, int) noexcept {
  Transfer& transfer = *static_cast<Transfer*>(self);
  if (transfer.options_.refuse_address && !transfer.has_socket_ && transfer.refuses(address))
    return CURL_PREREQFUNC_ABORT;
  transfer.is_connected_ = true;
  transfer.given_ = 0;
  return CURL_PREREQFUNC_OK;
}

bool Transfer::refuses(std::string_view address) noexcept try {
  std::string why = options_.refuse_address(address.substr(0, address.find('%')));
  if (why.empty()) return false;
  if (refusal_.empty()) refusal_ = std::move(why);
  return true;
} catch (...) {  // nothing may be thrown through libcurl
  return true;
}

std::size_t Transfer::take_header(char* bytes, std::size_t, std::size_t count, void* self) noexcept try {
  Transfer& transfer = *static_cast<Transfer*>(self);
  const std::string_view line{bytes, count};
  // A proxy's answer to CONNECT and interim answers, such as 100, come here too.
  if ((line != "\r\n" && line != "\n") || !transfer.is_connected_ || transfer.status() < 200) return count;
  transfer.has_headers_ = true;
  if (transfer.status_decides()) transfer.pool_->time_out_at(transfer.easy_, steady_time() + kWaitForBody);
  // A balancer may choose a backend for each connection, and a sick backend can answer with any status. So a failure
  // ends the connection, and the next try may reach another one. With HTTP/1.1, no other request is on it. libcurl
  // reads this option when the transfer ends, and itself closes a connection that timed out or broke.
  if (!is_success(transfer.status(), transfer.options_)) curl_easy_setopt(transfer.easy_, CURLOPT_FORBID_REUSE, 1L);
  return count;
} catch (const std::bad_alloc&) {
  return 0;
}

bool Transfer::status_decides() const noexcept {
  if (!has_headers_ || request_.wants_body) return false;
  // A receiver may send its 200 before it reads. If the request then breaks off, it does not have the event.
  curl_off_t sent = 0;
  curl_easy_getinfo(easy_, CURLINFO_SIZE_UPLOAD_T, &sent);
  return static_cast<std::size_t>(sent) >= request_.sent_size() || !is_success(status(), options_);
}

long Transfer::status() const noexcept {
  long status = 0;
  curl_easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &status);
  return status;
}

std::size_t Transfer::take_body(char* bytes, std::size_t, std::size_t count, void* self) {
  Transfer& transfer = *static_cast<Transfer*>(self);
  const std::size_t limit = transfer.options_.response_limit;
  const std::size_t most = transfer.request_.wants_body ? limit : std::min(kHead, limit);
  transfer.head_.append(bytes, std::min(count, most - std::min(most, transfer.head_.size())));
  transfer.received_ += count;
  return transfer.received_ <= limit ? count : 0;
}

std::string Transfer::masked(std::string_view text, bool is_cut) const {
  if (text.empty()) return {};
  MaskedAnswer answer(text, is_cut);
  for (const std::string_view sent : {std::string_view{request_.body}, request_.payload})
    if (!sent.empty()) answer.hide_body(sent);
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

std::string Transfer::header(const char* name) const {
  curl_header* found = nullptr;
  return curl_easy_header(easy_, name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK ? found->value : std::string{};
}

void Transfer::describe_timeout(const std::string& text, Ended& ended) const {
  ended.kind = is_connected_ ? Ended::Kind::silent : Ended::Kind::away;
  ended.reason = is_connected_ ? std::string{error_marks::kNoWholeAnswer} + " within " + format_duration(timer_.limit())
                               : std::string{error_marks::kNoConnection} + " in time: " + text;
}

void Transfer::describe(CURLcode code, Ended& ended) const {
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
  } else if (!is_connected_ && is_out_of_descriptors()) {
    ended.kind = Ended::Kind::away;
    ended.reason = "no file descriptor left: raise this process's limit on open files";
  } else if (code == CURLE_COULDNT_CONNECT && system_error == ECONNREFUSED) {
    ended.reason = "refused: " + text;
  }
}

}  // namespace waybill::transports
