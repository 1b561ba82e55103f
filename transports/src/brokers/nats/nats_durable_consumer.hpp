#pragma once
// Finds, creates and queries a durable JetStream consumer and its stream. The comments call that server-side consumer
// a "group", after the URL option `group` that names it, and to tell it from Waybill's own IConsumer.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "brokers/nats/nats_inbox.hpp"

namespace waybill::brokers {

struct NatsStreamInfo {
  std::string creation_time{};             ///< Tells it from an earlier stream of the same name.
  std::uint64_t first_sequence{0};         ///< The lowest sequence number that the stream still has.
  std::uint64_t deleted_message_count{0};  ///< The number of messages after that one that are deleted.
  bool has_limits_retention{false};        ///< Only its limits remove messages; acknowledgements don't.
  bool filter_covers_all_subjects{false};  ///< The URL's subject covers all of its subjects.
  std::uint64_t last_sequence{0};
  std::uint64_t subject_count{0};
  /// A subject with so many messages loses its oldest for each new one. It is 0 if the stream has no such limit.
  std::uint64_t subject_limit{0};
};

/// What a stream with a limit for each subject has removed, and which subjects may have caused that.
struct NatsStreamDetails {
  std::vector<std::uint64_t> deleted_sequences{};  ///< They all lie after `first_sequence`.
  std::uint64_t first_sequence{0};
  std::set<std::string> own_full_subjects{};  ///< The subjects at the limit that the URL's subject covers.
  bool has_other_full_subject{false};
};

/// Stands for the durable consumer that a URL names, and owns its connection. Thread-compatible; throws TransportError.
class NatsDurableConsumer {
 public:
  using Info = NatsOwned<jsConsumerInfo>;

  /// Connects, and finds the stream.
  NatsDurableConsumer(const Settings& settings, const Host& host);
  ~NatsDurableConsumer() { api_.natsConnection_Close(connection_.get()); }
  NatsDurableConsumer(const NatsDurableConsumer&) = delete;
  NatsDurableConsumer& operator=(const NatsDurableConsumer&) = delete;

  [[nodiscard]] natsConnection* connection() const noexcept { return connection_.get(); }
  [[nodiscard]] const std::string& stream_name() const noexcept { return stream_; }
  [[nodiscard]] const std::string& name() const noexcept { return name_; }

  /// Returns null if the consumer does not exist.
  [[nodiscard]] Info find() const;
  /// Throws when it does not exist.
  [[nodiscard]] Info fetch_info() const;
  /// Creates the consumer at this sequence number, or for 0 at the first message.
  [[nodiscard]] Info create(std::uint64_t start) const;
  /// Returns nullopt if the user may not ask about the stream, a right that consuming does not need.
  [[nodiscard]] std::optional<NatsStreamInfo> fetch_stream_info();
  /// The answer grows with the stream's subjects and deleted messages. `limit` is NatsStreamInfo::subject_limit.
  [[nodiscard]] NatsStreamDetails fetch_stream_details(std::uint64_t limit);
  /// Throws if the consumer has a list of subjects with another one than the URL's.
  void require_matching_filter();
  /// Throws when the connection is lost or the server has complained.
  void require_healthy_connection() const;

 private:
  struct ApiReply {
    std::size_t request_number{0};
    std::string body{};
  };

  [[nodiscard]] std::optional<std::string> request(const std::string& subject, const std::string& body);
  [[nodiscard]] std::string find_stream();
  [[nodiscard]] Info validated_consumer_info(natsStatus status, jsConsumerInfo* info) const;
  [[noreturn]] void throw_filter_mismatch(const std::string& filter) const;
  [[nodiscard]] std::string timeout_text() const;

  const NatsApi& api_{libnats()};
  const Settings& settings_;
  std::string name_{settings_.options.text("group")};
  NatsOwned<natsConnection> connection_;
  NatsReplyInbox<ApiReply> reply_inbox_;
  NatsOwned<jsCtx> context_{nullptr, nullptr};
  std::size_t last_request_number_{0};
  std::string stream_;
  bool may_query_stream_info_{true};
};

}  // namespace waybill::brokers
