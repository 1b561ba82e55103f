// Reads the JSON lines that a service with handlers sends, on a thread of its own, and records its answers to calls.
// docs/contributing/handlers.md describes the protocol.

#include "transports/internal/service_link.hpp"

#include <pthread.h>

#include <algorithm>
#include <charconv>
#include <thread>

#include "common/handler_outcomes.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "core/internal/threads.hpp"
#include "local/handler_pipe/service_transport.hpp"
#include "waybill/json.hpp"

namespace waybill::transports {
namespace {

/// One line from the service, which must outlive it. Half a surrogate pair in an exception's message is no error.
class ServiceMessage {
 public:
  explicit ServiceMessage(std::string_view line) : fields_(json_fields(line, kMaxMessageFields)) {
    if (text("kind").empty()) throw TransportError("the service has sent a line that is no message");
  }

  [[nodiscard]] std::string text(std::string_view name) const {
    const std::string_view value = find(name);
    return value.starts_with('"') ? json_unquote(value) : "";
  }
  template <class Number>
  [[nodiscard]] Number number(const std::string& name) const {
    if (const std::optional<Number> value = detail::parse_number<Number>(find(name))) return *value;
    throw TransportError("the service has sent an answer without the number '" + name + "'");
  }
  /// Returns 0 for what is absent or no number, since a wrong wait is no reason to end the link.
  [[nodiscard]] RequestedDelay milliseconds(std::string_view name) const {
    const std::string_view value = find(name);
    double count = 0;
    std::from_chars(value.data(), value.data() + value.size(), count);
    return std::chrono::duration<double, std::milli>{count};
  }

 private:
  static constexpr std::size_t kMaxMessageFields = 64;

  [[nodiscard]] std::string_view find(std::string_view name) const {
    for (const auto& [key, value] : fields_)
      if (key == name) return value;
    return {};
  }

  JsonFields fields_;
};

std::optional<Outcome> parse_handler_failure(const ServiceMessage& message) {
  const std::string failure = message.text("failure");
  if (failure.empty()) return std::nullopt;
  std::string reason = message.text("reason");
  std::replace(reason.begin(), reason.end(), '\n', ' ');
  reason = printable_line(reason);
  // Without the words in front, an exception such as "connection refused" would read as a fault of the relay.
  const RequestedDelay after = message.milliseconds("after_ms");
  if (failure == "later")
    return retry_later_outcome(std::string{error_marks::kTheHandler} + "asked to wait: " + reason, after);
  reason = std::string{error_marks::kTheHandler} + "failed: " + reason;
  if (failure == "down") return dependency_down_outcome(reason, after);
  return failure == "reject" ? Outcome::rejected(reason) : failed_outcome(reason);
}

CallAnswer parse_call_answer(const ServiceMessage& message, bool is_final) {
  return {is_final, message.number<std::size_t>("handled"), parse_handler_failure(message)};
}

void read_service_messages(LinkedService service, const ServiceListener& listener) {
  try {
    while (const std::optional<std::string> line = service.pipes.read_line()) {
      const ServiceMessage message{*line};
      if (const std::string kind = message.text("kind"); kind == "done" || kind == "progress")
        service.calls.record_answer(message.number<OpenCalls::Id>("call"), parse_call_answer(message, kind == "done"));
      else
        listener.on_request(kind);
    }
  } catch (const std::exception& error) {
    listener.on_end(error.what(), service.calls.shut_down(error.what()));
  }
}

}  // namespace

struct ServiceLink::Impl {
  explicit Impl(Descriptors descriptors) : pipes(descriptors) {}
  LinkedService service() { return {handlers, pipes, *calls}; }

  ParentPipes pipes;
  ServiceHandlers handlers;
  std::unique_ptr<OpenCalls> calls;
  std::thread reader;
};

ServiceLink::ServiceLink(Descriptors descriptors) : impl_(std::make_unique<Impl>(descriptors)) {}

ServiceLink::~ServiceLink() {
  impl_->pipes.interrupt();
  if (impl_->reader.joinable()) impl_->reader.join();
}

std::string ServiceLink::read_line() { return impl_->pipes.read_line().value_or(""); }

void ServiceLink::listen(ServiceHandlers handlers, ServiceListener listener) {
  impl_->calls = std::make_unique<OpenCalls>(handlers.concurrency);
  impl_->handlers = std::move(handlers);
  impl_->reader = detail::start_thread(
      [service = impl_->service(), listener = std::move(listener)] { read_service_messages(service, listener); });
}

void ServiceLink::send(const std::string& line) { impl_->pipes.write(line + '\n'); }

std::unique_ptr<ITransport> ServiceLink::transport() { return make_service_transport(impl_->service()); }

}  // namespace waybill::transports
