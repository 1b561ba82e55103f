#pragma once
// A Store stands for a store as a whole, whereas an IEventRepository is one thread's connection to it.

#include <functional>
#include <memory>
#include <utility>

#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// Opens connections to one store; waybill/backends/open.hpp makes it from a URL. Thread-safe. Copies share the store.
class Store {
 public:
  using Connect = std::function<std::unique_ptr<IEventRepository>()>;
  using Listen = std::function<std::shared_ptr<void>(LogSink)>;

  /// `connect` must be thread-safe, and reach the same events each time.
  explicit Store(Connect connect) : connect_(std::move(connect)) {}
  /// `listen` implements the method of that name.
  Store(Connect connect, Listen listen) : connect_(std::move(connect)), listen_(std::move(listen)) {}

  /// Opens a new connection for one thread, which may outlive this object. Throws StorageError.
  [[nodiscard]] std::unique_ptr<IEventRepository> connect() const { return connect_(); }

  /// While the result lives, `log` gets the warnings and errors of a store that was opened without a log, such as what
  /// a salvage has lost. It first gets those that nobody has heard yet. A RelayService does this with its own log.
  [[nodiscard]] std::shared_ptr<void> listen(LogSink log) const { return listen_ ? listen_(std::move(log)) : nullptr; }

 private:
  Connect connect_;
  Listen listen_;
};

}  // namespace waybill
