// Sends requests to RocketMQ's brokers and name servers over non-blocking connections, and caches the routes of topics.

#include "brokers/rocketmq/remoting.hpp"

#include <poll.h>

#include <algorithm>
#include <utility>

#include "brokers/curl_socket.hpp"
#include "core/internal/password_file.hpp"

namespace waybill::brokers::rocketmq {

/// Exchanges frames with one server, and never blocks once it is connected.
class RemotingClient::Connection {
 public:
  Connection(const Settings& settings, const std::string& address)
      : socket_(settings, with_ipv6_brackets(address), " (" + address + ')') {}

  void post(const Request& request, std::uint32_t id) {
    append_frame(request, id, socket_.output());
    ++unanswered_request_count_;
  }

  [[nodiscard]] bool is_idle() const { return unanswered_request_count_ == 0; }
  [[nodiscard]] int descriptor() const { return socket_.descriptor(); }

  pollfd write() { return socket_.write(); }

  void read(Responses& responses) {
    std::string_view rest = received_.append(socket_.read());
    while (auto response = consume_response(rest)) {
      const std::uint32_t id = response->id;
      responses.emplace(id, std::move(*response));
      --unanswered_request_count_;
    }
    received_.erase(0, received_.size() - rest.size());
  }

 private:
  /// A route may name an IPv6 address without brackets.
  static std::string with_ipv6_brackets(const std::string& address) {
    const std::size_t port = address.rfind(':');
    if (address.starts_with('[') || address.find(':') == port) return address;
    return '[' + address.substr(0, port) + ']' + address.substr(port);
  }

  CurlSocket socket_;
  std::string received_;
  std::size_t unanswered_request_count_{0};
};

RemotingClient::RemotingClient(const Settings& settings) : settings_(settings), secret_(settings.password) {}
RemotingClient::~RemotingClient() = default;

std::uint32_t RemotingClient::post(const std::string& address, Request request) {
  auto found = connections_.find(address);
  if (found == connections_.end())
    found = connections_.emplace(address, std::make_unique<Connection>(settings_, address)).first;
  // There is no login: each request is signed, and a connection outlives a secret that the broker refuses.
  if (next_secret_reload_.has_expired()) {
    secret_ = detail::current_password(settings_.options.text("password_file"), secret_);
    next_secret_reload_ = Countdown{std::chrono::seconds{1}};
  }
  if (!settings_.user.empty()) sign(request, settings_.user, secret_);
  found->second->post(request, ++last_id_);
  return last_id_;
}

void RemotingClient::poll_connections(Duration wait) {
  std::vector<pollfd> sockets;
  for (const auto& [address, connection] : connections_) sockets.push_back(connection->write());
  ::poll(sockets.data(), sockets.size(), ceil_milliseconds(wait));
  std::erase_if(connections_, [&](const auto& one) {
    try {
      one.second->read(responses_);
      return false;
    } catch (const TransportError&) {
      if (!one.second->is_idle()) throw;
      return true;  // brokers close connections that are not used
    }
  });
}

RemotingClient::Responses RemotingClient::exchange(Duration wait) {
  poll_connections(responses_.empty() ? wait : Duration{0});
  return std::exchange(responses_, {});
}

Response RemotingClient::await(std::uint32_t id) {
  for (const Countdown time{settings_.timeout}; !responses_.contains(id); poll_connections(time.left()))
    if (time.has_expired()) throw TransportError("no answer within " + format_duration(settings_.timeout));
  return std::move(responses_.extract(id).mapped());
}

detail::SendQueue RemotingClient::send_queue() const {
  detail::SendQueue queue;
  for (const auto& [address, connection] : connections_) queue.add(connection->descriptor());
  return queue;
}

TopicRouteCache::TopicRouteCache(const Settings& settings, Access access) : settings_(settings), access_(access) {
  entries_.emplace(kAutoCreateTemplateTopic, query_name_servers(kAutoCreateTemplateTopic));
}

const TopicRouteCache::Entry& TopicRouteCache::find(const std::string& topic) {
  using namespace std::chrono_literals;
  if (const auto known = entries_.find(topic); known != entries_.end() && !known->second.expiry.has_expired())
    return known->second;
  std::erase_if(entries_, [](const auto& one) { return one.second.queues.empty() && one.second.expiry.has_expired(); });
  Entry& entry = entries_[topic];
  try {
    entry = query_name_servers(topic);
  } catch (const TransportError&) {
    if (entry.queues.empty()) throw;  // else the brokers may well work without their name servers
  }
  entry.expiry = Countdown{entry.queues.empty() ? 200ms : 30s};
  return entry;
}

/// Each query uses a new connection, because name servers close idle ones.
TopicRouteCache::Entry TopicRouteCache::query_name_servers(const std::string& topic) {
  for (std::size_t tried = 1;; ++tried) {
    try {
      RemotingClient server(settings_);
      const Response route = server.await(
          server.post(settings_.hosts[name_server_index_].text(), {RequestCode::get_topic_route, {{"topic", topic}}}));
      if (route.code != ResponseCode::success) return {.refusal_reason = route.reason()};
      return {queues_of(route.body, access_),
              access_ == Access::write ? "no permission to write" : "no permission to read"};
    } catch (const TransportError& error) {
      name_server_index_ = (name_server_index_ + 1) % settings_.hosts.size();
      if (tried == settings_.hosts.size()) throw TransportError(error.what());  // No message has made it hang up.
    }
  }
}

}  // namespace waybill::brokers::rocketmq
