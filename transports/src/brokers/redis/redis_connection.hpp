#pragma once
// A connection to Redis. hiredis writes the commands and parses the replies. Its own sockets are not used, because they
// raise SIGPIPE, and have no TLS before version 1.

#include <hiredis/hiredis.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "brokers/curl_socket.hpp"

namespace waybill::brokers::redis {

using Command = std::vector<std::string_view>;
using Reply = std::unique_ptr<redisReply, void (*)(void*)>;

/// Throws ConfigError if the library is not installed.
void load_hiredis();

/// Returns the server's error without the arguments that it quotes, or an empty string if the reply is no error.
[[nodiscard]] std::string error_of(const redisReply& reply);
/// Looks a name up in a reply that lists names and values in turn. Returns an empty string if it is not there.
[[nodiscard]] std::string_view value_of(const redisReply& reply, std::string_view name);

/// A pipeline of commands, whose replies come in the same order. Thread-compatible; throws TransportError.
class Connection {
 public:
  /// Connects and logs in.
  Connection(const Settings& settings, const Host& host);

  /// Runs a command as a part of connecting: all such calls share Settings::connect_timeout.
  [[nodiscard]] Reply call(const Command& command);
  /// As call(), but throws if the reply is an error.
  void call_or_throw(const Command& command);

  /// Buffers a command.
  void queue_command(const Command& command);
  /// Sends what is buffered, and waits up to `wait` for the server.
  void flush_and_wait(Duration wait);
  /// Returns nullptr if no further reply has come. A lost connection throws only after its last reply was taken.
  [[nodiscard]] Reply next_reply();
  [[nodiscard]] detail::SendQueue send_queue() const { return detail::SendQueue{}.add(socket_.descriptor()); }

 private:
  Duration connect_timeout_;
  Countdown connect_deadline_{connect_timeout_};
  CurlSocket socket_;
  std::unique_ptr<redisReader, void (*)(redisReader*)> reader_;
  std::size_t bytes_without_reply_{0};
  std::string write_failure_;
};

}  // namespace waybill::brokers::redis
