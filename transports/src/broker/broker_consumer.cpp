// A consumer that outlives its connections.

#include "broker/connector.hpp"

namespace waybill::brokers {
namespace {

class ReconnectingConsumer final : public IConsumer {
 public:
  ReconnectingConsumer(const Broker& broker, const Url& url) : connector_(broker, broker.consumer, url) {}

  std::vector<Message> receive(Duration wait) override {
    try {
      return connector_.connect().receive(wait);
    } catch (const TransportError& error) {
      fail(error);
    }
  }

  void acknowledge() override {
    try {
      if (IConsumer* client = connector_.client()) client->acknowledge();
    } catch (const TransportError& error) {
      fail(error);
    }
  }

  [[nodiscard]] bool ready() const override { return connector_.client() != nullptr && connector_.client()->ready(); }

 private:
  [[noreturn]] void fail(const TransportError& error) {
    connector_.disconnect();
    throw TransportError(connector_.told(error.what()));
  }

  Connector<IConsumer> connector_;
};

}  // namespace

std::unique_ptr<IConsumer> make_consumer(const Broker& broker, const Url& url) {
  return std::make_unique<ReconnectingConsumer>(broker, url);
}

}  // namespace waybill::brokers
