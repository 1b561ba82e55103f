// The consumer that make_consumer() returns. It wraps the client of any broker, reconnects after an error, and carries
// the checkpoint and the reported losses over from one connection to the next.

#include <limits>

#include "brokers/connector.hpp"
#include "brokers/default_group.hpp"

namespace waybill::brokers {
namespace {

class ReconnectingConsumer final : public IConsumer {
 public:
  ReconnectingConsumer(const Broker& broker, const Url& url, std::string reader, std::string checkpoint,
                       std::function<std::string()> read_stored_checkpoint)
      : connector_(broker, broker.consumer, with_default_group(broker, url, kSharedGroup)) {
    connector_.set_checkpoint_reader(std::move(read_stored_checkpoint));
    connector_.set_reader(std::move(reader));
    connector_.set_checkpoint(std::move(checkpoint));
  }

  std::vector<Message> receive(Duration wait) override {
    try {
      connector_.connect();
    } catch (const TransportError& error) {
      throw TransportError(connector_.with_broker_address(error.what()));
    }
    std::vector<Message> messages;
    with_client([&](IConsumer& client) { messages = client.receive(wait); });
    return messages;
  }

  void acknowledge() override {
    with_client([](IConsumer& client) { client.acknowledge(); });
  }

  void acknowledge_first(std::size_t count) override {
    with_client([&](IConsumer& client) { client.acknowledge_first(count); });
    connector_.disconnect();
  }

  void keep_alive() override {
    with_client([](IConsumer& client) { client.keep_alive(); });
  }

  void set_room(std::size_t count) override { store_capacity_left_ = count; }
  [[nodiscard]] bool ready() const override { return connector_.client() != nullptr && connector_.client()->ready(); }

  [[nodiscard]] std::string trouble() const override {
    const std::string reason = connector_.client() == nullptr ? "" : connector_.client()->trouble();
    return reason.empty() ? reason : connector_.with_broker_address(reason);
  }

  [[nodiscard]] std::optional<std::uint64_t> lag() const override {
    return connector_.client() == nullptr ? std::nullopt : connector_.client()->lag();
  }

  [[nodiscard]] std::vector<Loss> take_losses() override { return std::exchange(losses_, {}); }
  [[nodiscard]] std::string checkpoint() const override { return connector_.settings().checkpoint; }

 private:
  template <class Call>
  void with_client(const Call& call) {
    IConsumer* client = connector_.client();
    if (client == nullptr) return;
    try {
      client->set_room(store_capacity_left_);
      call(*client);
      copy_losses_and_checkpoint(*client);
    } catch (const TransportError& error) {
      copy_losses_and_checkpoint(*client);
      connector_.disconnect();
      throw TransportError(connector_.with_broker_address(error.what()));
    }
  }

  /// Copies the client's losses and checkpoint, which must survive when the client is destroyed after an error.
  void copy_losses_and_checkpoint(IConsumer& client) {
    for (const Loss& loss : client.take_losses())
      losses_.push_back({loss.count, connector_.with_broker_address(loss.reason)});
    if (std::string checkpoint = client.checkpoint(); !checkpoint.empty())
      connector_.set_checkpoint(std::move(checkpoint));
  }

  Connector<IConsumer> connector_;
  std::size_t store_capacity_left_{std::numeric_limits<std::size_t>::max()};
  std::vector<Loss> losses_;
};

}  // namespace

std::unique_ptr<IConsumer> make_consumer(const Broker& broker, const Url& url) {
  return make_consumer(broker, url, {}, {});
}

std::unique_ptr<IConsumer> make_consumer(const Broker& broker, const Url& url, std::string reader,
                                         std::string checkpoint, std::function<std::string()> read_stored_checkpoint) {
  return std::make_unique<ReconnectingConsumer>(broker, url, std::move(reader), std::move(checkpoint),
                                                std::move(read_stored_checkpoint));
}

}  // namespace waybill::brokers
