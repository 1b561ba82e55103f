#pragma once
// Where a consumer stands in a queue, and what it has missed.
//
// RabbitMQ keeps no place in a stream for an AMQP client, does not say that a stream is another one than before, and
// answers an offset beyond its end with silence. So the checkpoint has the offset and a fingerprint of the last
// message, and each subscription first looks for that message: in the stream's last chunk, and then further back.

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Does no I/O. Thread-compatible.
class AmqpPlace {
 public:
  /// A value of `x-stream-offset`.
  struct Start {
    enum class Kind { first, last, offset, time };
    Kind kind{Kind::first};
    std::uint64_t number{0};  ///< The offset, or seconds since 1970.
  };
  /// The place behind a message of a stream.
  struct Mark {
    std::uint64_t next{0};  ///< Its offset plus one; 0: no message was read.
    std::string fingerprint{};
  };

  explicit AmqpPlace(const Settings& settings);

  /// Where the next subscription must begin, if the queue is a stream.
  [[nodiscard]] Start start() const;
  /// That subscription is made.
  void subscribe(bool is_stream);
  /// The queue has ceased to exist, as `how` says.
  void vanish(const std::string& how);

  /// True: the message of the stream is to be handed on, and has been given its position.
  [[nodiscard]] bool take(Message& message, std::uint64_t offset);
  /// The place behind the last message that was taken.
  [[nodiscard]] const Mark& mark() const noexcept { return read_; }
  void acknowledge(Mark mark) { acknowledged_ = std::move(mark); }
  /// Messages have waited for this consumer, so retention may have overtaken it.
  void fall_behind() noexcept { behind_ = true; }
  /// The broker has answered a request, and has sent nothing before that answer.
  void rest();

  [[nodiscard]] bool is_stream() const noexcept { return kind_ == "stream"; }
  /// The subscription is of no further use: another is to be made at start().
  [[nodiscard]] bool moves() const noexcept { return moves_; }
  /// Until a message or rest() decides, it does not know where it stands.
  [[nodiscard]] bool doubts() const noexcept { return doubts_; }
  [[nodiscard]] std::vector<Loss> take_losses() { return std::exchange(losses_, {}); }
  [[nodiscard]] std::string checkpoint() const;

 private:
  enum class Phase { beginning, at_end, further_back, reading };

  [[nodiscard]] bool finds_place(std::uint64_t offset, const std::string& fingerprint);
  void skip_to(std::uint64_t offset);
  void move(Phase phase);
  void begin_anew(const std::string& how);

  std::string queue_;
  std::string kind_;        ///< `stream`, `queue` or `gone`; empty before the first contact.
  std::uint64_t epoch_{0};  ///< How often the queue was made anew.
  std::uint64_t since_{0};  ///< With from=latest, the time of the first contact.
  bool seen_empty_{false};  ///< Its first message will have the offset 0.
  Mark read_;
  Mark acknowledged_;
  Phase phase_{Phase::beginning};
  bool moves_{false};
  bool doubts_{false};
  bool behind_{false};
  bool ends_early_{false};  ///< The last chunk has given messages from before the place.
  std::vector<Loss> losses_;
};

}  // namespace waybill::brokers
