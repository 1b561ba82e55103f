#pragma once
// The functions of libnats, which is loaded at first use, and the helpers that the NATS producer and consumer share.

#include <nats/nats.h>

#include <memory>
#include <string>
#include <string_view>

#include "core/internal/shared_library.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

struct NatsApi {
  // The library's structures change with each minor version, and so does its file name.
  static std::string version() { return std::to_string(NATS_VERSION_MAJOR) + "." + std::to_string(NATS_VERSION_MINOR); }
  detail::SharedLibrary library{"libnats.so." + version(), "libnats" + version()};
  WAYBILL_IMPORT(jsConsumerConfig_Init);
  WAYBILL_IMPORT(jsConsumerInfo_Destroy);
  WAYBILL_IMPORT(jsCtx_Destroy);
  WAYBILL_IMPORT(jsMsgMetaData_Destroy);
  WAYBILL_IMPORT(jsOptions_Init);
  WAYBILL_IMPORT(js_AddConsumer);
  WAYBILL_IMPORT(js_GetConsumerInfo);
  WAYBILL_IMPORT(natsConnection_Close);
  WAYBILL_IMPORT(natsConnection_Connect);
  WAYBILL_IMPORT(natsConnection_Destroy);
  WAYBILL_IMPORT(natsConnection_FlushTimeout);
  WAYBILL_IMPORT(natsConnection_GetLastError);
  WAYBILL_IMPORT(natsConnection_GetLocalIPAndPort);
  WAYBILL_IMPORT(natsConnection_GetMaxPayload);
  WAYBILL_IMPORT(natsConnection_IsClosed);
  WAYBILL_IMPORT(natsConnection_JetStream);
  WAYBILL_IMPORT(natsConnection_PublishMsg);
  WAYBILL_IMPORT(natsConnection_PublishRequestString);
  WAYBILL_IMPORT(natsConnection_PublishString);
  WAYBILL_IMPORT(natsConnection_Subscribe);
  WAYBILL_IMPORT(natsInbox_Create);
  WAYBILL_IMPORT(natsInbox_Destroy);
  WAYBILL_IMPORT(natsMsgHeader_Add);
  WAYBILL_IMPORT(natsMsgHeader_Get);
  WAYBILL_IMPORT(natsMsg_Create);
  WAYBILL_IMPORT(natsMsg_Destroy);
  WAYBILL_IMPORT(natsMsg_GetData);
  WAYBILL_IMPORT(natsMsg_GetDataLength);
  WAYBILL_IMPORT(natsMsg_GetMetaData);
  WAYBILL_IMPORT(natsMsg_GetReply);
  WAYBILL_IMPORT(natsMsg_GetSubject);
  WAYBILL_IMPORT(natsOptions_Create);
  WAYBILL_IMPORT(natsOptions_Destroy);
  WAYBILL_IMPORT(natsOptions_LoadCATrustedCertificates);
  WAYBILL_IMPORT(natsOptions_LoadCertificatesChain);
  WAYBILL_IMPORT(natsOptions_SetAllowReconnect);
  WAYBILL_IMPORT(natsOptions_SetErrorHandler);
  WAYBILL_IMPORT(natsOptions_SetExpectedHostname);
  WAYBILL_IMPORT(natsOptions_SetName);
  WAYBILL_IMPORT(natsOptions_SetSecure);
  WAYBILL_IMPORT(natsOptions_SetTimeout);
  WAYBILL_IMPORT(natsOptions_SetToken);
  WAYBILL_IMPORT(natsOptions_SetURL);
  WAYBILL_IMPORT(natsOptions_SetUserCredentialsFromFiles);
  WAYBILL_IMPORT(natsOptions_SetUserInfo);
  WAYBILL_IMPORT(natsOptions_SetWriteDeadline);
  WAYBILL_IMPORT(natsOptions_SkipServerVerification);
  WAYBILL_IMPORT(natsStatus_GetText);
  WAYBILL_IMPORT(natsSubscription_Destroy);
  WAYBILL_IMPORT(natsSubscription_SetOnCompleteCB);
  WAYBILL_IMPORT(nats_GetLastError);
  WAYBILL_IMPORT(nats_Open);
};

/// Loads the library at the first call. Throws ConfigError if it is missing.
[[nodiscard]] const NatsApi& libnats();

template <class Thing>
using NatsOwned = std::unique_ptr<Thing, void (*)(Thing*)>;

/// Throws TransportError, with what the library knows, unless the status is NATS_OK.
void require_nats_ok(natsStatus status, std::string_view doing = "the connection is lost");

/// Calls `create`, and returns the object that it has put into its first argument.
template <class Thing, class Create, class... Arguments>
[[nodiscard]] NatsOwned<Thing> create_nats_object(std::string_view doing, void (*destroy)(Thing*), Create create,
                                                  Arguments... arguments) {
  Thing* thing = nullptr;
  require_nats_ok(create(&thing, arguments...), doing);
  return {thing, destroy};
}

/// The connection never reconnects by itself: what was buffered would arrive behind its repetition. Throws
/// TransportError. A write may take `write_limit`, by default Settings::timeout, even if it makes progress.
[[nodiscard]] NatsOwned<natsConnection> connect_nats(const Settings& settings, const Host& host,
                                                     std::optional<Duration> write_limit = {});

/// A descriptor of our own for the socket of a connection. The library may close its one at any time.
class NatsSocket {
 public:
  /// Throws TransportError.
  NatsSocket(natsConnection* connection, const Host& host);
  ~NatsSocket();
  NatsSocket(const NatsSocket&) = delete;
  NatsSocket& operator=(const NatsSocket&) = delete;

  [[nodiscard]] int descriptor() const noexcept { return descriptor_; }

 private:
  int descriptor_{-1};
};

/// Returns the last error that the server has sent, such as a denied permission, or an empty string.
[[nodiscard]] std::string nats_last_error(natsConnection* connection);

[[nodiscard]] std::string_view nats_body(natsMsg* message);
/// Returns the number of the request that the message answers, which is the last token of its subject.
[[nodiscard]] std::size_t nats_request_number(natsMsg* message);
/// Returns the JSON text of a member of an answer, or "" if it is missing.
[[nodiscard]] std::string_view nats_json_member(std::string_view object, std::string_view key);

/// Connects a pull consumer of JetStream. Throws TransportError.
[[nodiscard]] std::unique_ptr<IConsumer> connect_nats_consumer(const Settings& settings);

}  // namespace waybill::brokers
