#include "zmq/follower.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/long_texts.hpp"
#include "core/internal/threads.hpp"
#include "waybill/error.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {
namespace {

constexpr std::chrono::milliseconds kFollowersPoll{50};
/// A relay takes a route over only when the leader has been gone for longer, so a look always sees that it stands by.
constexpr std::chrono::seconds kLeadersPoll{2};
/// After so long without a look, this process may have been frozen, and another relay may lead by now.
constexpr std::chrono::seconds kLookIsStale{5};
/// A relay learns whether it stands by when it lists itself, which it does after opening its transports.
constexpr std::chrono::seconds kTimeToBeListed{10};

}  // namespace

Follower::Follower(const ZmqPubOptions& options, detail::TransportStore store, Position start, Republish republish)
    : relay_(std::move(store)), republish_(std::move(republish)), log_(options.log) {
  wanted_.after = start;
  wanted_.routes = options.routes;
  thread_ = detail::start_thread([this] { run(); });
}

Follower::~Follower() {
  {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
  }
  stopping_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void Follower::run() {
  std::string last_error;
  const SteadyClock::time_point listed_by = SteadyClock::now() + kTimeToBeListed;
  for (std::unique_lock lock(mutex_); !is_stopped_ && !leads_for_good_;) {
    Duration pause = kLeadersPoll;
    try {
      if (look())
        pause = std::chrono::milliseconds{1};
      else if (is_following_)
        pause = kFollowersPoll;
      else if (is_on_file_ && looked_at_ > listed_by)
        return store_.reset();  // An idle device has no use for the thread and the connection.
      last_error.clear();
    } catch (const std::exception& error) {
      // A leader's worker reports the store's trouble itself.
      if (is_following_ && log_ && std::exchange(last_error, error.what()) != error.what())
        log_(LogLevel::warning, "can't read what the leading relay has published: " + last_error);
    }
    stopping_.wait_for(lock, pause, [this] { return is_stopped_; });
  }
}

bool Follower::look() try {
  const SteadyClock::time_point now = SteadyClock::now();
  if (!store_) store_ = relay_();
  is_on_file_ = !store_->store_traits().file.empty();
  const std::optional<std::string> leader = relay_.other_sender(*store_);
  looked_at_ = now;
  is_following_ = is_following_ || leader;
  if (!is_following_) return false;
  // An event that a leader still holds comes later, and in its place. Once the leader is gone, it will be delivered
  // again at a new position, and so holds up nothing.
  if (!leader || !leader->empty()) wanted_.owner = leader.value_or("");
  led_until_ = leader ? Timestamp::max() : std::min(led_until_, store_->now());
  PublishedPage page = store_->published(wanted_);
  has_missed_events_ = has_missed_events_ || !page.complete;
  if (auto whole = detail::with_long_texts(page.events)) page.events = *std::move(whole);
  if (page.in_progress && page.in_progress->time > led_until_) page.in_progress.reset();
  // The leader may have held events when this relay began. They lie before the starting point, and nobody has them yet.
  if (!has_published_ && page.in_progress && *page.in_progress <= wanted_.after) {
    wanted_.after = just_before(*page.in_progress);
    return true;
  }
  const auto is_open = [&](const Position& position) { return page.in_progress && position >= *page.in_progress; };
  std::erase_if(page.events, [&](const Event& event) { return is_open(position_of(event)); });
  if (!page.events.empty()) {
    for (Event& event : page.events) {  // They look as the leader had them.
      event.locked_by = wanted_.owner;
      event.published_time.reset();
    }
    republish_(page.events, std::exchange(has_missed_events_, false));
    note_published(position_of(page.events.back()));
  }
  if (is_open(page.seen)) return false;
  wanted_.after = page.seen;
  is_following_ = leader || page.more || page.in_progress;
  return page.more;
} catch (const StorageError&) {
  store_.reset();
  throw;
}

std::unique_lock<std::mutex> Follower::lead() try {
  std::unique_lock lock(mutex_);
  if (leads_for_good_) return lock;
  if (is_following_ || SteadyClock::now() - looked_at_ > kLookIsStale)
    while (look()) continue;
  leads_for_good_ = is_on_file_ && !is_following_;
  if (leads_for_good_) store_.reset();
  if (is_following_) lock.unlock();
  return lock;
} catch (const StorageError& error) {
  throw TransportError(std::string("can't tell whether another relay leads: ") + error.what());
}

}  // namespace waybill::transports
