#include <utility>

#include "common/handler_outcomes.hpp"
#include "common/serial_transport.hpp"
#include "core/internal/error_marks.hpp"
#include "waybill/transports/handler.hpp"

namespace waybill {
namespace {

constexpr const char* kEveryOtherType = "*";

Outcome unreadable(Outcome outcome) {
  outcome.is_unreadable = true;
  return outcome;
}

class HandlerTransport final : public transports::SerialTransport {
 public:
  explicit HandlerTransport(std::shared_ptr<const HandlerMap> handlers) : handlers_(std::move(handlers)) {}

 private:
  /// A handler can't be interrupted, so it has no use for the budget.
  [[nodiscard]] Outcome deliver_one(const Event& event, Duration /*budget*/) override {
    const HandlerMap::Handler* handler = handlers_->find(event.event_type);
    if (handler == nullptr)
      return unreadable(
          Outcome::rejected(std::string{error_marks::kNoHandlerFor} + " event type '" + event.event_type + "'"));
    try {
      (*handler)(event);
      return transports::handled_outcome();
    } catch (const RetryLater& wish) {
      return transports::retry_later_outcome(wish.what(), wish.after());
    } catch (const DependencyDown& error) {
      return transports::dependency_down_outcome(error.what(), error.after());
    } catch (const TransportError& error) {
      return transports::dependency_down_outcome(error.what());
    } catch (const RejectEvent& error) {
      return Outcome::rejected(error.what());
    } catch (const PayloadError& error) {
      return unreadable(transports::failed_outcome(error.what()));
    } catch (const std::exception& error) {
      return transports::failed_outcome(error.what());
    } catch (...) {
      return transports::failed_outcome(std::string{error_marks::kTheHandler} +
                                        "threw something that is no std::exception");
    }
  }

  std::shared_ptr<const HandlerMap> handlers_;
};

}  // namespace

void HandlerMap::add(const std::string& event_type, Handler handler) {
  if (!handler) throw ConfigError("the handler for event type '" + event_type + "' is empty");
  if (!handlers_.emplace(event_type, std::move(handler)).second)
    throw ConfigError("event type '" + event_type + "' has a handler already");
}

const HandlerMap::Handler* HandlerMap::find(const std::string& event_type) const {
  auto found = handlers_.find(event_type);
  if (found == handlers_.end()) found = handlers_.find(kEveryOtherType);
  return found == handlers_.end() ? nullptr : &found->second;
}

std::set<std::string> HandlerMap::event_types() const {
  std::set<std::string> types;
  for (const auto& [type, handler] : handlers_) types.insert(type);
  return types;
}

std::unique_ptr<ITransport> make_handler_transport(std::shared_ptr<const HandlerMap> handlers) {
  if (!handlers) throw ConfigError("handler: needs a table of handlers");
  return std::make_unique<HandlerTransport>(std::move(handlers));
}

}  // namespace waybill
