// Sends requests to RocketMQ's brokers and name servers over non-blocking connections, and caches the routes of topics.

#include "rocketmq/remoting.hpp"

#include <poll.h>

#include <algorithm>
#include <utility>

#include "broker/curl_socket.hpp"
#include "waybill/detail/password_file.hpp"

namespace waybill::brokers::rocketmq {

/// Exchanges frames with one server, and never blocks once it is connected.
class Remoting::Connection {
 public:
  Connection(const Settings& settings, const std::string& address)
      : socket_(settings, bracketed(address), " (" + address + ')') {}

  void post(const Request& request, std::uint32_t id) {
    append_frame(request, id, socket_.output());
    ++unanswered_;
  }

  [[nodiscard]] bool idle() const { return unanswered_ == 0; }

  pollfd write() { return socket_.write(); }

  void read(Responses& responses) {
    std::string_view rest = received_.append(socket_.read());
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

  CurlSocket socket_;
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
