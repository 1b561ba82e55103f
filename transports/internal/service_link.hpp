#pragma once
// An application in another language (the "service") can start the relay as a child process, and have events
// delivered to its own handler functions over pipes. ServiceLink is the relay's end of those pipes. A "call" is one
// message to the service with a batch of events. The protocol is in docs/contributing/handlers.md.

#include <cstddef>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "waybill/transport.hpp"

namespace waybill::transports {

/// What a service has said of its handlers.
struct ServiceHandlers {
  std::set<std::string> types{};  ///< The type `*` stands for all others.
  std::size_t concurrency{4};     ///< The limit holds for all transports of a link together.
  Duration timeout{std::chrono::seconds{30}};
};

/// These are called on the link's thread, so they must be quick. They must not throw.
struct ServiceListener {
  std::function<void(std::string_view kind)> on_request;  ///< It gets each message that is no answer to a call.
  /// It is called once, when the service has ended or has broken the protocol. No call begins after it.
  std::function<void(const std::string& why, bool has_unanswered_calls)> on_end;
};

/// The connection to the service that has started this process. Thread-safe after listen(). SIGPIPE must be ignored.
class ServiceLink {
 public:
  struct Descriptors {
    int input;
    int output;
  };

  /// Takes the descriptors over, and closes them at its end.
  explicit ServiceLink(Descriptors descriptors);
  ~ServiceLink();
  ServiceLink(const ServiceLink&) = delete;
  ServiceLink& operator=(const ServiceLink&) = delete;

  /// Waits for a line, before listen(). Throws TransportError if the service ends instead.
  [[nodiscard]] std::string read_line();
  /// Reads all further messages on a thread of its own, which takes no signals.
  void listen(ServiceHandlers handlers, ServiceListener listener);
  /// Queues a line, given without its line feed. It never waits for the service.
  void send(const std::string& line);
  /// Returns a transport for one worker, after listen(). The link must outlive it.
  [[nodiscard]] std::unique_ptr<ITransport> transport();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill::transports
