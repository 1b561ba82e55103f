#pragma once
// Collects the replies to NATS requests, which arrive on the library's thread, for the caller's thread.

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "brokers/nats/nats_connection.hpp"

namespace waybill::brokers {

/// Destroys messages many at a time. The library frees each on a thread of its own, and waking that thread costs more
/// than sending the message. Thread-compatible.
class NatsMessageBin {
 public:
  void add(NatsOwned<natsMsg> message) {
    bytes_ += nats_body(message.get()).size();
    messages_.push_back(std::move(message));
    if (messages_.size() < kMostMessages && bytes_ < kMostBytes) return;
    messages_.clear();
    bytes_ = 0;
  }

 private:
  static constexpr std::size_t kMostMessages = 128;
  static constexpr std::size_t kMostBytes = 256U << 10;

  std::vector<NatsOwned<natsMsg>> messages_;
  std::size_t bytes_{0};
};

/// Subscribes to a private inbox, and queues each message that arrives there as an Item. A request names
/// `subject(NUMBER)` as its reply subject, so that its answer can be recognized. Thread-compatible.
///
/// It uses a callback, because the library's synchronous calls would mistake some messages of a stream for status
/// messages of the server, and drop them.
template <class Item>
class NatsReplyInbox {
 public:
  /// `read` runs on the library's thread, and must not throw. Throws TransportError.
  NatsReplyInbox(natsConnection* connection, Item (*read)(natsMsg*)) {
    const NatsApi& api = libnats();
    queue_->read = read;
    subject_prefix_ =
        create_nats_object("can't subscribe", api.natsInbox_Destroy, api.natsInbox_Create).get() + std::string{"."};
    // The subscription gets a reference to the queue of its own, which `forget` deletes after the last callback.
    auto share = std::make_unique<SharedQueuePtr>(queue_);
    const natsMsgHandler on_message = [](natsConnection*, natsSubscription*, natsMsg* message, void* data) {
      SharedQueue& shared = **static_cast<SharedQueuePtr*>(data);
      shared.add(shared.read(message));
      shared.read_messages.add({message, libnats().natsMsg_Destroy});
    };
    const natsOnCompleteCB forget = [](void* data) { delete static_cast<SharedQueuePtr*>(data); };
    subscription_ = create_nats_object("can't subscribe", api.natsSubscription_Destroy, api.natsConnection_Subscribe,
                                       connection, (subject_prefix_ + "*").c_str(), on_message, share.get());
    require_nats_ok(api.natsSubscription_SetOnCompleteCB(subscription_.get(), forget, share.get()));
    static_cast<void>(share.release());
  }

  [[nodiscard]] std::string subject(std::size_t number) const { return subject_prefix_ + std::to_string(number); }
  /// Adds an item as if it had arrived.
  void add(Item item) { queue_->add(std::move(item)); }
  /// Waits up to `wait` for one, and returns all that have come.
  [[nodiscard]] std::vector<Item> take(Duration wait) {
    std::unique_lock lock(queue_->mutex);
    if (wait > Duration{0}) queue_->item_added.wait_for(lock, wait, [&] { return !queue_->items.empty(); });
    return std::exchange(queue_->items, {});
  }

 private:
  /// Shared with the library's thread, which may outlive its connection.
  struct SharedQueue {
    void add(Item item) {
      {
        const std::lock_guard lock(mutex);
        items.push_back(std::move(item));
      }
      item_added.notify_one();
    }

    Item (*read)(natsMsg*){nullptr};
    NatsMessageBin read_messages{};  ///< Only the library's thread uses it.
    std::mutex mutex{};
    std::condition_variable item_added{};
    std::vector<Item> items{};
  };
  using SharedQueuePtr = std::shared_ptr<SharedQueue>;

  SharedQueuePtr queue_{std::make_shared<SharedQueue>()};
  std::string subject_prefix_;
  NatsOwned<natsSubscription> subscription_{nullptr, nullptr};
};

}  // namespace waybill::brokers
