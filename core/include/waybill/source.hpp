#pragma once
// The interface of a source, which brings events from a broker or a database's log into a store while a RelayService
// runs. waybill/transports/sources.hpp has the built-in sources.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "waybill/store.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// How a source is doing. The counts begin when it is opened.
struct SourceStatus {
  std::string name{};     ///< Its name in logs, metrics and `waybill who`.
  std::string trouble{};  ///< Why it takes nothing, or nothing from a part of its messages. Empty while all is well.
  std::optional<std::uint64_t> lag{};         ///< The messages that wait for it, where the broker tells that.
  Duration behind_for{0};                     ///< What has come in this time may be unread; 0 while it keeps up.
  std::uint64_t taken{0};                     ///< New events.
  std::uint64_t repeated{0};                  ///< Events that were dropped because they had come before.
  std::uint64_t dead{0};                      ///< Messages that gave no event, and are kept as dead events.
  std::uint64_t lost{0};                      ///< Messages that the broker discarded before they were taken.
  std::uint64_t uncounted_losses{0};          ///< Losses for which the broker gave no number of messages.
  std::optional<std::uint64_t> lag_bytes{};   ///< The bytes of a database's log that it has not read yet.
  std::optional<std::uint64_t> held_bytes{};  ///< The bytes of log that PostgreSQL keeps for its slot.
  bool is_denied{false};                      ///< The trouble is that its database refuses the login or a privilege.
  bool has_connected{true};                   ///< It is false until the source has once been able to read.
};

/// One run of a source. run() is called once; stop() and status() may be called from any thread at any time.
class IEventSource {
 public:
  virtual ~IEventSource() = default;
  /// Is called once before run(), and before the service begins to deliver.
  virtual void prepare() noexcept {}
  /// Takes events in until stop() is called or the source has no more. It waits out what waiting can mend; an
  /// exception ends the whole service, whose run() then throws it.
  virtual void run() = 0;
  virtual void stop() noexcept = 0;
  [[nodiscard]] virtual SourceStatus status() const = 0;
  /// Is called once when both run() and the service's deliveries have ended, so that the source can save its position.
  virtual void finish() noexcept {}
  /// While this is false, the service begins no delivery from the source's store. Must be quick and thread-safe.
  [[nodiscard]] virtual bool allows_delivery() const noexcept { return true; }
};

/// A function that wraps a connection in a decorator, such as one for tracing. It may be empty.
using WrapStore = std::function<std::unique_ptr<IEventRepository>(std::unique_ptr<IEventRepository>)>;

/// What a source gets from its service.
struct SourceContext {
  Store store;
  LogSink log;             ///< The log is never empty.
  WrapStore wrap_store{};  ///< To be applied to the connection that appends.
  bool drain{false};       ///< The source is to end when nothing more comes, and at the first error.
};

/// Opens a source. Throws ConfigError and StorageError.
using Source = std::function<std::unique_ptr<IEventSource>(const SourceContext&)>;

/// A Source that reads a table, with the fields that the table's mapping makes the same for all its events. From those,
/// a service can refuse a route at the start if its URL has a placeholder for a field that no event has.
struct MappedSource {
  Source open;
  FixedFields fixed_fields;

  std::unique_ptr<IEventSource> operator()(const SourceContext& context) const { return open(context); }
};

}  // namespace waybill
