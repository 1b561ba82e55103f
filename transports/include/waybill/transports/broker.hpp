#pragma once
// Message brokers (docs/brokers.md). register_builtin_transports() is all that a relay needs; this is for programs that
// consume, or bring a client of their own.

#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "waybill/transports/broker_client.hpp"
#include "waybill/transports/builtin.hpp"

namespace waybill::brokers {

/// Those of this build.
[[nodiscard]] std::span<const Broker* const> builtin_brokers();
/// Among them; nullptr: none has that scheme.
[[nodiscard]] const Broker* find_broker(std::string_view scheme);
/// Throws ConfigError instead.
[[nodiscard]] const Broker& broker_of(const Url& url);
/// Adds its schemes. The broker must have static lifetime, here and below.
void register_broker(TransportRegistry& registry, const Broker& broker);

enum class Role { producer, consumer };

/// The common ones and the broker's own.
[[nodiscard]] std::span<const OptionSpec> options_of(const Broker& broker, Role role);
/// Reads the URL and its files, and loads the client's library. Throws ConfigError.
[[nodiscard]] Settings settings_of(const Broker& broker, Role role, const Url& url);

/// A consumer that connects at its first receive(), and again at the one after a TransportError. Throws ConfigError.
[[nodiscard]] std::unique_ptr<IConsumer> make_consumer(const Broker& broker, const Url& url);
/// The same with Settings::reader and Settings::checkpoint.
[[nodiscard]] std::unique_ptr<IConsumer> make_consumer(const Broker& broker, const Url& url, std::string reader,
                                                       std::string checkpoint);

/// The messages that a relay would send for these events. Throws ConfigError and InvalidEvent.
[[nodiscard]] std::vector<Message> messages_of(const Broker& broker, const Url& url, std::span<const Event> events);
/// The CloudEvent of a message in binary mode; nullopt: it is not in that mode, and its body says all.
/// Throws as parse_cloudevent().
[[nodiscard]] std::optional<NewEvent> binary_event(const Binding& binding, const Message& message);

}  // namespace waybill::brokers
