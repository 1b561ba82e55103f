#pragma once
// What differs between the sources of brokers and those of databases' logs. All else is one loop and one sink.

#include <functional>
#include <memory>
#include <string>

#include "source/message_reader.hpp"
#include "waybill/transports/sources.hpp"

namespace waybill::input {

class MessageSink;

struct SourceKind {
  std::string name{};       ///< The name is the key of the source's stored place and of its metrics.
  std::string shown{};      ///< The URL without secrets.
  const char* peer{};       ///< A literal such as "its broker".
  std::size_t in_flight{};  ///< The most messages of a batch.
  Duration longest_call{};
  /// The consumer acknowledges nothing that only a store in memory holds, so such a store will do.
  bool awaits_delivery{false};
  bool knows_end{false};  ///< The consumer is ready() only when it has returned all that was there at its start.
  std::string advice{};   ///< The text follows the warning of a message that gives no event.
  /// Works as MessageReader::read().
  std::function<MessageContent(const brokers::Message&, std::string_view spare_number, const Limits&)> read{};
  /// Makes the consumer, which outlives its connections. The last two are those of brokers::Settings.
  std::function<std::unique_ptr<brokers::IConsumer>(MessageSink&, const SourceContext&, std::string reader,
                                                    std::string checkpoint)>
      open{};
  /// Saves the consumer's position for IEventSource::finish(). The function may be null, and may throw.
  void (*finish)(brokers::IConsumer&){nullptr};
};

/// Throws ConfigError. It loads no client library, so it has neither `in_flight` nor `longest_call`.
[[nodiscard]] SourceKind kind_of_broker(const Url& url);
/// Throws ConfigError for wrong options.
[[nodiscard]] Source source_of(SourceKind kind, BrokerSourceOptions options);
/// Implements reread_messages().
RereadResult reread(const SourceKind& kind, const BrokerSourceOptions& options, const SourceContext& context,
                    const std::function<bool()>& goes_on);

}  // namespace waybill::input
