#include "zmq/publisher.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "core/internal/memory_budget.hpp"
#include "core/internal/threads.hpp"

namespace waybill::transports {
namespace {

constexpr std::int64_t kLargestSubscriptionFrame = 4096;   ///< from a subscriber; ZeroMQ cuts off whoever sends more
constexpr std::size_t kLargestSubscription = 1024;         ///< bytes; a topic has up to 512
constexpr int kMostSubscriptions = 10'000;                 ///< of one connection,
constexpr std::size_t kMostSubscriptionBytes = 1U << 20U;  ///< … together: ZeroMQ needs 200 times that for them
constexpr int kSubscriptionsAtOnce = 100;                  ///< subscriptions read before the next batch gets its turn
constexpr std::size_t kListedTopics = 1000;                ///< in a heartbeat
constexpr std::chrono::milliseconds kShortestBeat{10};     ///< between heartbeats for newcomers
constexpr std::chrono::seconds kTimeToCatchUp{1};
constexpr std::chrono::milliseconds kRoomLook{1};
/// ZeroMQ drops what is published before a subscriber has connected. Ours try every 250 ms, and libzmq by default
/// every 100 to 200 ms. A plain SUB socket has no replay, and a relay that drains may be gone before one is asked for.
constexpr std::chrono::milliseconds kTimeToConnect{500};

/// ZeroMQ takes in all subscriptions that wait before any of them can be counted, so few may wait.
constexpr std::size_t kMostWaitingSubscriptionBytes = 64U << 10U;

}  // namespace

Publisher::Publisher(Premises& premises, const ZmqPubOptions& options, Head head, std::string replay,
                     std::optional<Position> start)
    : premises_(premises),
      replay_(std::move(replay)),
      start_(start),
      heartbeat_(options.heartbeat),
      connected_by_(SteadyClock::now() + kTimeToConnect),
      unsent_(queue_budget(options.high_water_bytes), options.high_water),
      listener_(premises, zmq::socket_type::xpub, options.endpoint,
                {.outgoing = options.high_water, .largest_frame = kLargestSubscriptionFrame},
                kMostWaitingSubscriptionBytes),
      head_(std::move(head)) {
  thread_ = detail::start_thread([this] { run(); });
}

Publisher::~Publisher() {
  stop_ = true;
  bell_.ring();
  thread_.join();
  try {
    send_heartbeat(true);
  } catch (const zmq::error_t&) {
    // Subscribers then take the end for a crash.
  }
}

void Publisher::make_room() {
  std::this_thread::sleep_until(connected_by_);
  if (await_room()) return;
  overfull_ = true;
  bell_.ring();
  await_room();  // else the next batch would make laggards of all
}

bool Publisher::await_room() const {
  const auto until = SteadyClock::now() + kTimeToCatchUp;
  while (unsent_.is_full() && SteadyClock::now() < until) std::this_thread::sleep_for(kRoomLook);
  return !unsent_.is_full();
}

// ZeroMQ can't tell whose queue is long, nor shorten one. The kernel knows whose connection is full.
void Publisher::cut_off_laggards() {
  for (const int connection : listener_.connections().open()) {
    if (pollfd writable{connection, POLLOUT, 0}; ::poll(&writable, 1, 0) != 0) continue;
    ::shutdown(connection, SHUT_RDWR);
    premises_.refusals.count("a subscriber was cut off: it lags by more than hwm_bytes");
  }
}

void Publisher::publish(std::vector<Outgoing> batch, const Head& head) {
  const std::lock_guard lock(mutex_);
  head_ = head;
  Frames frames(3);
  for (Outgoing& one : batch) {
    if (one.sequence == 1) recent_topics_.clear();  // a new epoch
    note_topic(one);
    frames[0] = frame_of(one.topic);
    frames[1] = std::move(one.attributes);
    frames[2] = std::move(one.payload);
    // Never full: what a slow subscriber has no room for is dropped for that one.
    (void)send(listener_.socket(), frames);
  }
  // Sending takes the socket's signals, which the thread would wait for in vain.
  if ((uninterrupted([&] { return listener_.socket().get(zmq::sockopt::events); }) & ZMQ_POLLIN) != 0) bell_.ring();
}

void Publisher::note_topic(const Outgoing& one) {
  const auto known = recent_topics_.find(one.topic);
  if (known != recent_topics_.end())
    known->second = one.sequence;
  else if (recent_topics_.size() < kListedTopics)
    recent_topics_.emplace(one.topic, one.sequence);
  else
    more_topics_ = true;
}

void Publisher::run() {
  // Its descriptor, not the socket itself: another thread may be using that.
  std::vector<zmq::pollitem_t> items{bell_.item(), {nullptr, listener_.socket().get(zmq::sockopt::fd), ZMQ_POLLIN, 0}};
  listener_.add_items(items);
  if (premises_.doorkeeper) items.push_back({premises_.doorkeeper->socket().handle(), 0, ZMQ_POLLIN, 0});
  bool more = false;
  while (!stop_) {
    wait_for(items, more ? Duration{0} : until_beat());
    bell_.hush();
    if (premises_.doorkeeper) premises_.doorkeeper->answer();
    const std::lock_guard lock(mutex_);
    forget_old_connections();
    if (overfull_.exchange(false)) cut_off_laggards();
    if (SteadyClock::now() >= next_beat_) send_heartbeat();
    more = read_subscriptions();  // last, since sending takes the socket's signals
  }
}

Duration Publisher::until_beat() {
  if (listener_.connections().open().empty()) return kUntilWoken;
  const std::lock_guard lock(mutex_);
  return std::chrono::duration_cast<Duration>(next_beat_ - SteadyClock::now());
}

void Publisher::send_heartbeat(bool is_last) {
  if (std::exchange(epoch_, head_.epoch) != head_.epoch) beat_ = 0;
  Heartbeat heartbeat{
      head_.epoch, ++beat_, head_.sequence, head_.position, replay_, {}, std::exchange(more_topics_, false)};
  heartbeat.last = is_last;
  if (!head_.position) heartbeat.start = start_;
  heartbeat.topics.assign(recent_topics_.begin(), recent_topics_.end());
  recent_topics_.clear();
  Frames frames;
  frames.push_back(frame_of(kHeartbeatTopic));
  frames.push_back(frame_of(to_text(heartbeat)));
  (void)send(listener_.socket(), frames);
  newcomer_ = false;
  next_beat_ = SteadyClock::now() + heartbeat_;
}

void Publisher::forget_old_connections() {
  listener_.connections().look([this](int connection) { loads_.erase(connection); });
}

bool Publisher::is_flood(int connection, std::size_t bytes) {
  if (connection < 0) return false;
  Load& load = loads_[connection];
  load.bytes += bytes;
  return bytes > kLargestSubscription || ++load.frames > kMostSubscriptions || load.bytes > kMostSubscriptionBytes;
}

void Publisher::cut_off(int connection) {
  premises_.refusals.count(
      "a subscriber was cut off: more than 10000 subscriptions or 1 MiB of them, or one of over 1 KiB");
  forget_old_connections();
  // Gone when the connection has ended already: then the descriptor is no longer its.
  if (loads_.erase(connection) != 0) ::shutdown(connection, SHUT_RDWR);
}

bool Publisher::read_subscriptions() {
  Frames frames;
  int count = 0;
  for (; count < kSubscriptionsAtOnce && listener_.receive(frames); ++count) {
    const std::string_view text = text_of(frames.front());
    const int connection = zmq_msg_get(frames.front().handle(), ZMQ_SRCFD);
    // ZeroMQ takes any frame for a subscription that looks like one, also those behind the last that is kept here.
    bool floods = frames.size() == kMostFrames;
    for (const zmq::message_t& frame : frames) floods = is_flood(connection, frame.size()) || floods;
    if (floods)
      cut_off(connection);
    else if (text.empty() || (text.front() != '\x00' && text.front() != '\x01'))
      premises_.refusals.count("a subscriber sent what is no subscription");
    else if (text == "\x01" || text.substr(1) == kHeartbeatTopic)
      newcomer_ = true;
  }
  if (newcomer_) next_beat_ = std::min(next_beat_, SteadyClock::now() + kShortestBeat);
  return count == kSubscriptionsAtOnce;
}

}  // namespace waybill::transports
