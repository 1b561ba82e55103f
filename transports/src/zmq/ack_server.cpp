#include "zmq/ack_server.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "waybill/error.hpp"
#include "waybill/memory_budget.hpp"

namespace waybill::transports {
namespace {

constexpr std::int64_t kLargestFrame = 65'536;  ///< ZeroMQ cuts off whoever sends more
constexpr std::size_t kLargestMessage = 4096;
constexpr std::size_t kMostPeers = 1000;
constexpr int kReadAtOnce = 1000;
constexpr std::size_t kMostWaitingAckBytes = 2U << 20U;
constexpr int kMostReturns = 5;  ///< of a subscriber that comes back again and again, and never gets past an event
constexpr std::chrono::seconds kAway{5};            ///< without a hello, which comes each second
constexpr std::chrono::milliseconds kGrace{500};    ///< for a subscriber that is just connecting again
constexpr std::chrono::milliseconds kBusyLook{20};  ///< while a batch is on its way

}  // namespace

AckServer::AckServer(Premises& premises, const ZmqAckOptions& options)
    : premises_(premises),
      required_(options.required),
      quorum_(options.quorum),
      resend_(options.resend),
      unsent_(queue_budget(options.high_water_bytes), options.high_water),
      listener_(premises, zmq::socket_type::router, options.endpoint,
                {.outgoing = options.high_water, .largest_frame = kLargestFrame}, kMostWaitingAckBytes) {
  thread_ = std::thread([this] { run(); });
}

AckServer::~AckServer() {
  stop_ = true;
  bell_.ring();
  thread_.join();
}

AckResult AckServer::deliver(std::vector<AckItem> items, std::int64_t first_sequence, Duration budget) {
  std::unique_lock lock(mutex_);
  for (auto& [name, peer] : peers_) {
    peer.states.assign(items.size(), State::unsent);
    peer.returns = 0;
  }
  batch_ = Batch{std::move(items), first_sequence, SteadyClock::now()};
  bell_.ring();
  AckResult result;
  const auto deadline = SteadyClock::now() + budget;
  std::size_t taken = 0;  // So many of the first items are delivered.
  while (!over_.wait_until(lock, std::min<SteadyClock::time_point>(deadline, SteadyClock::now() + kInterruptLook),
                           [this] { return is_over(); })) {
    const std::size_t before = taken;
    while (taken < batch_->items.size() && is_delivered(taken)) ++taken;
    const auto left = deadline - SteadyClock::now();
    result.lacked_time = result.lacked_time || (taken > before && left < budget / 2) || is_delivery_interrupted();
    if (left <= Duration{0} || is_delivery_interrupted()) break;
  }
  result.lacked_time = result.lacked_time || batch_->caught_up_at > deadline - budget / 2;
  result.away = who_is_away();
  for (std::size_t index = 0; index < batch_->items.size(); ++index) result.delivered.push_back(is_delivered(index));
  for (const auto& [name, peer] : peers_) {
    const bool all =
        std::all_of(peer.states.begin(), peer.states.end(), [](State state) { return state == State::acknowledged; });
    if (!all) result.missing += (result.missing.empty() ? "" : ", ") + name;
  }
  batch_.reset();
  return result;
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
    busy = batch_.has_value();
    if (!busy) continue;
    for (auto& [name, peer] : peers_) send_batch(name, peer);
    if (is_over()) over_.notify_all();
  }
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
  try {
    (void)send(listener_.socket(), frames);
  } catch (const zmq::error_t& error) {
    if (error.num() != EHOSTUNREACH) throw;  // it has gone already
  }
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
  peer.heard = SteadyClock::now();
  peer.connection = connection;
  if (peer.identity == identity) return;
  peer.former = std::exchange(peer.identity, identity);
  peer.unsent = unsent_.of(identity);
  answer(identity, kind::kWelcome, "{}");
  if (!batch_) return;
  // A new connection: what was on its way to the old one is sent again.
  peer.states.resize(batch_->items.size(), State::unsent);
  std::replace(peer.states.begin(), peer.states.end(), State::sent, State::unsent);
  const auto open = std::find(peer.states.begin(), peer.states.end(), State::unsent);
  const auto next = static_cast<std::size_t>(open - peer.states.begin());
  peer.returns = std::exchange(peer.next, next) == next ? peer.returns + 1 : 1;
}

void AckServer::on_ack(const std::string& identity, const AckMessage& ack) {
  const auto peer = std::find_if(peers_.begin(), peers_.end(), [&](const auto& one) {
    return one.second.identity == identity || one.second.former == identity;
  });
  if (peer == peers_.end() || !batch_ || ack.epoch != epoch_) return;
  peer->second.heard = SteadyClock::now();
  peer->second.moved_at = peer->second.heard;
  if (ack.upto > peer->second.acknowledged && ack.upto < batch_->first_sequence)
    batch_->caught_up_at = peer->second.heard;
  peer->second.acknowledged = std::max(peer->second.acknowledged, ack.upto);
  const auto size = static_cast<std::int64_t>(batch_->items.size());
  const std::int64_t from = std::max(ack.from - batch_->first_sequence, std::int64_t{0});
  const std::int64_t upto = std::min(ack.upto - batch_->first_sequence, size - 1);
  for (std::int64_t at = from; at <= upto; ++at)
    peer->second.states[static_cast<std::size_t>(at)] = State::acknowledged;
}

void AckServer::send_batch(const std::string& name, Peer& peer) {
  if (!counts(name) || !is_there(peer)) return;
  const auto now = SteadyClock::now();
  const bool again = now - peer.moved_at > resend_;
  for (std::size_t index = 0; index < peer.states.size(); ++index) {
    const bool due = peer.states[index] == State::unsent || (again && peer.states[index] == State::sent);
    if (!due) continue;
    if (!send_item(peer, index)) return;
    peer.states[index] = State::sent;
    peer.moved_at = now;
  }
}

bool AckServer::send_item(Peer& peer, std::size_t index) {
  if (peer.unsent->is_full()) return false;
  const AckItem& item = batch_->items[index];
  Frames frames;
  for (const std::string_view text : {std::string_view(peer.identity), kind::kEvent, std::string_view(item.topic),
                                      std::string_view(item.attributes), std::string_view(item.payload)})
    frames.push_back(peer.unsent->frame(text));
  try {
    return send(listener_.socket(), frames);
  } catch (const zmq::error_t& error) {
    if (error.num() != EHOSTUNREACH) throw;
    lose(peer);
    return false;
  }
}

bool AckServer::is_there(const Peer& peer) const { return SteadyClock::now() - peer.heard < kAway; }

bool AckServer::is_delivered(std::size_t index) const {
  const auto acknowledged = static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), [&](const auto& one) {
    return index < one.second.states.size() && one.second.states[index] == State::acknowledged;
  }));
  return acknowledged >= needed();
}

std::string AckServer::who_is_away() const {
  std::string names;
  for (const std::string& name : required_) {
    const auto peer = peers_.find(name);
    if (peer == peers_.end() || !is_there(peer->second)) names += (names.empty() ? "" : ", ") + name;
  }
  if (!names.empty()) return "required subscribers are away: " + names;
  const auto there = static_cast<std::size_t>(
      std::count_if(peers_.begin(), peers_.end(), [&](const auto& one) { return is_there(one.second); }));
  if (there >= quorum_) return {};
  return std::to_string(there) + " subscribers are there, the quorum is " + std::to_string(quorum_);
}

bool AckServer::is_over() const {
  bool all = true;
  for (std::size_t index = 0; all && index < batch_->items.size(); ++index) all = is_delivered(index);
  if (all) return true;
  const auto able = static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), [&](const auto& one) {
    return is_there(one.second) && one.second.returns <= kMostReturns;
  }));
  return able < needed() && SteadyClock::now() - batch_->started > kGrace;
}

}  // namespace waybill::transports
