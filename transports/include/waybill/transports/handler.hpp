#pragma once
// Delivery to C++ functions of this process: the EVENT_BUS channel.

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "waybill/detail/typed_event.hpp"
#include "waybill/transport.hpp"

namespace waybill {

/// Thrown by a handler: this event can never be handled. Any exception but this, RetryLater and TransportError
/// means "try again", and costs an attempt.
class RejectEvent : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// Thrown by a handler that wants this event again after a wait. It costs no attempt.
class RetryLater : public std::runtime_error {
 public:
  /// The relay keeps the wait between 0.1 seconds and 30 days. One that is not above 0 means a second.
  explicit RetryLater(std::chrono::duration<double> after, const std::string& reason = "not now")
      : std::runtime_error(reason), after_(after) {}
  [[nodiscard]] std::chrono::duration<double> after() const noexcept { return after_; }

 private:
  std::chrono::duration<double> after_;
};

/// Thrown by a handler when something that it needs is down. The events of this type wait, at the cost of no attempt,
/// until one that the relay tries succeeds. A handler's plain TransportError means the same.
class DependencyDown : public TransportError {
 public:
  /// `after` is the least wait before the next try, up to a day. Unless it is above 0, the relay chooses.
  explicit DependencyDown(const std::string& reason, std::chrono::duration<double> after = {})
      : TransportError(reason), after_(after) {}
  [[nodiscard]] std::chrono::duration<double> after() const noexcept { return after_; }

 private:
  std::chrono::duration<double> after_;
};

/// Event type -> function. A plain value; thread-compatible. With several relay workers the functions are called from
/// several threads.
class HandlerMap {
 public:
  using Handler = std::function<void(const Event&)>;
  /// Throws ConfigError when the type has a handler already. The type "*" takes what no other handler does.
  void add(const std::string& event_type, Handler handler);
  /// Adds a function that takes T, a struct of waybill/typed.hpp, and if it wishes the Event too. T need be named only
  /// if the function takes `auto`. A payload that does not fit is a failed attempt, and with the preset `device` dead.
  template <class T = void, class Function>
  void add(Function handler) {
    using Typed = detail::TypedEvent<detail::PayloadOf<T, Function>>;
    add(Typed::type(), Typed::handler(std::move(handler)));
  }

  // These two do the same, and warn.
  template <detail::HasResult<const Event&> Function>
  WAYBILL_DETAIL_IGNORES_RESULT void add(const std::string& event_type, Function handler) {
    add(event_type, Handler(std::move(handler)));
  }
  template <class T = void, class Function>
  requires detail::TypedHasResult<Function, detail::PayloadOf<T, Function>, Event> WAYBILL_DETAIL_IGNORES_RESULT void
  add(Function handler) {
    using Typed = detail::TypedEvent<detail::PayloadOf<T, Function>>;
    add(Typed::type(), Typed::handler(std::move(handler)));
  }

  [[nodiscard]] const std::map<std::string, Handler, std::less<>>& all() const { return handlers_; }
  [[nodiscard]] const Handler* find(const std::string& event_type) const;
  [[nodiscard]] std::set<std::string> event_types() const;
  [[nodiscard]] bool empty() const { return handlers_.empty(); }

 private:
  std::map<std::string, Handler, std::less<>> handlers_;
};

/// A type without a handler is rejected, but a HandlerRelay leaves such events to other instances.
/// An exception is an outcome, never an end.
[[nodiscard]] std::unique_ptr<ITransport> make_handler_transport(std::shared_ptr<const HandlerMap> handlers);
[[nodiscard]] inline std::unique_ptr<ITransport> make_handler_transport(HandlerMap handlers) {
  return make_handler_transport(std::make_shared<const HandlerMap>(std::move(handlers)));
}

}  // namespace waybill
