#include "zmq/ack_server.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/error_marks.hpp"
#include "core/internal/memory_budget.hpp"
#include "core/internal/threads.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr std::int64_t kLargestFrame = 65'536;  ///< ZeroMQ cuts off whoever sends more
constexpr std::size_t kLargestMessage = 4096;
constexpr std::size_t kMostPeers = 1000;
constexpr std::size_t kMostFormerIdentities = 16;
constexpr int kReadAtOnce = 1000;
constexpr std::size_t kMostWaitingAckBytes = 2U << 20U;
constexpr int kMostReturns = 5;  ///< of a subscriber that comes back again and again, and never gets past an event
constexpr std::chrono::seconds kAway{5};            ///< without a hello, which comes each second
constexpr std::chrono::milliseconds kGrace{500};    ///< for a subscriber that is just connecting again
constexpr std::chrono::milliseconds kBusyLook{20};  ///< while items are open
constexpr std::chrono::seconds kUploadLookSpan{1};  ///< A delivery may have far less time than `resend`.

}  // namespace

AckServer::AckServer(Premises& premises, const ZmqAckOptions& options)
    : premises_(premises),
      required_(options.required),
      quorum_(options.quorum),
      resend_(options.resend),
      unsent_(queue_budget(options.high_water_bytes), options.high_water),
      listener_(premises, zmq::socket_type::router, options.endpoint,
                {.outgoing = options.high_water, .largest_frame = kLargestFrame}, kMostWaitingAckBytes) {
  thread_ = detail::start_thread([this] { run(); });
}

AckServer::~AckServer() {
  stop_ = true;
  bell_.ring();
  thread_.join();
}

void AckServer::add(std::vector<AckItem> items) {
  const std::lock_guard lock(mutex_);
  if (items_.empty()) {
    busy_since_ = SteadyClock::now();
    upload_ = detail::SilenceTimer(std::min<Duration>(resend_, kUploadLookSpan));
  }
  for (AckItem& item : items) items_.emplace_back(std::move(item));
  for (auto& [name, peer] : peers_) peer.states.resize(items_.size(), State::unsent);
  bell_.ring();
}

AckNews AckServer::await(Duration wait) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, wait, [this] { return woken_ || !news_.delivered.empty() || is_stuck(); });
  woken_ = false;
  return {std::exchange(news_.delivered, {}), is_stuck(), news_.progress_at, who_is_away(), news_.uploaded_at};
}

void AckServer::wake() {
  const std::lock_guard lock(mutex_);
  woken_ = true;
  changed_.notify_all();
}

std::string AckServer::give_up() {
  const std::lock_guard lock(mutex_);
  std::string missing;
  for (const auto& [name, peer] : peers_)
    if (first_open(peer) < first_sequence_ + std::ssize(items_)) missing += (missing.empty() ? "" : ", ") + name;
  drop_first(items_.size());
  news_.delivered.clear();
  return missing;
}

void AckServer::run() {
  std::vector<zmq::pollitem_t> items{bell_.item(), {listener_.socket().handle(), 0, ZMQ_POLLIN, 0}};
  listener_.add_items(items);
  if (premises_.doorkeeper) items.push_back({premises_.doorkeeper->socket().handle(), 0, ZMQ_POLLIN, 0});
  bool busy = false;
  while (!stop_) {
    wait_for(items, busy ? Duration{kBusyLook} : kUntilWoken);
    bell_.hush();
    if (premises_.doorkeeper) premises_.doorkeeper->answer();
    const std::lock_guard lock(mutex_);
    listener_.connections().look([this](int connection) { on_end(connection); });
    read_messages();
    busy = !items_.empty();
    if (busy) watch_upload();
    for (auto& [name, peer] : peers_) send_open(peer);
    note_deliveries();
    if (!news_.delivered.empty() || is_stuck()) changed_.notify_all();
  }
}

void AckServer::note_deliveries() {
  for (std::size_t index = 0; index < items_.size(); ++index) {
    if (!items_[index] || !is_delivered(index)) continue;
    items_[index].reset();
    news_.delivered.push_back(first_sequence_ + static_cast<std::int64_t>(index));
  }
  const auto open = std::find_if(items_.begin(), items_.end(), [](const auto& item) { return item.has_value(); });
  if (open == items_.begin()) return;
  news_.progress_at = SteadyClock::now();
  drop_first(static_cast<std::size_t>(open - items_.begin()));
}

void AckServer::drop_first(std::size_t count) {
  const auto length = static_cast<std::ptrdiff_t>(count);
  items_.erase(items_.begin(), items_.begin() + length);
  first_sequence_ += length;
  has_resent_ = false;
  for (auto& [name, peer] : peers_) {
    peer.states.erase(peer.states.begin(), peer.states.begin() + length);
    if (peer.next < first_sequence_) peer.returns = 0;
  }
}

std::int64_t AckServer::first_open(const Peer& peer) const {
  const auto is_open = [](State state) { return state != State::acknowledged; };
  return first_sequence_ + (std::find_if(peer.states.begin(), peer.states.end(), is_open) - peer.states.begin());
}

void AckServer::read_messages() {
  Frames frames;
  for (int count = 0; count < kReadAtOnce && listener_.receive(frames); ++count) {
    const std::string identity(text_of(frames.front()));
    const bool is_one = frames.size() == 2 && frames[1].size() <= kLargestMessage;
    const auto message = is_one ? parse_ack(text_of(frames[1])) : std::nullopt;
    if (!message)
      refuse(identity, "a message was refused: neither a hello nor an acknowledgement",
             "a message is one frame of JSON: hello or ack");
    else if (message->is_hello)
      on_hello(identity, zmq_msg_get(frames[1].handle(), ZMQ_SRCFD), message->name);
    else
      on_ack(identity, *message);
  }
}

void AckServer::refuse(const std::string& identity, const char* counted, std::string_view message) {
  premises_.refusals.count(counted);
  answer(identity, kind::kError, error_text(message));
}

void AckServer::answer(const std::string& identity, std::string_view kind, const std::string& text) {
  Frames frames;
  for (const std::string_view frame : {std::string_view(identity), kind, std::string_view{}, std::string_view(text)})
    frames.push_back(frame_of(frame));
  (void)send(listener_.socket(), frames);
}

bool AckServer::counts(const std::string& name) const {
  return required_.empty() || std::find(required_.begin(), required_.end(), name) != required_.end();
}

void AckServer::on_end(int connection) {
  for (auto& [name, peer] : peers_)
    if (peer.connection == connection) lose(peer);
}

/// Whoever dies is away soon, not only when its hellos are missed; whoever could not take an event is back before.
void AckServer::lose(Peer& peer) { peer.heard = std::min(peer.heard, SteadyClock::now() - kAway + kGrace); }

void AckServer::on_hello(const std::string& identity, int connection, const std::string& name) {
  if (peers_.size() >= kMostPeers && peers_.find(name) == peers_.end())
    std::erase_if(peers_, [this](const auto& one) { return !is_there(one.second); });
  if (!counts(name) || (peers_.size() >= kMostPeers && peers_.find(name) == peers_.end())) {
    refuse(identity, "a subscriber was refused: its name is not among those required, or 1000 are there",
           "this route requires other names");
    return;
  }
  Peer& peer = peers_[name];
  // A new connection takes the name at once, since the old one may be dead without a sign. If the old one goes on
  // saying hello, it is a second subscriber of that name. It waits until the name is free, or each would get a part.
  if (is_there(peer) && std::find(peer.former.begin(), peer.former.end(), identity) != peer.former.end()) {
    refuse(identity, "a subscriber waits: a newer one has the same name",
           "a newer subscriber has the same name; this one gets events again when that one ends");
    return;
  }
  peer.heard = SteadyClock::now();
  peer.connection = connection;
  if (peer.identity == identity) return;
  std::erase(peer.former, identity);
  peer.former.push_front(std::exchange(peer.identity, identity));
  if (peer.former.size() > kMostFormerIdentities) peer.former.pop_back();
  peer.unsent = unsent_.of(identity);
  answer(identity, kind::kWelcome, "{}");
  if (items_.empty()) return;
  // A new connection: what was on its way to the old one is sent again.
  peer.states.resize(items_.size(), State::unsent);
  std::replace(peer.states.begin(), peer.states.end(), State::sent, State::unsent);
  const std::int64_t next = first_open(peer);
  peer.returns = std::exchange(peer.next, next) == next ? peer.returns + 1 : 1;
}

void AckServer::on_ack(const std::string& identity, const AckMessage& ack) {
  const auto peer = std::find_if(peers_.begin(), peers_.end(), [&](const auto& one) {
    return one.second.identity == identity ||
           std::count(one.second.former.begin(), one.second.former.end(), identity) > 0;
  });
  if (peer == peers_.end() || ack.epoch != epoch_) return;
  Peer& sender = peer->second;
  sender.heard = SteadyClock::now();
  // Whoever acknowledges later items only has missed one, which must be sent again even while new ones keep coming.
  if (ack.from <= first_open(sender)) sender.moved_at = sender.heard;
  if (ack.upto > sender.acknowledged && ack.upto < first_sequence_) news_.progress_at = sender.heard;
  const std::int64_t last = std::min(ack.upto, first_sequence_ + std::ssize(items_) - 1);
  sender.acknowledged = std::max(sender.acknowledged, last);
  for (std::int64_t sequence = std::max(ack.from, first_sequence_); sequence <= last; ++sequence)
    sender.states[static_cast<std::size_t>(sequence - first_sequence_)] = State::acknowledged;
}

/// An item that is still on its way is not sent again. Repeats win a delivery no time, since they would go on for ever
/// to a subscriber that reads them and never acknowledges.
void AckServer::watch_upload() {
  if (!upload_.is_look_due() || !upload_.look(listener_.send_queue())) return;
  const auto now = SteadyClock::now();
  for (auto& [name, peer] : peers_) peer.moved_at = now;
  if (!has_resent_) news_.uploaded_at = now;
}

void AckServer::send_open(Peer& peer) {
  if (!is_there(peer)) return;
  const auto now = SteadyClock::now();
  const bool again = now - peer.moved_at > resend_;
  bool owes = false;
  for (std::size_t index = 0; index < items_.size(); ++index) {
    const std::optional<AckItem>& item = items_[index];
    State& state = peer.states[index];
    if (!item || state == State::acknowledged) continue;
    if (state == State::unsent || again) {
      if (!send_item(peer, *item)) return;
      has_resent_ = has_resent_ || state == State::sent;
      state = State::sent;
      if (!owes) peer.moved_at = now;
    }
    owes = true;
  }
}

bool AckServer::send_item(Peer& peer, const AckItem& item) {
  if (peer.unsent->is_full()) return false;
  Frames frames;
  for (const std::string_view text : {std::string_view(peer.identity), kind::kEvent, std::string_view(item.topic),
                                      std::string_view(item.attributes), std::string_view(item.payload)})
    frames.push_back(peer.unsent->frame(text));
  const Sent sent = send(listener_.socket(), frames);
  if (sent == Sent::gone) lose(peer);
  return sent == Sent::all;
}

bool AckServer::is_there(const Peer& peer) const { return SteadyClock::now() - peer.heard < kAway; }

bool AckServer::is_delivered(std::size_t index) const {
  const auto acknowledged = static_cast<std::size_t>(std::count_if(
      peers_.begin(), peers_.end(), [&](const auto& one) { return one.second.states[index] == State::acknowledged; }));
  return acknowledged >= needed();
}

std::string AckServer::who_is_away() const {
  std::string names;
  for (const std::string& name : required_) {
    const auto peer = peers_.find(name);
    if (peer == peers_.end() || !is_there(peer->second)) names += (names.empty() ? "" : ", ") + name;
  }
  if (!names.empty()) return std::string{"required "} + error_marks::kSubscribersAre + " away: " + names;
  const auto there = static_cast<std::size_t>(
      std::count_if(peers_.begin(), peers_.end(), [&](const auto& one) { return is_there(one.second); }));
  if (there >= quorum_) return {};
  return std::to_string(there) + " " + error_marks::kSubscribersAre + " there, the quorum is " +
         std::to_string(quorum_);
}

bool AckServer::is_stuck() const {
  const auto able = static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), [&](const auto& one) {
    return is_there(one.second) && one.second.returns <= kMostReturns;
  }));
  return able < needed() && SteadyClock::now() - busy_since_ > kGrace;
}

}  // namespace waybill::transports
