#pragma once
// Finds, creates and queries a durable JetStream consumer and its stream. The comments call that server-side consumer
// a "group", after the URL option `group` that names it, and to tell it from Waybill's own IConsumer.

#include <cstdint>
#include <optional>
#include <string>

#include "nats/nats_inbox.hpp"

namespace waybill::brokers {

struct NatsStream {
  std::string created{};   ///< Tells it from an earlier stream of the same name.
  std::uint64_t first{0};  ///< The lowest sequence number that the stream still has.
  std::uint64_t holes{0};  ///< The number of messages after that one that are deleted.
  bool by_limits{false};   ///< Only its limits remove messages; acknowledgements don't.
  bool all_wanted{false};  ///< The URL's subject covers all of its subjects.
};

/// Stands for the durable consumer that a URL names, and owns its connection. Thread-compatible; throws TransportError.
class NatsGroup {
 public:
  using Info = NatsOwned<jsConsumerInfo>;

  /// Connects, and finds the stream.
  NatsGroup(const Settings& settings, const Host& host);
  ~NatsGroup() { api_.natsConnection_Close(connection_.get()); }
  NatsGroup(const NatsGroup&) = delete;
  NatsGroup& operator=(const NatsGroup&) = delete;

  [[nodiscard]] natsConnection* connection() const noexcept { return connection_.get(); }
  [[nodiscard]] const std::string& stream_name() const noexcept { return stream_; }
  [[nodiscard]] const std::string& name() const noexcept { return name_; }

  /// Returns null if the consumer does not exist.
  [[nodiscard]] Info find() const;
  /// Throws when it does not exist.
  [[nodiscard]] Info ask() const;
  /// Creates the consumer at this sequence number, or for 0 at the first message.
  [[nodiscard]] Info create(std::uint64_t start) const;
  /// Returns nullopt if the user may not ask about the stream, a right that consuming does not need.
  [[nodiscard]] std::optional<NatsStream> stream();
  /// Throws if the consumer has a list of subjects with another one than the URL's.
  void require_own_subject();
  /// Throws when the connection is lost or the server has complained.
  void require_health() const;

 private:
  struct Answer {
    std::size_t number{0};
    std::string body{};
  };

  [[nodiscard]] std::optional<std::string> request(const std::string& subject, const std::string& body);
  [[nodiscard]] std::string find_stream();
  [[nodiscard]] Info checked(natsStatus status, jsConsumerInfo* info) const;
  [[noreturn]] void refuse_subject(const std::string& filter) const;
  [[nodiscard]] std::string silence() const;

  const NatsApi& api_{libnats()};
  const Settings& settings_;
  std::string name_{settings_.options.text("group")};
  NatsOwned<natsConnection> connection_;
  NatsInbox<Answer> answers_;
  NatsOwned<jsCtx> context_{nullptr, nullptr};
  std::size_t requests_{0};
  std::string stream_;
  bool may_ask_stream_{true};
};

}  // namespace waybill::brokers
