// Runs the one selection of a claim (claim_selection.hpp) for a store that has no indexes for it.
//
// The store offers its events by rising id. Those that could go are copied, without their payloads, into a small table
// of candidates, and the selection then works on that table as it does on the in-memory store's. An event that can't go
// is not kept. Under order it only marks its aggregate as held, so that the later ones are not kept either, unless it
// is scheduled for later.
//
// The table must not grow with the backlog. So it takes the first kExactCandidates as they come, which gives the
// in-memory store's answer for any backlog up to that size. Beyond them it takes only as many as one claim could use:
// of events that were never claimed, and again of those that have come back, such as retries. When it has enough of the
// first kind, it asks for no more. That starves nobody, since the events in front leave that kind for good.
//
// There is one exception. The events that go before a scheduled one can be anywhere (aggregate_order.hpp). So once one
// is due, the rest is read too, and the events of its aggregate are kept until all have been seen.
//
// In an outage of another route, the front of the store may be a long backlog that this claim never takes. For a while,
// further claims then begin behind that (ForeignBacklog). If one of them finds work, the next reads all again, since
// the work may have to wait for an event in that backlog.

#include <algorithm>
#include <map>
#include <numeric>
#include <random>
#include <set>

#include "core/internal/claim_selection.hpp"
#include "core/internal/store_requests.hpp"
#include "core/internal/store_services.hpp"

namespace waybill {
namespace {

constexpr std::size_t kExactCandidates = 500;
constexpr int kShortestForeignBacklog = 1000;
/// An event in that backlog may become the claim's, as by an operator's retry. So it is read again after this time for
/// each of its events, or after a minute.
constexpr Duration kRestPerForeignEvent = std::chrono::milliseconds{2};

std::string describe_routes(const ClaimRequest& request) {
  std::string text;
  for (const RouteRule& rule : request.routes) text.append(rule.take ? "+" : "-").append(rule.pattern.to_string());
  return text;
}

/// The table on which the selection works. Every event in it is due, and so is each earlier one of its aggregate.
class ClaimCandidates {
 public:
  using Ids = std::set<std::int64_t>;
  using TimedIds = std::set<std::pair<Timestamp, std::int64_t>>;

  /// The fields of an event that the selection reads.
  struct Row : Event {
    explicit Row(const Event& event) : bytes(content_bytes(event)) {
      id = event.id;
      aggregate_id = event.aggregate_id;
      event_type = event.event_type;
      publish_channel = event.publish_channel;
      topic = event.topic;
      routing_key = event.routing_key;
      publish_status = event.publish_status;
      retry_count = event.retry_count;
      max_retry_count = event.max_retry_count;
      next_retry_time = event.next_retry_time;
      last_publish_time = event.last_publish_time;
      create_time = event.create_time;
      version = event.version;
    }

    std::size_t bytes;
    const Ids* aggregate{nullptr};
  };

  /// `aggregate` has the earlier candidates of the event's aggregate, or is null for a claim without order.
  void add(Row row, Ids* aggregate) {
    row.aggregate = aggregate;
    if (aggregate != nullptr) aggregate->insert(row.id);
    if (!row.next_retry_time)
      fresh_.insert(row.id);
    else
      (row.publish_status == Status::failed ? retries_ : scheduled_).emplace(*row.next_retry_time, row.id);
    rows_.emplace(row.id, std::move(row));
  }

  /// Call it for an event in progress. `aggregate` is as for add().
  void add_leased(const Event& event, const Ids* aggregate) { last_leased_[aggregate] = event.id; }
  /// Returns whether the event has a time to wait for, and a later one of its aggregate is in progress.
  [[nodiscard]] bool is_overtaken(const Event& event, const Ids* aggregate) const {
    const auto leased = last_leased_.find(aggregate);
    return event.publish_status == Status::pending && event.next_retry_time && leased != last_leased_.end() &&
           leased->second > event.id;
  }

  [[nodiscard]] std::size_t size() const { return rows_.size(); }
  [[nodiscard]] const Event& at(std::int64_t id) const { return rows_.at(id); }
  [[nodiscard]] const Event* find(std::int64_t id) const { return rows_.contains(id) ? &at(id) : nullptr; }
  [[nodiscard]] std::size_t bytes_of(const Event& event) const { return rows_.at(event.id).bytes; }
  [[nodiscard]] const TimedIds& retries() const { return retries_; }
  [[nodiscard]] const TimedIds& scheduled() const { return scheduled_; }
  [[nodiscard]] const Ids& fresh() const { return fresh_; }
  // The selection checks each event of these two, so they may have too many.
  [[nodiscard]] const Ids& fresh_heads() const { return fresh_; }
  [[nodiscard]] const Ids& fresh_behind_dead() const { return fresh_; }
  [[nodiscard]] const Ids& unsettled_beside(std::int64_t id) const { return *rows_.at(id).aggregate; }
  [[nodiscard]] const auto& last_leased_by_aggregate() const { return last_leased_; }

 private:
  std::map<std::int64_t, Row> rows_;
  Ids fresh_;
  TimedIds retries_;
  TimedIds scheduled_;
  std::unordered_map<const Ids*, std::int64_t> last_leased_;
};

/// Counts the candidates of one kind that a claim could take together.
struct UsableCandidates {
  /// Returns false if the claim would have no place for the event, beside those that were added before.
  bool add(const Event& event, std::size_t limit) {
    quota.ask_for_retries(event.publish_status == Status::failed);
    if (count == limit || !quota.allows(event)) return false;
    quota.take();
    ++count;
    return true;
  }

  EndpointQuota quota;
  std::size_t count{0};
};

}  // namespace

std::vector<std::size_t> draw_probes(std::span<const std::int64_t> ids, std::uint64_t seed) {
  constexpr std::size_t kProbes = 5;
  if (ids.empty()) return {};
  std::mt19937_64 chance(seed);
  std::vector<std::size_t> places(ids.size());
  std::iota(places.begin(), places.end(), std::size_t{0});
  std::iter_swap(places.begin(), places.begin() + (std::max_element(ids.begin(), ids.end()) - ids.begin()));
  const std::size_t count = std::min(kProbes, ids.size());
  for (std::size_t at = 1; at < count; ++at)
    std::swap(places[at], places[at + static_cast<std::size_t>(chance() % (ids.size() - at))]);
  places.resize(count);
  std::swap(places.front(), places[static_cast<std::size_t>(chance() % count)]);
  return places;
}

class ClaimSelector::Impl {
 public:
  Impl(IEventRepository& store, const ClaimRequest& claim)
      : request(claim), now(store.now()), services_(store.services()) {}

  std::int64_t first_id() {
    ForeignBacklog& known = foreign_backlog_.emplace(services_.foreign_backlogs()[describe_routes(request)]);
    if (now < known.read_at || now >= known.read_at + known.rest || known.full_scan != request.full_scan) known = {};
    return known.rest == Duration{0} ? INT64_MIN : known.last_id + 1;
  }

  /// Returns whether further events are needed.
  bool offer(const Event& event) {
    if (is_final(event.publish_status) || event.deleted) return true;
    if (is_dead(event) && request.dead_head == DeadHead::skip) return true;
    if (foreign_backlog_ && !pass_foreign_backlog(event)) return false;
    if (event.publish_status != Status::in_progress && !is_dead(event) && !is_due(event, now))
      next_due_ = std::min(*event.next_retry_time, next_due_.value_or(Timestamp::max()));
    if (request.ordering == Ordering::none)
      keep(event, nullptr);
    else if (holds_aggregate(event, now))
      offer_in_order(event);
    return !has_enough() || !with_scheduled_.empty();
  }

  std::vector<std::int64_t> choose() {
    if (foreign_backlog_) remember_foreign_backlog();
    result.more = must_read_all_;
    if (must_read_all_) return {};
    UsableCandidates usable{unused_quota_};
    for (Aggregate* aggregate : with_scheduled_) keep_first_in_order(*aggregate, usable);
    Selection selection(candidates_, request, now);
    selection.take_all(claim_shares(request.limit, request.retry_percent, services_.next_claim_turn()));
    if (!selection.taken().empty()) position_time = services_.position_time(now);
    result.more = selection.full() || has_enough();
    if (!result.more) result.next_due = next_due_;
    return {selection.taken().begin(), selection.taken().end()};
  }

  const ClaimRequest& request;
  const Timestamp now;
  Timestamp position_time{};
  ClaimResult result;

 private:
  using ForeignBacklog = detail::StoreServices::ForeignBacklog;
  struct Aggregate {
    ClaimCandidates::Ids candidates;
    bool is_held{false};
    std::vector<ClaimCandidates::Row> from_scheduled;  ///< Its first scheduled event that is due, and all later ones.
  };

  [[nodiscard]] bool has_enough() const {
    return candidates_.size() >= kExactCandidates && never_claimed_.count == request.limit;
  }

  /// Returns false if the claim has begun behind the backlog, and needs to know it.
  bool pass_foreign_backlog(const Event& event) {
    const bool is_ours = accepts(request.routes, event.publish_channel, event.topic) && !is_dead(event);
    has_seen_ours_ = has_seen_ours_ || is_ours;
    if (!has_seen_ours_) {
      foreign_backlog_->last_id = event.id;
      ++foreign_count_;
    }
    must_read_all_ = is_ours && foreign_backlog_->rest != Duration{0} && request.ordering == Ordering::aggregate &&
                     is_claimable(event, now);
    return !must_read_all_;
  }

  void remember_foreign_backlog() {
    ForeignBacklog known = foreign_backlog_.value_or(ForeignBacklog{});
    if (known.rest == Duration{0} && foreign_count_ >= kShortestForeignBacklog)
      known = {known.last_id, now, kRestPerForeignEvent * std::min(foreign_count_, 30'000), request.full_scan};
    services_.foreign_backlogs()[describe_routes(request)] = must_read_all_ ? ForeignBacklog{} : known;
  }

  void offer_in_order(const Event& event) {
    std::string key = event.aggregate_type + '\0' + event.aggregate_id;  // Neither may hold a NUL.
    if (has_enough() && !aggregates_.contains(key)) return;
    Aggregate& aggregate = aggregates_[std::move(key)];
    if (event.publish_status == Status::in_progress) candidates_.add_leased(event, &aggregate.candidates);
    if (aggregate.is_held) return;
    if (aggregate.from_scheduled.empty() && !is_scheduled(event)) {
      aggregate.is_held = !keep(event, &aggregate.candidates);
    } else if (!aggregate.from_scheduled.empty() || !has_enough()) {
      if (aggregate.from_scheduled.empty()) with_scheduled_.push_back(&aggregate);
      aggregate.from_scheduled.emplace_back(event);
    } else {
      aggregate.is_held = true;
    }
  }

  void keep_first_in_order(Aggregate& aggregate, UsableCandidates& usable) {
    std::vector<ClaimCandidates::Row>& rows = aggregate.from_scheduled;
    std::vector<OrderKey> keys;
    keys.reserve(rows.size());
    for (const Event& row : rows) keys.push_back(order_key_of(row, request.dead_head));
    std::vector<std::int64_t> ids = ids_in_order(keys);
    keep_rising(ids, std::less{});
    auto row = rows.begin();
    for (const std::int64_t id : ids) {
      while (row->id != id) ++row;
      if (!could_go(*row) || candidates_.is_overtaken(*row, &aggregate.candidates) || !is_needed(*row, usable)) return;
      candidates_.add(*row, &aggregate.candidates);
    }
  }

  [[nodiscard]] bool could_go(const Event& event) {
    unused_quota_.ask_for_retries(event.publish_status == Status::failed);
    return is_claimable(event, now) && request.partitions.has(event.aggregate_id) &&
           accepts(request.routes, event.publish_channel, event.topic) && unused_quota_.allows(event);
  }

  [[nodiscard]] bool is_needed(const Event& event, UsableCandidates& usable) const {
    return usable.add(event, request.limit) || candidates_.size() < kExactCandidates;
  }

  /// Makes the event a candidate if it could go and is needed, and returns whether it is one.
  bool keep(const Event& event, ClaimCandidates::Ids* aggregate) {
    if (has_enough() || !could_go(event) || !is_needed(event, event.version == 0 ? never_claimed_ : come_back_))
      return false;
    candidates_.add(ClaimCandidates::Row(event), aggregate);
    return true;
  }

  detail::StoreServices& services_;
  EndpointQuota unused_quota_{request.routes};  ///< It refuses only what the claim may take none of.
  UsableCandidates never_claimed_{unused_quota_};
  UsableCandidates come_back_{unused_quota_};
  std::unordered_map<std::string, Aggregate> aggregates_;
  std::vector<Aggregate*> with_scheduled_;
  ClaimCandidates candidates_;
  std::optional<Timestamp> next_due_;
  std::optional<ForeignBacklog> foreign_backlog_;  ///< It is set if the store has asked for first_id().
  int foreign_count_{0};
  bool has_seen_ours_{false};
  bool must_read_all_{false};
};

ClaimSelector::ClaimSelector(IEventRepository& store, const ClaimRequest& request) {
  require_sensible(request);
  impl_ = std::make_unique<Impl>(store, request);
}

ClaimSelector::~ClaimSelector() = default;

std::int64_t ClaimSelector::first_id() { return impl_->first_id(); }
bool ClaimSelector::offer(const Event& event) { return impl_->offer(event); }

std::vector<std::int64_t> ClaimSelector::choose() { return impl_->choose(); }

void ClaimSelector::take(Event& event) {
  if (!claim_event(event, impl_->request, impl_->now)) return;
  event.last_publish_time = impl_->position_time;
  impl_->result.events.push_back(event);
}

ClaimResult ClaimSelector::result() { return std::move(impl_->result); }

}  // namespace waybill
