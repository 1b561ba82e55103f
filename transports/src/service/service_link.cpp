#include "waybill/transports/detail/service_link.hpp"

#include <pthread.h>

#include <algorithm>
#include <csignal>
#include <thread>

#include "service/service_transport.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/json.hpp"
#include "waybill/quoting.hpp"

namespace waybill::transports {
namespace {

/// One line from the service, which must outlive it. Half a surrogate pair in an exception's message is no error.
class ServiceMessage {
 public:
  explicit ServiceMessage(std::string_view line) : fields_(json_fields(line, kMostFields)) {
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

 private:
  static constexpr std::size_t kMostFields = 64;

  [[nodiscard]] std::string_view find(std::string_view name) const {
    for (const auto& [key, value] : fields_)
      if (key == name) return value;
    return {};
  }

  JsonFields fields_;
};

CallAnswer answer_in(const ServiceMessage& message, bool is_final) {
  CallAnswer answer{is_final, message.number<std::size_t>("handled")};
  if (const std::string failure = message.text("failure"); !failure.empty()) {
    std::string reason = message.text("reason");
    std::replace(reason.begin(), reason.end(), '\n', ' ');
    // Without these words, an exception such as "connection refused" would read as a fault of the relay.
    reason = "the handler failed: " + printable_line(reason);
    answer.failure = failure == "reject" ? Outcome::rejected(reason) : Outcome::retry(reason);
  }
  return answer;
}

void read_service(LinkedService service, const ServiceListener& listener) {
  try {
    while (const std::optional<std::string> line = service.pipes.read_line()) {
      const ServiceMessage message{*line};
      if (const std::string kind = message.text("kind"); kind == "done" || kind == "progress")
        service.calls.record(message.number<OpenCalls::Id>("call"), answer_in(message, kind == "done"));
      else
        listener.on_request(kind);
    }
  } catch (const std::exception& error) {
    listener.on_end(error.what(), service.calls.end(error.what()));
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
  impl_->reader = std::thread([service = impl_->service(), listener = std::move(listener)] {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, nullptr);
    read_service(service, listener);
  });
}

void ServiceLink::send(const std::string& line) { impl_->pipes.write(line + '\n'); }

std::unique_ptr<ITransport> ServiceLink::transport() { return make_service_transport(impl_->service()); }

}  // namespace waybill::transports
