#include <algorithm>
#include <map>
#include <utility>

#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/sender.hpp"
#include "waybill/transports/zmq.hpp"
#include "zmq/ack_server.hpp"

namespace waybill {
namespace {

using transports::AckItem;

ZmqAckOptions checked(ZmqAckOptions options) {
  if (options.required.empty() == (options.quorum == 0))
    throw ConfigError("zmq+ack needs to know when an event is delivered: required=NAME,NAME or quorum=N, one of them");
  return options;
}

class ZmqAckTransport final : public ITransport, private ISender {
 public:
  explicit ZmqAckTransport(const ZmqAckOptions& options) : premises_("zmq+ack", options), server_(premises_, options) {
    if (options.log) options.log(LogLevel::info, "waiting for subscribers on " + server_.endpoint());
  }

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, Duration{0});
  }
  [[nodiscard]] ISender* window_sender() override { return this; }

 private:
  using Clock = std::chrono::steady_clock;

  struct Sent {
    BegunEvent* delivery;
    Clock::time_point deadline;
  };

  /// A subscriber works through its events one by one. It is sent all that the window has, so that it never idles.
  [[nodiscard]] std::size_t slots() const override { return 1; }
  void wake() noexcept override { server_.wake(); }
  void abandon() noexcept override {
    server_.give_up();
    sent_.clear();
  }

  void advance(IWindow& window, Duration wait) override {
    send_all(window);
    if (sent_.empty()) return;
    const Duration left = std::chrono::ceil<Duration>(sent_.begin()->second.deadline - Clock::now());
    const transports::AckNews news = server_.await(std::min<Duration>({wait, left, kInterruptLook}));
    for (const std::int64_t sequence : news.delivered)
      window.end(*sent_.extract(sequence).mapped().delivery, Outcome::delivered());
    if (sent_.empty()) return;
    Sent& first = sent_.begin()->second;
    first.deadline = std::max(first.deadline, news.uploaded_at + first.delivery->budget);
    if (is_delivery_interrupted())
      give_up(window, news.away, "the relay stopped");
    else if (news.is_stuck || Clock::now() >= first.deadline)
      give_up(window, news.away,
              news.progress_at > first.deadline - first.delivery->budget / 2 ? "its time was up" : "");
  }

  /// Subscribers get the events in the store's order, so the aggregates are merged by id.
  void send_all(IWindow& window) {
    std::multimap<std::int64_t, BegunEvent*> heads;
    while (BegunEvent* head = window.begin_next()) heads.emplace_hint(heads.end(), head->event->id, head);
    if (heads.empty()) return;
    const Clock::time_point now = Clock::now();
    std::vector<AckItem> items;
    std::int64_t sequence = sequence_;
    while (!heads.empty()) {
      BegunEvent& next = *heads.extract(heads.begin()).mapped();
      try {
        items.push_back(prepare(*next.event, sequence + 1));
      } catch (const InvalidEvent& error) {
        window.end(next, Outcome::rejected(error.what()));
        continue;
      }
      sent_.emplace_hint(sent_.end(), ++sequence, Sent{&next, now + next.budget});
      // Whoever has acknowledged an event behind one that was not delivered knows it when it comes again.
      if (BegunEvent* follower = window.begin_follower(next)) heads.emplace(follower->event->id, follower);
    }
    server_.add(std::move(items));
    sequence_ = sequence;
  }

  [[nodiscard]] AckItem prepare(const Event& event, std::int64_t sequence) const {
    AckItem item{event.topic.value_or(""),
                 to_cloudevent_attributes(event, {{"epoch", std::string_view(server_.epoch())},
                                                  {"sequence", sequence},
                                                  {"position", std::string_view(to_string(position_of(event)))}}),
                 body_of(event.event_payload)};
    transports::add_queueing(event, item.attributes);
    return item;
  }

  /// Subscribers take events in their order, so only the first that is missing costs an attempt: those behind it may
  /// never have had their turn. None does if a subscriber was `away`, or with an `excuse`.
  void give_up(IWindow& window, const std::string& away, const std::string& excuse) {
    const std::string missing = server_.give_up();
    bool blamed = false;
    for (const auto& [sequence, sent] : std::exchange(sent_, {})) {
      if (!away.empty())
        window.end(*sent.delivery, Outcome::unavailable(away));
      else if (!excuse.empty())
        window.end(*sent.delivery, Outcome::not_attempted(excuse));
      else if (!std::exchange(blamed, true))
        window.end(*sent.delivery, Outcome::retry("not acknowledged in time by " + missing));
      else
        window.end(*sent.delivery, Outcome::not_attempted("it waited behind an event that was not acknowledged"));
    }
  }

  transports::Premises premises_;
  transports::AckServer server_;
  std::int64_t sequence_{0};
  std::map<std::int64_t, Sent> sent_;  ///< by sequence
};

}  // namespace

std::unique_ptr<ITransport> make_zmq_ack_transport(ZmqAckOptions options) {
  return std::make_unique<ZmqAckTransport>(checked(std::move(options)));
}

}  // namespace waybill
