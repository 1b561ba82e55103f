// Pulls from all queues of a topic, and keeps the group's offsets on the brokers.

#include <algorithm>
#include <utility>

#include "rocketmq/remoting.hpp"

namespace waybill::brokers::rocketmq {
namespace {

/// A broker holds a pull so long while there is nothing, and looks at the time only every five seconds.
constexpr std::chrono::milliseconds kHeld{15'000}, kHeldAtMost{20'000};
constexpr unsigned kMayBeHeld = 2, kHasSubscription = 4;

/// How far one queue is read.
struct Cursor {
  Queue queue{};
  std::uint64_t committed{0};
  std::uint64_t returned{committed};  ///< by receive(): all before this offset
  std::uint64_t pulled{committed};
  std::string unread{};
  bool at_end{false};
  std::optional<std::uint32_t> request{};  ///< the pull in flight
  Countdown patience{Duration{0}};
};

class Consumer final : public IConsumer {
 public:
  explicit Consumer(const Settings& settings)
      : settings_(settings), directory_(settings, Access::read), brokers_(settings) {}

  std::vector<Message> receive(Duration wait) override {
    follow_route();
    std::vector<Message> messages = take_unread();
    for (const Countdown time{wait}; messages.empty();) {
      for (Cursor& cursor : cursors_)
        if (!cursor.request) pull(cursor);
      await_pulls(time.left());
      messages = take_unread();
      if (time.over()) break;
    }
    return messages;
  }

  void acknowledge() override {
    std::vector<std::uint32_t> requests;
    for (Cursor& cursor : cursors_)
      if (std::exchange(cursor.committed, cursor.returned) != cursor.returned)
        requests.push_back(
            post(cursor.queue, Operation::update_offset, {{"commitOffset", std::to_string(cursor.returned)}}));
    for (const std::uint32_t request : requests)
      if (const Response response = brokers_.await(request); response.code != Code::success) fail(response.reason());
  }

  [[nodiscard]] bool ready() const override {
    return !cursors_.empty() &&
           std::all_of(cursors_.begin(), cursors_.end(), [](const Cursor& one) { return one.at_end; });
  }

 private:
  [[noreturn]] void fail(const std::string& reason) const {
    throw TransportError("topic '" + settings_.path + "': " + reason);
  }

  std::uint32_t post(const Queue& queue, Operation operation, Fields fields) {
    fields.insert({{"consumerGroup", settings_.options.text("group")},
                   {"topic", settings_.path},
                   {"bname", queue.broker},
                   {"queueId", std::to_string(queue.number)}});
    return brokers_.post(queue.address, {operation, std::move(fields)});
  }

  /// When the queues have changed, begins anew at the committed offsets.
  void follow_route() {
    const Directory::Entry& route = directory_.find(settings_.path);
    if (route.queues.empty()) fail(route.refusal);
    if (route.queues == queues_) return;
    queues_ = route.queues;
    cursors_.clear();
    for (const Queue& queue : queues_)
      if (!queue.address.empty()) cursors_.push_back({queue, committed_offset(queue)});
    if (cursors_.empty()) fail("none of its brokers has a master");
  }

  std::uint64_t committed_offset(const Queue& queue) {
    const Response response = brokers_.await(post(queue, Operation::query_offset, {}));
    if (response.code == Code::query_not_found) return 0;  // the first pull tells where the oldest is
    if (response.code != Code::success) fail(response.reason());
    return response.number("offset");
  }

  void pull(Cursor& cursor) {
    cursor.request = post(cursor.queue, Operation::pull,
                          {{"queueOffset", std::to_string(cursor.pulled)},
                           {"maxMsgNums", std::to_string(settings_.in_flight)},
                           {"sysFlag", std::to_string(kHasSubscription | (cursor.at_end ? kMayBeHeld : 0))},
                           {"suspendTimeoutMillis", std::to_string(kHeld.count())},
                           {"commitOffset", "0"},
                           {"expressionType", "TAG"},
                           {"subscription", "*"},
                           {"subVersion", "0"}});
    cursor.patience = Countdown{kHeldAtMost + settings_.timeout};
  }

  void await_pulls(Duration wait) {
    Remoting::Responses responses = brokers_.exchange(wait);
    for (Cursor& cursor : cursors_) {
      if (const auto found = responses.find(*cursor.request); found != responses.end())
        take_pull(cursor, found->second);
      else if (cursor.patience.over())
        fail("broker " + cursor.queue.broker + " does not answer");
    }
  }

  void take_pull(Cursor& cursor, Response& response) const {
    const Code code = response.code;
    if (code != Code::success && code != Code::pull_not_found && code != Code::pull_again &&
        code != Code::pull_offset_moved)
      fail(response.reason());
    cursor.request.reset();
    cursor.at_end = code == Code::pull_not_found;
    cursor.pulled = response.number("nextBeginOffset");
    cursor.unread = std::move(response.body);
  }

  std::vector<Message> take_unread() {
    std::vector<Message> messages;
    std::size_t bytes = 0;
    for (Cursor& cursor : cursors_) {
      std::string_view rest = cursor.unread;
      while (!rest.empty() && messages.size() < settings_.in_flight && bytes < kMostReceived) {
        Pulled next = take_message(rest);
        cursor.returned = next.offset + 1;
        next.message.id += '-' + cursor.queue.broker;
        bytes += next.message.body.size();
        messages.push_back(std::move(next.message));
      }
      cursor.unread.erase(0, cursor.unread.size() - rest.size());
    }
    return messages;
  }

  const Settings& settings_;
  Directory directory_;
  Remoting brokers_;
  std::vector<Queue> queues_;
  std::vector<Cursor> cursors_;
};

}  // namespace

std::unique_ptr<IConsumer> connect_consumer(const Settings& settings) { return std::make_unique<Consumer>(settings); }

}  // namespace waybill::brokers::rocketmq
