#pragma once
// A source copies events into the store, either from a message broker or from a database's log. Both kinds run the
// same loop (BrokerSource) and write through the same MessageSink. A SourceDescriptor holds the values and functions
// that differ.

#include <functional>
#include <memory>
#include <string>

#include "sources/message_reader.hpp"
#include "sources/store_group.hpp"
#include "waybill/transports/sources.hpp"

namespace waybill::input {

class MessageSink;

struct SourceDescriptor {
  std::string name{};                ///< The name is the key of the source's stored place and of its metrics.
  std::string redacted_url{};        ///< The URL without secrets.
  const char* peer_description{};    ///< What the source waits for, as its status says it: "its broker".
  std::size_t max_batch_messages{};  ///< The most messages of a batch.
  Duration hang_threshold{};         ///< A call of the consumer that takes longer is reported as hanging.
  /// The consumer's position stays before the events that are not delivered yet, so a store in memory loses none.
  bool position_waits_for_delivery{false};
  bool is_ready_only_at_end{
      false};  ///< The consumer is ready() only when it has returned all that was there at its start.
  std::string unreadable_message_hint{};  ///< The text follows the warning of a message that gives no event.
  /// Turns a message into its events or a refusal. MessageReader::read() explains the arguments.
  std::function<MessageContent(const brokers::Message&, std::string_view spare_number, const Limits&)> read_message{};
  /// The option that would name this reader at its broker, if the URL leaves it out. The store must then give a name.
  std::string omitted_reader_option{};
  /// It is set if that option is the group. The group's name is then passed to open_consumer() as `reader`.
  std::function<StoreGroup(IEventRepository&, const std::string& origin, const std::string& inbox)> choose_group{};
  /// It is set if the broker has no groups, and the URL names no reader.
  std::function<StoreReader(IEventRepository&, const std::string& origin, const std::string& inbox)> choose_reader{};
  /// Makes the consumer, which outlives its connections. brokers::Settings explains `reader` and `checkpoint`, which
  /// is stored under `place_name`.
  std::function<std::unique_ptr<brokers::IConsumer>(MessageSink&, const SourceContext&, std::string reader,
                                                    std::string checkpoint, const std::string& place_name)>
      open_consumer{};
  /// Implements IEventSource::prepare(). The function may be null, and may throw.
  void (*prepare)(MessageSink&){nullptr};
  /// If it is set, it is called instead of IConsumer::receive(), so that no row has to become a message first.
  std::vector<LogEvent> (*receive_rows)(brokers::IConsumer&, Duration wait){nullptr};
  /// Saves the consumer's position for IEventSource::finish(). The function may be null, and may throw.
  void (*finish)(brokers::IConsumer&){nullptr};
  /// Returns the lag that the consumer has measured. Where the function is null, the sizes of batches have to tell.
  std::optional<LogLag> (*measured_lag)(const brokers::IConsumer&){nullptr};
  /// Implements IEventSource::allows_delivery(). The function may be null.
  bool (*allows_delivery)(const brokers::IConsumer&){nullptr};
};

/// Leaves `max_batch_messages` and `hang_threshold` unset: reading them would load the broker's client library, which
/// reread() does not need. Throws ConfigError.
[[nodiscard]] SourceDescriptor describe_broker_source(const Url& url);
/// Throws ConfigError for wrong options.
[[nodiscard]] Source make_source(SourceDescriptor kind, BrokerSourceOptions options);
/// Implements reread_messages() and reread_rows().
RereadResult reread(const SourceDescriptor& kind, const BrokerSourceOptions& options, const SourceContext& context,
                    const std::function<bool()>& goes_on);

}  // namespace waybill::input
