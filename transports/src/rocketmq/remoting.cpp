#include "rocketmq/remoting.hpp"

#include <curl/curl.h>
#include <poll.h>

#include <algorithm>
#include <array>
#include <utility>

#include "waybill/detail/password_file.hpp"

namespace waybill::brokers::rocketmq {

/// A connection never blocks once it is made. libcurl only resolves names, connects and does TLS.
class Remoting::Connection {
 public:
  Connection(const Settings& settings, std::string address) : address_(std::move(address)) {
    if (!curl_) fail("libcurl does not start");
    const Tls& tls = settings.tls;
    set(CURLOPT_URL, ((tls.on ? "https://" : "http://") + bracketed(address_)).c_str());
    set(CURLOPT_CONNECT_ONLY, 1L);
    set(CURLOPT_PROXY, "");
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_ERRORBUFFER, error_.data());
    set(CURLOPT_CONNECTTIMEOUT_MS, long{whole_milliseconds(settings.connect_timeout)});
    set(CURLOPT_SSL_ENABLE_ALPN, 0L);
    set(CURLOPT_SSL_VERIFYPEER, tls.verify ? 1L : 0L);
    set(CURLOPT_SSL_VERIFYHOST, tls.verify ? 2L : 0L);
    if (!tls.ca_file.empty()) {
      set(CURLOPT_CAINFO, tls.ca_file.c_str());
      set(CURLOPT_CAPATH, nullptr);  // else the system's authorities are trusted as well
    }
    if (!tls.cert_file.empty()) set(CURLOPT_SSLCERT, tls.cert_file.c_str());
    if (!tls.key_file.empty()) set(CURLOPT_SSLKEY, tls.key_file.c_str());
    require(curl_easy_perform(curl_.get()));
    require(curl_easy_getinfo(curl_.get(), CURLINFO_ACTIVESOCKET, &socket_));
  }

  void post(const Request& request, std::uint32_t id) {
    append_frame(request, id, posted_);
    ++unanswered_;
  }

  [[nodiscard]] bool idle() const { return unanswered_ == 0; }

  /// Writes as much as the socket takes, and returns what to poll for.
  pollfd write() {
    while (!unsent_.empty() || !posted_.empty()) {
      if (unsent_.empty()) unsent_ = sending_ = std::exchange(posted_, {});
      std::size_t sent = 0;
      const CURLcode code = curl_easy_send(curl_.get(), unsent_.data(), unsent_.size(), &sent);
      if (code == CURLE_AGAIN) return {socket_, POLLIN | POLLOUT, 0};
      require(code);
      unsent_.remove_prefix(sent);
    }
    return {socket_, POLLIN, 0};
  }

  /// Reads once, into a buffer that holds a whole TLS record, so that nothing stays where poll() can't see it.
  void read(Responses& responses) {
    std::size_t size = 0;
    const CURLcode code = curl_easy_recv(curl_.get(), piece_.data(), piece_.size(), &size);
    if (code == CURLE_AGAIN) return;
    require(code);
    if (size == 0) fail("the server closed the connection");
    std::string_view rest = received_.append(piece_.data(), size);
    while (auto response = take_response(rest)) {
      const std::uint32_t id = response->id;
      responses.emplace(id, std::move(*response));
      --unanswered_;
    }
    received_.erase(0, received_.size() - rest.size());
  }

 private:
  /// A route may name an IPv6 address without brackets.
  static std::string bracketed(const std::string& address) {
    const std::size_t port = address.rfind(':');
    if (address.starts_with('[') || address.find(':') == port) return address;
    return '[' + address.substr(0, port) + ']' + address.substr(port);
  }

  template <class Value>
  void set(CURLoption option, Value value) {
    require(curl_easy_setopt(curl_.get(), option, value));
  }

  void require(CURLcode code) const {
    if (code == CURLE_COULDNT_CONNECT) fail("can't connect");  // libcurl's text differs each time
    if (code != CURLE_OK) fail(error_[0] != '\0' ? error_.data() : curl_easy_strerror(code));
  }

  [[noreturn]] void fail(const std::string& reason) const { throw TransportError(reason + " (" + address_ + ')'); }

  std::string address_;
  std::array<char, CURL_ERROR_SIZE> error_{};
  std::unique_ptr<CURL, void (*)(CURL*)> curl_{curl_easy_init(), curl_easy_cleanup};
  curl_socket_t socket_{CURL_SOCKET_BAD};
  std::string posted_;
  std::string sending_;  ///< The buffer is separate because TLS repeats an unfinished write from the same address.
  std::string_view unsent_;
  std::array<char, 65536> piece_{};
  std::string received_;
  std::size_t unanswered_{0};
};

Remoting::Remoting(const Settings& settings) : settings_(settings), secret_(settings.password) {}
Remoting::~Remoting() = default;

std::uint32_t Remoting::post(const std::string& address, Request request) {
  auto found = connections_.find(address);
  if (found == connections_.end())
    found = connections_.emplace(address, std::make_unique<Connection>(settings_, address)).first;
  // There is no login: each request is signed, and a connection outlives a secret that the broker refuses.
  if (secret_is_fresh_.over()) {
    secret_ = detail::current_password(settings_.options.text("password_file"), secret_);
    secret_is_fresh_ = Countdown{std::chrono::seconds{1}};
  }
  if (!settings_.user.empty()) sign(request, settings_.user, secret_);
  found->second->post(request, ++last_id_);
  return last_id_;
}

void Remoting::transfer(Duration wait) {
  std::vector<pollfd> sockets;
  for (const auto& [address, connection] : connections_) sockets.push_back(connection->write());
  ::poll(sockets.data(), sockets.size(), whole_milliseconds(wait));
  std::erase_if(connections_, [&](const auto& one) {
    try {
      one.second->read(responses_);
      return false;
    } catch (const TransportError&) {
      if (!one.second->idle()) throw;
      return true;  // brokers close connections that are not used
    }
  });
}

Remoting::Responses Remoting::exchange(Duration wait) {
  transfer(responses_.empty() ? wait : Duration{0});
  return std::exchange(responses_, {});
}

Response Remoting::await(std::uint32_t id) {
  for (const Countdown time{settings_.timeout}; !responses_.contains(id); transfer(time.left()))
    if (time.over()) throw TransportError("no answer within " + format_duration(settings_.timeout));
  return std::move(responses_.extract(id).mapped());
}

Directory::Directory(const Settings& settings, Access access) : settings_(settings), access_(access) {
  entries_.emplace(kModelTopic, ask(kModelTopic));
}

const Directory::Entry& Directory::find(const std::string& topic) {
  using namespace std::chrono_literals;
  if (const auto known = entries_.find(topic); known != entries_.end() && !known->second.valid.over())
    return known->second;
  std::erase_if(entries_, [](const auto& one) { return one.second.queues.empty() && one.second.valid.over(); });
  Entry& entry = entries_[topic];
  try {
    entry = ask(topic);
  } catch (const TransportError&) {
    if (entry.queues.empty()) throw;  // else the brokers may well work without their name servers
  }
  entry.valid = Countdown{entry.queues.empty() ? 200ms : 30s};
  return entry;
}

/// Each query uses a new connection, because name servers close idle ones.
Directory::Entry Directory::ask(const std::string& topic) {
  for (std::size_t tried = 1;; ++tried) {
    try {
      Remoting server(settings_);
      const Response route =
          server.await(server.post(settings_.hosts[host_].text(), {Operation::route, {{"topic", topic}}}));
      if (route.code != Code::success) return {.refusal = route.reason()};
      return {queues_of(route.body, access_),
              access_ == Access::write ? "no permission to write" : "no permission to read"};
    } catch (const TransportError&) {
      host_ = (host_ + 1) % settings_.hosts.size();
      if (tried == settings_.hosts.size()) throw;
    }
  }
}

}  // namespace waybill::brokers::rocketmq
