#include "waybill/subscription_relay.hpp"

#include <algorithm>
#include <mutex>

#include "../running.hpp"
#include "expiry.hpp"
#include "history.hpp"
#include "intake.hpp"
#include "lane.hpp"
#include "pacing.hpp"
#include "queue.hpp"
#include "scans.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/wait.hpp"

namespace waybill::subscribed {
namespace {

constexpr std::size_t kClaimsAtOnce = 32;  // so that a transaction stays short
constexpr Duration kBetweenSurveys = std::chrono::milliseconds{50};
constexpr Duration kBetweenChores = std::chrono::minutes{1};
constexpr int kRestPerSurvey = 10;  // times as long as it took

struct Batch {
  Id subscription{0};
  std::int64_t version{0};  ///< of its lease
  std::shared_ptr<Courier> courier{};
  Courier::Passes passes{};
  Claim claim{};
  Outcomes done{};
  BatchHistory history{};
};
using Batches = std::vector<std::shared_ptr<Batch>>;

/// What a transaction has done; it counts once that is committed.
struct Exchange {
  Batches claimed{};
  std::vector<std::pair<Id, Timestamp>> work_at{};
  std::vector<std::pair<const Batch*, std::size_t>> died{};
  std::vector<const Batch*> fenced{};
  Batches recovered{};  ///< Their leases had run out.
  Ids found{};          ///< What take_in() has left.
  std::size_t unwanted{0};
  std::int64_t turn{0};
  Id last_served{0};
  bool more_events{false};
};

std::function<double()> one_at_a_time(std::function<double()> random) {
  return [random = std::move(random), mutex = std::make_shared<std::mutex>()] {
    const std::lock_guard lock(*mutex);
    return random();
  };
}

}  // namespace
}  // namespace waybill::subscribed

namespace waybill {

class SubscriptionRelay::Impl {
  using Id = subscribed::Id;
  using Lane = subscribed::Lane;
  using Ledger = subscribed::Ledger;
  using Batch = subscribed::Batch;
  using Exchange = subscribed::Exchange;

 public:
  Impl(IEventRepository& store, subscribed::LaneSetting setting)
      : store_(store), setting_(std::move(setting)), outages_({}, setting_.log) {}

  void open();
  Step step(std::size_t room, bool works);
  void look_everywhere() {
    for_each_scan([](auto& scan) { scan.hurry(); });
    survey_timer_.ring();
  }
  [[nodiscard]] std::size_t under_way() const noexcept { return under_way_; }
  [[nodiscard]] bool is_any_down() const {
    return std::any_of(lanes_.begin(), lanes_.end(), [](const auto& one) {
      return one.second.is_served() && one.second.work_at != Lane::kNoWork && one.second.gate().is_down();
    });
  }

 private:
  [[nodiscard]] Duration time() const { return setting_.options.relay.stopwatch(); }
  template <class Visit>
  void for_each_scan(Visit visit) {
    visit(pending_scan_);
    visit(delivery_scan_);
    visit(table_scan_);
  }
  void follow_clock();
  void update_watch();
  void follow(Ledger& ledger);
  void survey(Ledger& ledger);
  [[nodiscard]] bool is_ready(const Lane& lane, Timestamp now) const;
  [[nodiscard]] bool look(std::size_t room);
  void exchange(Ledger& ledger, Exchange& done, std::size_t room, bool works);
  void settle(Ledger& ledger, const Batch& batch, Exchange& done);
  [[nodiscard]] bool take_over(Ledger& ledger, Id id, Lane& lane, Exchange& done);
  void claim(Ledger& ledger, Id id, Lane& lane, subscribed::EventCache& cache, Exchange& done);
  void account(Exchange& done, Step& step);
  [[nodiscard]] std::function<void()> delivery_of(std::shared_ptr<Batch> batch);
  void scan();
  void do_chores();
  void say_when(StepResult& result, std::size_t room);

  IEventRepository& store_;
  subscribed::LaneSetting setting_;
  OutageWatch outages_;
  std::optional<std::vector<OutageWatch::Destination>> unwatched_;  ///< the lanes, until outages_ knows them
  subscribed::Catalog catalog_;
  std::optional<std::int64_t> followed_;  ///< the revision that the lanes are of
  std::map<Id, Lane> lanes_;
  Id last_served_{0};
  std::size_t under_way_{0};
  std::mutex mutex_;
  subscribed::Batches returned_;  ///< by deliveries; under the mutex
  subscribed::Batches unsettled_;
  std::optional<std::int64_t> turn_;  ///< the head's, as far as the lanes know all that was done up to it
  bool has_any_{false};
  bool is_stale_{false};     ///< others have written since the last survey
  bool more_events_{false};  ///< to take in
  subscribed::Ids found_;    ///< by scans, for take_in()
  std::optional<std::int64_t> commits_;
  subscribed::Paced<subscribed::PendingScan> pending_scan_{std::chrono::milliseconds{100}, 10};
  subscribed::Paced<subscribed::DeliveryScan> delivery_scan_{std::chrono::milliseconds{500}, 20};
  subscribed::Paced<subscribed::TableScan> table_scan_{std::chrono::milliseconds{1500}, 50};
  subscribed::Timer survey_timer_;
  subscribed::Timer chore_timer_;
  Timestamp last_time_{};
  std::optional<Duration> last_time_at_;  ///< By the stopwatch.
};

void SubscriptionRelay::Impl::open() {
  for (const auto& [subscription, start] : setting_.options.configured)
    subscribed::store_configured(store_, subscription, start, setting_.log);
  has_any_ = read_ledger(store_, catalog_, [&](Ledger& ledger) { follow(ledger); });
  update_watch();
  for (auto& [id, lane] : lanes_)
    if (lane.subscription().configured) lane.open(store_.now());
}

// The rules are those of docs/clocks.md. After a step back the chores restart the waits that began in the future.
void SubscriptionRelay::Impl::follow_clock() {
  const Timestamp now = store_.now();
  const Duration at = time();
  const Timestamp expected = last_time_ + (at - last_time_at_.value_or(at));
  if (is_ahead(last_time_, now)) {
    chore_timer_.ring();
    for (auto& [id, lane] : lanes_) lane.work_at = Timestamp{};
  } else if (has_any_ && last_time_at_ && is_ahead(now, expected)) {
    write_ledger(store_, catalog_, [&](Ledger& ledger) { subscribed::follow_step_forward(ledger, expected); });
  }
  last_time_ = now;
  last_time_at_ = at;
}

void SubscriptionRelay::Impl::follow(Ledger& ledger) {
  is_stale_ = is_stale_ || turn_ != ledger.head.turn;
  turn_ = ledger.head.turn;
  if (std::exchange(followed_, ledger.head.revision) == ledger.head.revision) return;
  std::set<Id> known;
  std::vector<OutageWatch::Destination> destinations;
  for (const subscribed::Definition& one : catalog_.all()) {
    Lane& lane = lanes_.try_emplace(one.id, setting_).first->second;
    lane.follow(one.subscription, ledger.now);
    destinations.push_back(lane.destination());
    known.insert(one.id);
  }
  std::erase_if(lanes_, [&](const auto& one) { return !known.contains(one.first); });
  unwatched_ = std::move(destinations);
}

// Outside a transaction, because the watch calls the store while it holds its own lock.
void SubscriptionRelay::Impl::update_watch() {
  if (auto destinations = std::exchange(unwatched_, std::nullopt)) outages_.follow(std::move(*destinations));
}

// What this relay has done itself, its lanes know. Not what others have queued, or given back.
void SubscriptionRelay::Impl::survey(Ledger& ledger) {
  const Duration begun = time();
  if (!is_stale_ || !survey_timer_.is_due(begun)) return;
  for (const auto& [id, when] : ledger.tables.next_times())
    if (const auto lane = lanes_.find(id); lane != lanes_.end())
      lane->second.work_at = std::min(lane->second.work_at, when);
  is_stale_ = false;
  survey_timer_.set(begun + std::max(subscribed::kBetweenSurveys, subscribed::kRestPerSurvey * (time() - begun)));
}

bool SubscriptionRelay::Impl::is_ready(const Lane& lane, Timestamp now) const {
  return lane.work_at <= now && lane.is_served() && lane.gate().next_time(now) <= now;
}

// Without the lock, whether there is anything to write.
bool SubscriptionRelay::Impl::look(std::size_t room) {
  bool work = false;
  has_any_ = read_ledger(store_, catalog_, [&](Ledger& ledger) {
    follow(ledger);
    survey(ledger);
    const auto can_go = [&](const auto& one) { return !one.second.busy && is_ready(one.second, ledger.now); };
    work = (room > 0 && std::any_of(lanes_.begin(), lanes_.end(), can_go)) || subscribed::has_news(ledger);
  });
  return work;
}

SubscriptionRelay::Step SubscriptionRelay::Impl::step(std::size_t room, bool works) {
  {
    const std::lock_guard lock(mutex_);
    unsettled_.insert(unsettled_.end(), returned_.begin(), returned_.end());
    returned_.clear();
  }
  follow_clock();
  // This comes before the outcomes are recorded, so that a crash can't leave a destination paused that has all.
  if (has_any_ && works) outages_.look(store_, time());
  if (has_any_ && !works) outages_.last_look(store_);
  if (works && has_any_) {
    do_chores();
    scan();
  }
  Step step;
  if (!unsettled_.empty() || (works && (more_events_ || !found_.empty() || look(room)))) {
    Exchange done;
    has_any_ = write_ledger(store_, catalog_, [&](Ledger& ledger) { exchange(ledger, done = {}, room, works); });
    account(done, step);
  }
  update_watch();
  if (!has_any_) {
    lanes_.clear();
    followed_.reset();
    found_.clear();
  }
  if (works && has_any_) say_when(step.result, room - step.deliveries.size());
  return step;
}

void SubscriptionRelay::Impl::exchange(Ledger& ledger, Exchange& done, std::size_t room, bool works) {
  follow(ledger);
  std::set<Id> back;
  for (const auto& batch : unsettled_) {
    settle(ledger, *batch, done);
    back.insert(batch->subscription);
  }
  done.last_served = last_served_;
  done.found = found_;
  if (works) {
    survey(ledger);
    ledger.head.ordered = ledger.head.ordered || setting_.options.relay.claim.ordering == Ordering::aggregate;
    done.more_events = subscribed::take_in(ledger, done.found);
    for (const std::set<Id>* ids : {&ledger.given, &back})
      for (const Id id : *ids)
        if (const auto lane = lanes_.find(id); lane != lanes_.end()) lane->second.work_at = Timestamp{};
    subscribed::EventCache cache(ledger.tables);
    auto next = lanes_.upper_bound(last_served_);
    std::size_t tried = 0;
    for (std::size_t left = lanes_.size(); left > 0 && done.claimed.size() < room && tried < subscribed::kClaimsAtOnce;
         --left, ++next) {
      if (next == lanes_.end()) next = lanes_.begin();
      auto& [id, lane] = *next;
      if ((lane.busy && !back.contains(id)) || !is_ready(lane, ledger.now)) continue;
      claim(ledger, id, lane, cache, done);
      done.last_served = id;
      ++tried;
    }
  }
  done.more_events = done.more_events || ledger.has_noted_changes;
  done.unwanted = ledger.unwanted;
  done.turn = ledger.head.turn + (ledger.changed ? 1 : 0);
}

void SubscriptionRelay::Impl::settle(Ledger& ledger, const Batch& batch, Exchange& done) {
  const subscribed::Progress* leased = ledger.progress(batch.subscription);
  if (leased == nullptr) return;
  if (leased->version != batch.version || leased->owner != setting_.options.relay.claim.owner) {
    done.fenced.push_back(&batch);
    return;
  }
  for (const std::size_t place :
       subscribed::Queue(ledger, batch.subscription).settle(batch.claim, batch.done.settlements))
    done.died.emplace_back(&batch, place);
  batch.history.record(ledger, batch.subscription);
  subscribed::Progress& progress = ledger.change_progress(batch.subscription);
  progress.end_lease();
  if (is_ahead(batch.claim.time, ledger.now)) chore_timer_.ring();
  const DestinationState state = batch.courier->routes().front().gate->state();
  progress.down_since = state.down_since && progress.down_since ? progress.down_since : state.down_since;
  if (state.last_error_time <= progress.error_time) return;
  progress.error = clip_reason(state.last_error);
  progress.error_time = state.last_error_time;
}

// Returns false while another relay's lease holds. One that has run out is treated as a route's is.
bool SubscriptionRelay::Impl::take_over(Ledger& ledger, Id id, Lane& lane, Exchange& done) {
  const subscribed::Progress* known = ledger.progress(id);
  if (known == nullptr) return false;
  // A lease of its own that no batch has: the answer to its COMMIT was lost.
  if (known->owner.empty() || known->owner == setting_.options.relay.claim.owner) return true;
  if (const auto length = length_if_ahead(Wait{Status::in_progress, known->lease_end, known->leased, {}}, ledger.now)) {
    subscribed::Progress& progress = ledger.change_progress(id);
    progress.leased = ledger.now;
    progress.lease_end = ledger.now + *length;
  }
  if (known->is_leased(ledger.now)) {
    done.work_at.emplace_back(id, known->lease_end);
    return false;
  }
  Batch& batch = *done.recovered.emplace_back(std::make_shared<Batch>(Batch{id, 0, lane.courier(ledger.now)}));
  subscribed::Queue queue(ledger, id);
  batch.claim = queue.claim_of(known->batch, subscribed::attempts_of(lane.subscription()));
  for (const Event& event : batch.claim.events)
    batch.courier->expire({token_of(event), event.event_type, event.retry_count, event.max_retry_count,
                           event.publish_channel, event.topic},
                          ledger.now, batch.done);
  for (const std::size_t place : queue.settle(batch.claim, batch.done.settlements))
    done.died.emplace_back(&batch, place);
  batch.history.add_expired({known->version, ledger.now, {}, ledger.tables.has_fixed_create_time()},
                            batch.claim.events);
  batch.history.record(ledger, id);
  ledger.change_progress(id).end_lease();
  return true;
}

void SubscriptionRelay::Impl::claim(Ledger& ledger, Id id, Lane& lane, subscribed::EventCache& cache, Exchange& done) {
  const ClaimRequest& own = setting_.options.relay.claim;
  if (!take_over(ledger, id, lane, done)) return;
  const subscribed::Progress* known = ledger.progress(id);
  if (known->catch_up_to && subscribed::catch_up(ledger, catalog_.get(lane.subscription().name))) return;
  auto batch = std::make_shared<Batch>(Batch{id, known->version + 1, lane.courier(ledger.now)});
  ClaimRequest request = batch->courier->options().claim;
  batch->passes = batch->courier->admit(request, ledger.now);
  if (request.limit == 0) return;
  batch->claim = subscribed::Queue(ledger, id).claim(request, lane.subscription(), cache, lane.turn++);
  done.work_at.emplace_back(id, batch->claim.more ? Timestamp{} : batch->claim.next_due.value_or(Lane::kNoWork));
  if (batch->claim.events.empty()) return;
  subscribed::Progress& progress = ledger.change_progress(id);
  progress.version = batch->version;
  progress.owner = own.owner;
  progress.batch = subscribed::events_of(batch->claim.rows);
  progress.leased = ledger.now;
  progress.lease_end = ledger.now + own.lease;
  batch->done.witness =
      [&history = batch->history, lease = batch->version, with_time = ledger.tables.has_fixed_create_time()](
          std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp ended, Duration took) {
        history.add({lease, ended, took, with_time}, events, outcomes);
      };
  done.claimed.push_back(std::move(batch));
}

void SubscriptionRelay::Impl::account(Exchange& done, Step& step) {
  StepResult& result = step.result;
  ITelemetry& telemetry = setting_.telemetry;
  for (const auto& [batch, place] : done.died)
    telemetry.count("events_dead_total", {batch->courier->name_of(0), batch->done.origins[place].event_type}, 1);
  result.dead = done.died.size();
  for (const auto& batch : done.recovered) {
    result.recovered += batch->claim.events.size();
    for (const Event& event : batch->claim.events)
      telemetry.count("leases_recovered_total", {batch->courier->name_of(0), event.event_type}, 1);
  }
  for (const Batch* batch : done.fenced) {
    const std::size_t count = batch->done.settlements.size();
    result.fenced += count;
    telemetry.count("events_fenced_total", {batch->courier->name_of(0)}, count);
    if (setting_.log)
      setting_.log(LogLevel::warning, std::string(batch->courier->name_of(0)) + ": the lease was lost before " +
                                          std::to_string(count) +
                                          " outcomes were recorded; they may be delivered again");
  }
  if (done.unwanted != 0) telemetry.count("events_unwanted_total", {}, done.unwanted);
  for (const auto& batch : std::exchange(unsettled_, {})) {
    add(result, batch->done.counts);
    result.settled += batch->done.settlements.size();
    --under_way_;
    if (const auto lane = lanes_.find(batch->subscription); lane != lanes_.end()) lane->second.busy = false;
  }
  for (const auto& [id, when] : done.work_at) lanes_.at(id).work_at = when;
  for (std::shared_ptr<Batch>& batch : done.claimed) {
    lanes_.at(batch->subscription).busy = true;
    result.claimed += batch->claim.events.size();
    ++under_way_;
    step.deliveries.push_back(delivery_of(std::move(batch)));
  }
  turn_ = done.turn;
  last_served_ = done.last_served;
  more_events_ = done.more_events;
  found_ = std::move(done.found);
}

std::function<void()> SubscriptionRelay::Impl::delivery_of(std::shared_ptr<Batch> batch) {
  const Timestamp claimed = batch->claim.time;
  return [this, batch = std::move(batch), claimed, begun = time()]() mutable {
    batch->courier->deliver(
        std::move(batch->claim.events), batch->passes, [&] { return claimed + (time() - begun); }, batch->done);
    batch->passes.clear();
    const std::lock_guard lock(mutex_);
    returned_.push_back(std::move(batch));
  };
}

// Scans wait while take_in() has work enough, since they would mostly find what it is about to find itself.
void SubscriptionRelay::Impl::scan() {
  if (more_events_) return;
  commits_ = subscribed::tables_of(store_).commits();
  for_each_scan([&](auto& scan) {
    if (found_.empty())
      scan.step_if_due(store_, catalog_, commits_, under_way_ > 0, setting_.options.relay.stopwatch, found_);
  });
}

void SubscriptionRelay::Impl::do_chores() {
  if (!chore_timer_.is_due(time())) return;
  chore_timer_.set(time() + subscribed::kBetweenChores);
  for (auto& [id, lane] : lanes_) lane.close_if_unused();
  subscribed::upgrade(store_, catalog_);
  if (const std::size_t expired = Subscriptions(store_).expire(); expired != 0 && setting_.log)
    setting_.log(LogLevel::warning, std::to_string(expired) +
                                        " deliveries to subscriptions have expired: they waited longer than max_age");
  write_ledger(store_, catalog_, [&](Ledger& ledger) {
    for (const auto& [id, when] : ledger.tables.next_times())
      if (lanes_.contains(id) && ledger.tables.restart_held(id, ledger.now + kClockTolerance, ledger.now) != 0) {
        ledger.changed = true;
        lanes_.at(id).work_at = Timestamp{};
      }
  });
}

void SubscriptionRelay::Impl::say_when(StepResult& result, std::size_t room) {
  const Timestamp now = store_.now();
  const Duration at = time();
  Timestamp next = now + chore_timer_.left(at);
  if (is_stale_) next = std::min(next, now + survey_timer_.left(time()));
  if (const auto look = outages_.next_look()) next = std::min(next, now + (std::max(*look, at) - at));
  result.more = more_events_;
  for_each_scan([&](const auto& scan) {
    const std::optional<Duration> left = scan.left(commits_, time());
    if (left) next = std::min(next, now + *left);
    result.more = result.more || scan.is_hurrying();
  });
  result.limited = is_stale_;
  for (const auto& [id, lane] : lanes_) {
    if (lane.busy || !lane.is_served() || lane.work_at == Lane::kNoWork) continue;
    const Timestamp open = lane.gate().next_time(now);
    const Timestamp when = std::max(lane.work_at, open);
    if (when <= now)
      result.more = result.more || room > 0;
    else
      next = std::min(next, when);
    result.limited = result.limited || (lane.work_at <= now && open > now && !lane.gate().is_down());
  }
  result.next_due = next;
}

SubscriptionRelay::SubscriptionRelay(IEventRepository& repository, SubscriptionOptions options,
                                     std::function<double()> random, ITelemetry& telemetry, LogSink log) {
  if (!options.open || !options.relay.stopwatch)
    throw ConfigError("a relay for subscriptions needs `open` and a stopwatch");
  for (const auto& [subscription, start] : options.configured) require_valid(subscription);
  (void)Courier(std::vector<Route>(1), options.relay, random, telemetry, log);  // refuses what contradicts itself
  impl_ = std::make_unique<Impl>(
      repository, subscribed::LaneSetting{std::move(options), subscribed::one_at_a_time(std::move(random)), telemetry,
                                          std::move(log)});
}

SubscriptionRelay::~SubscriptionRelay() = default;

void SubscriptionRelay::open() { impl_->open(); }
SubscriptionRelay::Step SubscriptionRelay::step(std::size_t room) { return impl_->step(room, true); }
StepResult SubscriptionRelay::finish() { return impl_->step(0, false).result; }
void SubscriptionRelay::look_everywhere() { impl_->look_everywhere(); }
std::size_t SubscriptionRelay::under_way() const noexcept { return impl_->under_way(); }
bool SubscriptionRelay::is_any_down() const { return impl_->is_any_down(); }

}  // namespace waybill
