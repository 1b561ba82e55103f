#pragma once
// Collects the replies to NATS requests, which arrive on the library's thread, for the caller's thread.

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "nats/nats_connection.hpp"

namespace waybill::brokers {

/// Takes what is sent to the subjects `subject(NUMBER)`. Thread-compatible.
/// The library's synchronous ways would take some messages of a stream for the server's own, and drop them.
template <class Item>
class NatsInbox {
 public:
  /// `read` runs on the library's thread, and must not throw. Throws TransportError.
  NatsInbox(natsConnection* connection, Item (*read)(natsMsg*)) {
    const NatsApi& api = libnats();
    shared_->read = read;
    prefix_ = make_nats("can't subscribe", api.natsInbox_Destroy, api.natsInbox_Create).get() + std::string{"."};
    auto share = std::make_unique<Share>(shared_);
    const natsMsgHandler on_message = [](natsConnection*, natsSubscription*, natsMsg* message, void* data) {
      Shared& shared = **static_cast<Share*>(data);
      shared.add(shared.read(message));
      libnats().natsMsg_Destroy(message);
    };
    const natsOnCompleteCB forget = [](void* data) { delete static_cast<Share*>(data); };
    subscription_ = make_nats("can't subscribe", api.natsSubscription_Destroy, api.natsConnection_Subscribe, connection,
                              (prefix_ + "*").c_str(), on_message, share.get());
    require_nats(api.natsSubscription_SetOnCompleteCB(subscription_.get(), forget, share.get()));
    static_cast<void>(share.release());
  }

  [[nodiscard]] std::string subject(std::size_t number) const { return prefix_ + std::to_string(number); }
  /// Adds an item as if it had arrived.
  void add(Item item) { shared_->add(std::move(item)); }
  /// Waits up to `wait` for one, and returns all that have come.
  [[nodiscard]] std::vector<Item> take(Duration wait) {
    std::unique_lock lock(shared_->mutex);
    if (wait > Duration{0}) shared_->came.wait_for(lock, wait, [&] { return !shared_->items.empty(); });
    return std::exchange(shared_->items, {});
  }

 private:
  /// Shared with the library's thread, which may outlive its connection.
  struct Shared {
    void add(Item item) {
      {
        const std::lock_guard lock(mutex);
        items.push_back(std::move(item));
      }
      came.notify_one();
    }

    Item (*read)(natsMsg*){nullptr};
    std::mutex mutex{};
    std::condition_variable came{};
    std::vector<Item> items{};
  };
  using Share = std::shared_ptr<Shared>;

  Share shared_{std::make_shared<Shared>()};
  std::string prefix_;
  NatsOwned<natsSubscription> subscription_{nullptr, nullptr};
};

}  // namespace waybill::brokers
