#include "zmq/pub_subscriber.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "waybill/error.hpp"
#include "zmq/received.hpp"

namespace waybill::transports {
namespace {

constexpr std::int64_t kWidestWindow = 2000;     ///< events on their way here during a replay,
constexpr std::int64_t kNarrowestWindow = 16;    ///< … fewer when they are large:
constexpr std::int64_t kWindowBytes = 16 << 20;  ///< … together
constexpr std::size_t kFramesOfEvent = 3;
constexpr std::size_t kMostHeld = 20'000;           ///< live events held back while catching up …
constexpr std::size_t kMostHeldBytes = 64U << 20U;  ///< … and their bytes; beyond, they are replayed later
constexpr std::chrono::seconds kFirstAnswer{5};     ///< so long a request may be without an answer …
constexpr std::chrono::minutes kLongestAnswer{5};   ///< … and twice as long each time: a store may be slow
constexpr std::chrono::milliseconds kFirstPatience{5};
constexpr std::chrono::milliseconds kLongestPatience{500};

}  // namespace

PubSubscriber::PubSubscriber(SubscriberUrl url, SubscriberOptions options, SubscriberCallbacks callbacks)
    : url_(std::move(url)),
      options_(std::move(options)),
      callbacks_(std::move(callbacks)),
      // With a limit on what goes out it drops what does not fit of its own subscriptions.
      live_(zmq::socket_type::sub, url_, url_.endpoint, 0),
      stream_(options_.topics),
      bookmark_(options_.bookmark),
      answer_patience_(kFirstAnswer) {
  if (!bookmark_ && options_.from_start) bookmark_ = Bookmark{};
  const auto subscribe = [this](std::string_view topic) {
    uninterrupted([&] { live_.socket().set(zmq::sockopt::subscribe, topic); });
  };
  for (const std::string& topic : options_.topics) subscribe(topic);
  if (options_.topics.empty()) subscribe("");
  subscribe(kHeartbeatTopic);  // Behind the topics: the heartbeat that it brings says that they are in force.
  heard_ = SteadyClock::now();
}

std::size_t PubSubscriber::poll(Duration longest) {
  const std::uint64_t before = stats_.received;
  std::vector<zmq::pollitem_t> items;
  live_.add_items(items);
  if (replay_) replay_->add_items(items);
  wait_for(items, std::min(longest, time_to_work()));
  readiness_.arm({}, Duration{0});  // It stays so if a callback throws.
  apply_rewind();
  read_live();
  read_replay();
  go_on_without_replay();
  ask_when_due();
  if (std::exchange(moved_, false) && callbacks_.progress) callbacks_.progress(*bookmark_);
  readiness_.arm({&live_, replay_ ? &*replay_ : nullptr}, time_to_work());
  return static_cast<std::size_t>(stats_.received - before);
}

Duration PubSubscriber::time_to_work() const {
  if (rewind_to_ && replay_known_) return Duration{0};
  SteadyClock::time_point next = heard_ + kSilence;
  if (!request_.empty())
    next = std::min<SteadyClock::time_point>(next, answered_ + answer_patience_);
  else if (catching_up_ && replay_known_)
    next = std::min(next, std::max(ask_at_, resume_at_));
  return std::max<Duration>(std::chrono::ceil<Duration>(next - SteadyClock::now()), kFirstPatience);
}

void PubSubscriber::rewind(Timestamp time) {
  if (time > SystemClock{}.now()) throw ConfigError("a subscriber can't rewind to the future: it would skip events");
  rewind_to_ = time;
  readiness_.arm({}, Duration{0});
}

// It waits for the next poll, because a callback may ask for it. It also waits for the publisher: a position must name
// the current epoch, or the replay would take it for one from before all clock changes, and begin too early.
void PubSubscriber::apply_rewind() {
  if (!rewind_to_ || !replay_known_) return;
  const Timestamp time = *std::exchange(rewind_to_, std::nullopt);
  bookmark_ = time <= Timestamp{} ? Bookmark{} : Bookmark{stream_.epoch(), just_before({time, 0})};
  moved_ = is_missing_events_ = true;
  handover_.forget_events();
  request_.clear();
  catch_up(std::nullopt);
}

void PubSubscriber::warn(const std::string& line) const {
  if (options_.log) options_.log(LogLevel::warning, line);
}

void PubSubscriber::read_live() {
  Frames frames;
  ReceivedEvent event;
  for (int count = 0; count < kReadAtOnce && !stopped() && live_.receive(frames); ++count) {
    heard_ = SteadyClock::now();
    on_message(frames, event);
    go_on_without_replay();
  }
  if (SteadyClock::now() - heard_ < kSilence) return;
  heard_ = SteadyClock::now();
  if (!replay_known_ && !std::exchange(told_, true)) warn(nothing_heard(url_));
  if (!catching_up_) catch_up(std::nullopt);
}

void PubSubscriber::on_message(Frames& frames, ReceivedEvent& event) {
  if (frames.size() >= 2 && text_of(frames[0]) == kHeartbeatTopic) {
    if (const auto beat = parse_heartbeat(text_of(frames[1])))
      on_heartbeat(*beat);
    else
      ++stats_.malformed;
    return;
  }
  const auto place = frames.size() == kFramesOfEvent ? parse_place(text_of(frames[1])) : std::nullopt;
  if (!place || place->sequence <= 0) {
    ++stats_.malformed;
    return;
  }
  read_event(frames, 0, *place, event);
  const LiveStream::Verdict verdict = stream_.message(event.topic, *place);
  if (verdict == LiveStream::Verdict::new_epoch) begin_epoch(place->sequence - 1, std::nullopt);
  if (!bookmark_) move_bookmark(place->epoch, just_before(place->position));  // from now on
  if (verdict == LiveStream::Verdict::missing) note_loss();
  if (verdict != LiveStream::Verdict::whole) catch_up(place->position);
  if (catching_up_)
    hold(event, place->key);
  else
    hand_out(event, place->key);
}

void PubSubscriber::on_heartbeat(const Heartbeat& beat) {
  learn_replay(beat.replay);
  const LiveStream::Verdict verdict = stream_.heartbeat(beat);
  if (verdict == LiveStream::Verdict::new_epoch) begin_epoch(beat.sequence, beat.position);
  if (verdict == LiveStream::Verdict::missing) note_loss();
  has_epoch_ended_ = beat.last;
  if (const auto& here = beat.position ? beat.position : beat.start; here && !bookmark_)
    move_bookmark(beat.epoch, *here);  // from now on
  if (verdict != LiveStream::Verdict::whole) catch_up(beat.position);
  if (!catching_up_ && beat.position) move_bookmark(beat.epoch, *beat.position);
}

void PubSubscriber::note_loss() {
  ++stats_.losses;
  is_missing_events_ = true;
}

void PubSubscriber::learn_replay(const std::string& announced) {
  replay_known_ = true;
  std::string endpoint = announced;
  // The publisher may have bound any address; from here it is where we found it.
  if (announced.starts_with("tcp://") && !url_.host.empty())
    endpoint = "tcp://" + url_.host + announced.substr(announced.rfind(':'));
  if (!announced.empty() && !url_.replay.empty()) endpoint = url_.replay;
  // One that is to go on from somewhere waits for the socket. Any other is better served by the live events alone.
  if (is_out_of_reach(endpoint) && !options_.bookmark && !options_.from_start) endpoint.clear();
  if (endpoint == replay_endpoint_) return;
  replay_.reset();
  request_.clear();
  replay_endpoint_.clear();
  if (endpoint.empty()) return;
  replay_.emplace(zmq::socket_type::dealer, url_, endpoint, kMostWaiting);
  replay_->socket().set(zmq::sockopt::linger, 0);
  replay_endpoint_ = endpoint;
}

// A publisher that restarts takes its path away for a moment, so only one that has never been there counts.
bool PubSubscriber::is_out_of_reach(const std::string& endpoint) {
  constexpr std::string_view kPathScheme = "ipc://";
  if (has_reached_replay_ || !endpoint.starts_with(kPathScheme)) return false;
  has_reached_replay_ = ::access(endpoint.c_str() + kPathScheme.size(), W_OK) == 0;
  if (!has_reached_replay_ && !std::exchange(told_of_replay_, true))
    warn("the replay socket " + endpoint + " can't be used from here (" + std::generic_category().message(errno) +
         "), so missed events can't be had; name its path with replay= in the subscriber's URL");
  return !has_reached_replay_;
}

// What was held back or asked for before is in the store, and its positions say nothing about the new epoch's.
void PubSubscriber::begin_epoch(std::int64_t base, const std::optional<Position>& position) {
  const bool goes_on_from_bookmark = position && bookmark_ == Bookmark{stream_.epoch(), *position};
  const bool is_seamless = has_heard_epoch_ ? has_epoch_ended_ && base == 0 : !bookmark_ || goes_on_from_bookmark;
  is_missing_events_ = is_missing_events_ || !is_seamless;
  has_heard_epoch_ = true;
  has_epoch_ended_ = false;
  drop_held();
  need_.reset();
  request_.clear();
}

void PubSubscriber::drop_held() {
  is_missing_events_ = is_missing_events_ || !held_.empty();
  held_.clear();
  held_bytes_ = 0;
}

void PubSubscriber::catch_up(const std::optional<Position>& need) {
  catching_up_ = true;
  if (need) need_ = need;  // what comes later lies above, or in a new epoch
  patience_ = kFirstPatience;
  ask_at_ = SteadyClock::now();
}

void PubSubscriber::go_on_without_replay() {
  if (!catching_up_ || !replay_known_ || replay_ || SteadyClock::now() < resume_at_) return;
  if (std::exchange(is_missing_events_, false))
    report_gap({bookmark_ ? std::optional(bookmark_->position) : std::nullopt, std::nullopt});
  go_live();
}

void PubSubscriber::hold(const ReceivedEvent& event, std::uint64_t key) {
  const std::size_t bytes = event.attributes.size() + event.payload.size();
  if (held_.size() >= kMostHeld || held_bytes_ + bytes > std::min(kMostHeldBytes, budget_)) {
    drop_held();
    need_ = event.bookmark.position;
  }
  held_bytes_ += bytes;
  held_.push_back({event, key});
}

void PubSubscriber::go_live() {
  for (; !held_.empty() && !stopped() && !rewind_to_; held_.pop_front())
    hand_out(held_.front().event, held_.front().key);
  if (!held_.empty()) return;
  held_bytes_ = 0;
  need_.reset();
  catching_up_ = is_missing_events_ = false;
}

void PubSubscriber::hand_out(const ReceivedEvent& event, std::uint64_t key) {
  const bool below = has_passed(event.bookmark.epoch, event.bookmark.position);
  bool is_new = false;
  try {
    is_new = !below && handover_.offer(callbacks_, event, key);
  } catch (...) {
    request_.clear();  // the event and what follows it are asked for again
    resume_at_ = SteadyClock::now() + handover_.pause();
    if (!catching_up_) hold(event, key);
    catch_up(catching_up_ ? need_ : event.bookmark.position);
    throw;
  }
  ++(is_new ? stats_.received : stats_.duplicates);
  if (is_new && event.replayed) ++stats_.replayed;
  if (!below) move_bookmark(event.bookmark.epoch, event.bookmark.position);
}

bool PubSubscriber::has_passed(const std::string& epoch, const Position& position) const {
  if (!bookmark_ || bookmark_->epoch != epoch) return false;
  return is_start(bookmark_->position) ? position == bookmark_->position : position <= bookmark_->position;
}

/// Within an epoch never back: what is published and not settled yet lies in front of where a replay ends.
void PubSubscriber::move_bookmark(const std::string& epoch, const Position& position) {
  if (has_passed(epoch, position)) return;
  if (bookmark_ && bookmark_->epoch == epoch)
    bookmark_->position = position;
  else
    bookmark_ = Bookmark{epoch, position};
  moved_ = true;
}

void PubSubscriber::ask_when_due() {
  const auto now = SteadyClock::now();
  if (!request_.empty() && now - answered_ > answer_patience_) {
    ++stats_.unanswered;
    warn("the replay socket " + replay_endpoint_ +
         " does not answer, and events wait for it; if it has another "
         "address from here, name that with replay= in the subscriber's URL");
    request_.clear();
    answer_patience_ = std::min<Duration>(answer_patience_ * 2, kLongestAnswer);
  }
  if (!catching_up_ || !request_.empty() || !replay_ || now < std::max(ask_at_, resume_at_)) return;
  ReplayRequest request;
  request.request = std::to_string(++requests_);
  request.topics = options_.topics;
  request.credit = window_;
  request.epoch = bookmark_ ? bookmark_->epoch : stream_.epoch();
  if (bookmark_) request.after = bookmark_->position;
  (void)replay_->send(to_text(request));  // One that finds the queue full counts as unanswered.
  request_ = request.request;
  asked_from_ = request.after;
  credit_ = window_;
  answered_ = now;
}

void PubSubscriber::read_replay() {
  Frames frames;
  for (int count = 0; count < kReadAtOnce && !stopped() && replay_ && replay_->receive(frames); ++count) {
    if (frames.size() < 3) {
      ++stats_.malformed;
      continue;
    }
    const bool is_error = text_of(frames[0]) == kind::kError;
    if (text_of(frames[1]) != request_ && !is_error) continue;  // of a request that was given up
    answered_ = SteadyClock::now();
    answer_patience_ = kFirstAnswer;
    on_answer(frames);
  }
}

void PubSubscriber::on_answer(Frames& frames) {
  const std::string_view what = text_of(frames[0]);
  if (what == kind::kEvent && frames.size() == 5) {
    on_replayed(frames);
  } else if (what == kind::kStart) {
    if (const auto start = parse_start(text_of(frames[2]))) on_start(*start);
  } else if (what == kind::kEnd) {
    if (const auto end = parse_end(text_of(frames[2]))) on_end(*end);
  } else if (what == kind::kError) {
    warn("replay: " + parse_error(text_of(frames[2])) + "; asking again");
    request_.clear();
    ask_at_ = SteadyClock::now() + std::chrono::seconds{1};
  } else {
    ++stats_.malformed;
  }
}

void PubSubscriber::on_start(const ReplayStart& start) {
  const bool wants_what_there_is = asked_from_ == Position{};
  if (start.gone && !wants_what_there_is) report_gap({asked_from_, start.oldest});
}

void PubSubscriber::on_replayed(Frames& frames) {
  const auto place = parse_place(text_of(frames[3]));
  if (!place) {
    ++stats_.malformed;
    request_.clear();  // The events behind it would move the bookmark past it.
    ask_at_ = SteadyClock::now() + kLongestPatience;
    return;
  }
  ReceivedEvent event;
  read_event(frames, 2, *place, event);
  event.replayed = true;
  hand_out(event, place->key);
  average_bytes_ += (static_cast<std::int64_t>(event.payload.size()) - average_bytes_) / 16;
  if (--credit_ <= window_ / 2) grant_credit();
}

void PubSubscriber::grant_credit() {
  window_ = std::clamp(kWindowBytes / std::max<std::int64_t>(average_bytes_, 1), kNarrowestWindow, kWidestWindow);
  if (window_ <= credit_) return;
  ReplayRequest more;
  more.is_credit = true;
  more.request = request_;
  more.credit = window_ - credit_;
  if (replay_->send(to_text(more))) credit_ = window_;
}

void PubSubscriber::on_end(const ReplayEnd& end) {
  request_.clear();
  const bool same_epoch = end.epoch == stream_.epoch();
  if (same_epoch && end.position) move_bookmark(end.epoch, *end.position);
  if (same_epoch && (!need_ || (end.position && *end.position >= *need_))) {
    go_live();
    return;
  }
  // What is missing is not settled yet: its turn comes soon.
  ask_at_ = SteadyClock::now() + patience_;
  patience_ = std::min<Duration>(patience_ * 2, kLongestPatience);
}

void PubSubscriber::report_gap(const Gap& gap) {
  ++stats_.gaps;
  if (callbacks_.gap) callbacks_.gap(gap);
}

}  // namespace waybill::transports
