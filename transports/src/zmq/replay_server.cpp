#include "zmq/replay_server.hpp"

#include <algorithm>
#include <cerrno>

#include "core/internal/long_texts.hpp"
#include "core/internal/memory_budget.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/threads.hpp"
#include "core/internal/write_once_table.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr std::int64_t kMostCredit = 10'000;          ///< events on the way to one client …
constexpr std::size_t kMostUnsentBytes = 16U << 20U;  ///< … or bytes of them that have not left, before the next page
constexpr std::int64_t kLargestReplayFrame = 2 << 20;  ///< ZeroMQ cuts off whoever sends more
constexpr std::size_t kLargestRequest = 65'536;
constexpr std::size_t kPage = 500;  ///< events looked at before the next client gets its turn
constexpr std::size_t kPageBytes = 4U << 20U;
constexpr std::size_t kMostSessions = 1000;
constexpr int kRequestsAtOnce = 100;
constexpr std::size_t kMostWaitingRequestBytes = 2U << 20U;
constexpr std::chrono::seconds kIdle{60};  ///< a client that grants no credit for so long has gone
constexpr std::chrono::milliseconds kRest{10};

std::size_t bytes_of(const PublishedPage& page) {
  std::size_t bytes = 0;
  for (const Event& event : page.events) bytes += event.event_payload.size();
  return bytes;
}

std::unique_ptr<IEventRepository> ready_to_replay(std::unique_ptr<IEventRepository> store) {
  PublishedRequest first;
  first.limit = 1;
  (void)store->published(first);
  return store;
}

std::optional<StartingPoint> starting_point_of(const ZmqPubOptions& options) try {
  const std::unique_ptr<IEventRepository> store = options.open_store();
  IWriteOnceTable* table = store->services().write_once_table();
  const Timestamp now = store->now();
  const Timestamp last = table == nullptr ? now : table->last_position().value_or(Timestamp{});
  // Positions rise while the clock is behind.
  return StartingPoint{{now < last ? last + Duration{1} : now, 0}, {last + Duration{table == nullptr ? 0 : 1}, 0}};
} catch (const StorageError&) {
  return std::nullopt;
}

}  // namespace

ReplayServer::ReplayServer(Premises& premises, const ZmqPubOptions& options, const Publication& publication)
    : publication_(publication),
      refusals_(premises.refusals),
      routes_(options.routes),
      unsent_(std::min(kMostUnsentBytes, queue_budget(options.high_water_bytes)), static_cast<int>(kMostCredit)),
      open_store_(options.open_store),
      epochs_(options.open_store, options.endpoint, options.log) {
  require_replayable(options);
  start_ = starting_point_of(options);
  epochs_.begin(publication.head().epoch, std::nullopt);
  listener_.emplace(premises, zmq::socket_type::router, options.replay,
                    SocketLimits{.outgoing = static_cast<int>(kMostCredit) + 100, .largest_frame = kLargestReplayFrame},
                    kMostWaitingRequestBytes);
  thread_ = detail::start_thread([this] { run(); });
}

ReplayServer::~ReplayServer() {
  stop_ = true;
  bell_.ring();
  thread_.join();
}

void require_replayable(const ZmqPubOptions& options) {
  const std::string advice = "; use zmq+ack, or add replay=no to accept that subscribers lose what they miss";
  if (!options.open_store)
    throw ConfigError("zmq+pub can replay only a route of a store, and not a subscription or a bare transport" +
                      advice);
  try {
    (void)ready_to_replay(options.open_store());
  } catch (const StorageError& error) {
    if (error.code() == ErrorCode::invalid) throw ConfigError(error.what() + advice);
    // The first request tries again, and says why it can't be served.
  }
}

void ReplayServer::run() {
  std::vector<zmq::pollitem_t> items{bell_.item(), {listener_->socket().handle(), 0, ZMQ_POLLIN, 0}};
  listener_->add_items(items);
  bool again = false;
  while (!stop_) {
    const Duration rest = sessions_.empty() ? kUntilWoken : Duration{kRest};
    wait_for(items, again ? Duration{0} : rest);
    listener_->connections().look([](int) {});
    read_requests();
    again = serve_all();
  }
}

void ReplayServer::open_store() {
  if (!store_) store_ = ready_to_replay(open_store_());
}

void ReplayServer::read_requests() {
  Frames frames;
  for (int count = 0; count < kRequestsAtOnce && listener_->receive(frames); ++count) {
    const std::string peer(text_of(frames.front()));
    if (frames.size() == 2) {
      take(peer, text_of(frames[1]));
      continue;
    }
    refusals_.count("a replay request was refused: it must be one frame");
    send_error(peer, "", "a request is one frame of JSON");
  }
}

void ReplayServer::take(const std::string& peer, std::string_view text) {
  std::string error = "a request has at most 64 KiB";
  std::optional<ReplayRequest> request;
  if (text.size() <= kLargestRequest) request = parse_request(text, error);
  if (!request) {
    refusals_.count("a replay request was refused: malformed or too large");
    send_error(peer, "", error);
    return;
  }
  if (!request->is_credit) {
    begin(peer, std::move(*request));
    return;
  }
  const auto session = sessions_.find(peer);
  if (session == sessions_.end() || session->second.request != request->request) return;  // of an answer that has ended
  session->second.credit = std::min(session->second.credit + std::min(request->credit, kMostCredit), kMostCredit);
  session->second.heard = SteadyClock::now();
}

void ReplayServer::begin(const std::string& peer, ReplayRequest request) {
  if (sessions_.size() >= kMostSessions && sessions_.find(peer) == sessions_.end()) {
    refusals_.count("a replay request was refused: 1000 are being answered");
    send_error(peer, request.request, "too many replays at once; ask again later");
    return;
  }
  const Head head = publication_.head();
  Session session{.unsent = unsent_.of(peer)};
  session.request = std::move(request.request);
  session.epoch = head.epoch;
  session.credit = std::min(request.credit, kMostCredit);
  session.heard = SteadyClock::now();
  session.wanted.routes = routes_;
  session.wanted.prefixes = std::move(request.topics);
  if (!request.after && !head.first) {  // from the start of an epoch that has not published anything
    (void)send_texts(peer, {kind::kEnd, session.request, to_text(ReplayEnd{head.epoch, {}})});
    return;
  }
  session.wanted.after = request.after ? epochs_.behind(request.epoch, *request.after) : just_before(*head.first);
  sessions_.insert_or_assign(peer, std::move(session));
}

bool ReplayServer::serve_all() {
  bool again = false;
  const auto now = SteadyClock::now();
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    Session& session = next->second;
    const bool is_idle = now - session.heard > kIdle;
    const auto may_go = [&] { return session.credit > 0 && now >= session.rest_until && !session.unsent.is_full(); };
    if (is_idle || (may_go() && serve(next->first, session))) {
      next = sessions_.erase(next);
      continue;
    }
    again = again || may_go();
    ++next;
  }
  return again;
}

bool ReplayServer::serve(const std::string& peer, Session& session) {
  const Head head = publication_.head();  // before the look: what it says was published is found
  if (head.epoch != session.epoch) {
    (void)send_texts(peer, {kind::kEnd, session.request, to_text(ReplayEnd{session.epoch, {}})});
    return true;
  }
  try {
    open_store();
    return serve_page(peer, session, head);
  } catch (const std::exception& error) {  // of the store, or of what it needs to be opened
    store_.reset();
    send_error(peer, session.request, error.what());
    return true;
  }
}

bool ReplayServer::serve_page(const std::string& peer, Session& session, const Head& head) {
  session.wanted.owner = head.owner;
  // Events of other topics cost no credit, so a small one must not slow the way through them.
  session.wanted.limit =
      session.skipping ? session.rows : std::min(session.rows, static_cast<std::size_t>(session.credit));
  PublishedPage page = store_->published(session.wanted);
  if (auto whole = detail::with_long_texts(page.events)) page.events = *std::move(whole);
  session.skipping = page.events.empty();
  session.rows =
      bytes_of(page) > kPageBytes ? std::max<std::size_t>(session.rows / 2, 1) : std::min(session.rows * 2, kPage);
  Sent sent = session.started ? Sent::all : send_start(peer, session, page);
  // What the relay holds now comes later, and in its place.
  const auto is_open = [&](const Position& position) { return page.in_progress && position >= *page.in_progress; };
  for (const Event& event : page.events) {
    if (sent != Sent::all || is_open(position_of(event))) break;
    if (session.credit == 0) return false;
    sent = send_event(peer, session, event);
  }
  if (sent == Sent::not_now) session.rest_until = SteadyClock::now() + kRest;
  if (sent != Sent::all) return sent == Sent::gone;
  if (page.more && !is_open(page.seen)) {
    session.wanted.after = page.seen;
    return false;
  }
  // An earlier relay has delivered events whose rows are not written yet. They will never come live, and a subscriber
  // that has seen no event of this epoch takes any end for the end of all.
  if (page.in_progress && start_ && *page.in_progress < start_->next) {
    session.rest_until = SteadyClock::now() + kRest;
    return false;
  }
  std::optional<Position> upto = head.position;
  if (page.in_progress && upto && *page.in_progress <= *upto)
    upto = just_before(*page.in_progress);
  else if (upto && !is_recorded(*upto))
    upto.reset();
  sent = send_texts(peer, {kind::kEnd, session.request, to_text(ReplayEnd{session.epoch, upto})});
  if (sent == Sent::not_now) session.rest_until = SteadyClock::now() + kRest;
  return sent != Sent::not_now;
}

/// False when an event was published with a lease that had run out. It will be published again, and perhaps others
/// before it, too: then nobody can be told to have everything up to there.
bool ReplayServer::is_recorded(const Position& position) {
  PublishedRequest request;
  request.after = just_before(position);
  request.limit = 1;
  const PublishedPage page = store_->published(request);
  return page.seen == position || !page.complete;
}

Sent ReplayServer::send_start(const std::string& peer, Session& session, const PublishedPage& page) {
  const Sent sent =
      send_texts(peer, {kind::kStart, session.request, to_text(ReplayStart{!page.complete, page.oldest})});
  session.started = sent == Sent::all;
  return sent;
}

Sent ReplayServer::send_event(const std::string& peer, Session& session, const Event& event) {
  std::string attributes;
  try {
    attributes = to_cloudevent_attributes(event, {{"epoch", std::string_view(session.epoch)},
                                                  {"position", std::string_view(to_string(position_of(event)))}});
  } catch (const InvalidEvent&) {
    refusals_.count("an event was left out of a replay: it is no CloudEvent, as some other program wrote it");
    session.wanted.after = position_of(event);
    return Sent::all;
  }
  Frames frames;
  for (const std::string_view text : {std::string_view(peer), kind::kEvent, std::string_view(session.request)})
    frames.push_back(frame_of(text));
  frames.push_back(frame_of(event.topic.value_or("")));
  frames.push_back(session.unsent.frame(attributes));
  frames.push_back(session.unsent.frame(body_of(event.event_payload)));
  const Sent sent = send(listener_->socket(), frames);
  if (sent != Sent::all) return sent;
  session.wanted.after = position_of(event);
  --session.credit;
  return sent;
}

Sent ReplayServer::send_texts(const std::string& peer, std::initializer_list<std::string_view> texts) {
  Frames frames;
  frames.push_back(frame_of(peer));
  for (const std::string_view text : texts) frames.push_back(frame_of(text));
  return send(listener_->socket(), frames);
}

void ReplayServer::send_error(const std::string& peer, std::string_view request, std::string_view message) {
  (void)send_texts(peer, {kind::kError, request, error_text(message)});
}

}  // namespace waybill::transports
