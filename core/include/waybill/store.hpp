#pragma once
// A Store stands for a store as a whole, whereas an IEventRepository is one thread's connection to it.

#include <functional>
#include <memory>
#include <utility>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Opens connections to one store; waybill/backends/open.hpp makes it from a URL. Thread-safe. Copies share the store.
class Store {
 public:
  using Connect = std::function<std::unique_ptr<IEventRepository>()>;

  /// `connect` must be thread-safe, and reach the same events each time.
  explicit Store(Connect connect) : connect_(std::move(connect)) {}

  /// Opens a new connection for one thread, which may outlive this object. Throws StorageError.
  [[nodiscard]] std::unique_ptr<IEventRepository> connect() const { return connect_(); }

 private:
  Connect connect_;
};

}  // namespace waybill
