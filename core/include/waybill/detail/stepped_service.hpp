#pragma once
// A single-threaded version of RelayService for one route, which the caller advances step by step on the store's clock.
// The test kit (waybill/backends/testing.hpp) is built on it.

#include <memory>

#include "waybill/relay.hpp"
#include "waybill/store.hpp"

namespace waybill {
struct ServiceOptions;
}

namespace waybill::detail {

/// A relay and its retention under the rules that the store has at each step. Thread-confined.
class SteppedService {
 public:
  /// `options` has one store with one route, whose events `destination` gets. That must outlive this object. Throws
  /// ConfigError.
  SteppedService(ServiceOptions options, ITransport& destination);
  ~SteppedService();

  /// As Relay::step(), without jitter.
  [[nodiscard]] StepResult step();
  /// As Relay::finish().
  void finish();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

/// Appends the event, and throws EventConflict as an outbox does where the store only returns that status.
[[nodiscard]] AppendResult append_as_outbox(IEventRepository& store, const NewEvent& event);

}  // namespace waybill::detail
