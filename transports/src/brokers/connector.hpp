#pragma once
// Connects to a broker, and disconnects from it, within a time limit. Name resolution and some client libraries can
// block without one, so those calls run on a separate thread.

#include <algorithm>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <type_traits>
#include <utility>

#include "brokers/client_support.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/masked_answer.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/threads.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {

/// Holds at most one client of a broker. Thread-compatible. An attempt to connect that exceeds the time limit keeps
/// running, and a later connect() picks up its result. So a slow name server delays a connection, but does not prevent
/// it.
template <class Client>
class Connector {
 public:
  /// Throws ConfigError.
  Connector(const Broker& broker, const Broker::Side<Client>& side, Url url)
      : broker_(broker), connect_(side.connect), url_(std::move(url)), settings_(settings_of(broker, kRole, url_)) {}
  ~Connector() { release_client_and_attempt(); }
  Connector(const Connector&) = delete;
  Connector& operator=(const Connector&) = delete;

  [[nodiscard]] const Settings& settings() const noexcept { return settings_; }
  /// These apply to later connections.
  void set_reader(std::string name) { settings_.reader = std::move(name); }
  void set_checkpoint(std::string text) { settings_.checkpoint = std::move(text); }
  void set_checkpoint_reader(std::function<std::string()> read) { settings_.read_stored_checkpoint = std::move(read); }
  /// Returns nullptr while there is no connection. An attempt's client counts only once connect() has joined its
  /// thread.
  [[nodiscard]] Client* client() const { return attempt_ && !thread_.joinable() ? attempt_->client.get() : nullptr; }

  /// Returns the client, after connecting if necessary, for which it waits no longer than `most`. Throws
  /// TransportError.
  Client& connect(Duration most = Duration::max()) {
    if (client() != nullptr) return *client();
    // Begin a new attempt if there is none, if the last one has failed, or if it has been running for too long.
    if (!attempt_ || (attempt_ends_within(Duration{0}) ? !attempt_->client : attempt_deadline_.has_expired()))
      start_attempt();
    // The connector waits a little longer than the client, whose own error says more.
    if (!attempt_ends_within(std::min<Duration>(most, settings_.connect_timeout + std::chrono::milliseconds{500})))
      throw TransportError(std::string{error_marks::kNoConnection} + " within " +
                           format_duration(std::min(most, settings_.connect_timeout)) +
                           ": the host or its name server does not answer");
    thread_.join();
    if (!attempt_->client) throw TransportError(attempt_->failure);
    return *attempt_->client;
  }

  /// Drops a client that has failed. An attempt to connect that is still running goes on. A producer's checkpoint is
  /// left in settings().
  void disconnect() {
    if (client() == nullptr) return;
    if constexpr (kRole == Role::producer) settings_.checkpoint = client()->checkpoint();
    release_client_and_attempt();
  }

  /// Returns the reason with the broker's name and address in front.
  [[nodiscard]] std::string with_broker_address(std::string_view reason) const {
    std::string hosts;
    for (const Host& host : settings_.hosts) hosts += (hosts.empty() ? "" : ",") + host.text();
    return std::string{broker_.name} + " at " + hosts + ": " + printable_line(reason);
  }

 private:
  static constexpr Role kRole = std::is_same_v<Client, IProducer> ? Role::producer : Role::consumer;

  /// The state that is shared with the connecting thread, which keeps it alive if the attempt is abandoned. It also
  /// owns the client afterwards, and the settings to which that refers.
  struct ConnectAttempt {
    Settings settings;
    std::unique_ptr<Client> client{};
    std::string failure{};
    std::promise<void> completion_promise{};
    std::future<void> completion{completion_promise.get_future()};
  };

  [[nodiscard]] bool attempt_ends_within(Duration wait) const {
    return attempt_->completion.wait_for(wait) == std::future_status::ready;
  }

  [[nodiscard]] Duration max_attempt_duration() const { return 5 * settings_.connect_timeout; }

  void release_client_and_attempt() {
    if (thread_.joinable() && attempt_ends_within(Duration{0})) thread_.join();
    if (kRole == Role::consumer && client() != nullptr) close_with_timeout();
    if (thread_.joinable()) thread_.detach();
    attempt_.reset();
  }

  /// Destroys a consumer on another thread, and abandons that thread if it takes too long. A consumer that closes talks
  /// to its broker, and librdkafka can wait for ever in that. A producer can't be abandoned in this way, because it
  /// must be gone before the messages that it refers to.
  void close_with_timeout() {
    try {
      attempt_->completion_promise = {};
      attempt_->completion = attempt_->completion_promise.get_future();
      std::thread closer = detail::start_thread([attempt = attempt_] {
        attempt->client.reset();
        attempt->completion_promise.set_value();
      });
      attempt_ends_within(settings_.timeout + max_attempt_duration()) ? closer.join() : closer.detach();
    } catch (const std::exception&) {
      attempt_->client.reset();  // The system has no thread to spare.
    }
  }

  void start_attempt() {
    release_client_and_attempt();
    try {
      attempt_ =
          std::make_shared<ConnectAttempt>(ConnectAttempt{settings_of(broker_, kRole, url_)});  // Files are reread.
    } catch (const ConfigError& error) {
      throw TransportError(error.what());
    }
    attempt_->settings.reader = settings_.reader;
    attempt_->settings.checkpoint = settings_.checkpoint;
    attempt_->settings.read_stored_checkpoint = settings_.read_stored_checkpoint;
    std::vector<Host>& hosts = attempt_->settings.hosts;  // one that hangs must not always be the first
    std::rotate(hosts.begin(), hosts.begin() + static_cast<std::ptrdiff_t>(attempt_count_++ % hosts.size()),
                hosts.end());
    attempt_deadline_ = Countdown{max_attempt_duration()};
    thread_ = detail::start_thread([attempt = attempt_, open = connect_] {
      try {
        run_password_command(attempt->settings);
        attempt->client = open(attempt->settings);
      } catch (const std::exception& error) {
        // A server may quote the login that it refuses. Without a password, the user may be a token.
        const Settings& login = attempt->settings;
        detail::MaskedAnswer answer(error.what(), false);
        answer.hide_secret(login.password.empty() ? login.user : login.password);
        attempt->failure = answer.masked();
      }
      attempt->completion_promise.set_value();
    });
  }

  const Broker& broker_;
  std::unique_ptr<Client> (*connect_)(const Settings&);
  Url url_;
  Settings settings_;
  std::shared_ptr<ConnectAttempt> attempt_;
  std::thread thread_;
  Countdown attempt_deadline_{Duration{0}};  ///< When it is over, the running attempt is abandoned.
  std::size_t attempt_count_{0};
};

}  // namespace waybill::brokers
