#pragma once
// This header is for programs that consume from a message broker (docs/reference/brokers.md) or bring their own client.
// A relay needs only register_builtin_transports().

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "waybill/transports/broker_client.hpp"
#include "waybill/transports/builtin.hpp"

namespace waybill::brokers {

/// Returns the brokers that this build supports.
[[nodiscard]] std::span<const Broker* const> builtin_brokers();
/// Returns the built-in broker with this scheme, or nullptr if there is none.
[[nodiscard]] const Broker* find_broker(std::string_view scheme);
/// Returns the built-in broker for the URL's scheme. Throws ConfigError if there is none.
[[nodiscard]] const Broker& broker_of(const Url& url);
/// Adds the broker's schemes to the registry. Here and in the functions below, it must have static lifetime.
void register_broker(TransportRegistry& registry, const Broker& broker);

enum class Role { producer, consumer };

/// Returns the URL options for this role: the broker's own, and those that all brokers share.
[[nodiscard]] std::span<const OptionSpec> options_of(const Broker& broker, Role role);
/// Reads the URL and the files that it names, and loads the client library. Throws ConfigError.
[[nodiscard]] Settings settings_of(const Broker& broker, Role role, const Url& url);
/// Sets the password if the URL has a `password_command`. Call it just before connecting. Throws TransportError.
void run_password_command(Settings& settings);

/// Makes a consumer that connects at its first receive(), and at the next after a TransportError. If the broker has
/// groups and the URL names none, it joins kSharedGroup. Throws ConfigError.
[[nodiscard]] std::unique_ptr<IConsumer> make_consumer(const Broker& broker, const Url& url);
/// Does the same, and sets the members of Settings that have these names.
[[nodiscard]] std::unique_ptr<IConsumer> make_consumer(const Broker& broker, const Url& url, std::string reader,
                                                       std::string checkpoint,
                                                       std::function<std::string()> read_stored_checkpoint = {});

/// Returns the messages that a relay would send for these events. Throws ConfigError and InvalidEvent.
[[nodiscard]] std::vector<Message> messages_of(const Broker& broker, const Url& url, std::span<const Event> events);
/// Returns the CloudEvent of a message in binary mode, or nullopt for any other message, whose body then holds all
/// there is. Throws as parse_cloudevent() does.
[[nodiscard]] std::optional<NewEvent> binary_event(const Binding& binding, const Message& message);

}  // namespace waybill::brokers
