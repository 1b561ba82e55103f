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
// There is one exception. A scheduled event that fell due less than a lease ago may have been passed by a later one
// that is still in progress, and that can be anywhere. Then the rest is read too, but only for such events.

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

/// The table on which the selection works. Every event in it is due, and so is each earlier one of its aggregate.
class ClaimCandidates {
 public:
  using Ids = std::set<std::int64_t>;
  using TimedIds = std::set<std::pair<Timestamp, std::int64_t>>;

  /// `aggregate` has the earlier candidates of the event's aggregate, or is null for a claim without order.
  void add(const Event& event, Ids* aggregate) {
    Row& row = rows_[event.id];
    // These are the fields that the selection reads.
    row.id = event.id;
    row.aggregate_id = event.aggregate_id;
    row.event_type = event.event_type;
    row.publish_channel = event.publish_channel;
    row.topic = event.topic;
    row.routing_key = event.routing_key;
    row.publish_status = event.publish_status;
    row.retry_count = event.retry_count;
    row.max_retry_count = event.max_retry_count;
    row.next_retry_time = event.next_retry_time;
    row.bytes = content_bytes(event);
    row.aggregate = aggregate;
    if (aggregate != nullptr) aggregate->insert(event.id);
    if (!event.next_retry_time)
      fresh_.insert(event.id);
    else
      (event.publish_status == Status::failed ? retries_ : scheduled_).emplace(*event.next_retry_time, event.id);
  }

  /// Call it for an event in progress. `aggregate` is as for add().
  void add_leased(const Event& event, const Ids* aggregate) { last_leased_[aggregate] = event.id; }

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
  struct Row : Event {
    std::size_t bytes{0};
    const Ids* aggregate{nullptr};
  };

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

  void offer(const Event& event) {
    if (is_final(event.publish_status) || event.deleted) return;
    if (has_enough() && event.publish_status != Status::in_progress) return;
    if (is_dead(event) && request.dead_head == DeadHead::skip) return;
    if (event.publish_status != Status::in_progress && !is_dead(event) && !is_due(event, now))
      next_due_ = std::min(*event.next_retry_time, next_due_.value_or(Timestamp::max()));
    if (request.ordering == Ordering::none) {
      keep(event, nullptr);
      return;
    }
    if (!holds_aggregate(event, now)) return;
    Aggregate& aggregate = aggregates_[event.aggregate_type + '\0' + event.aggregate_id];  // Neither may hold a NUL.
    if (event.publish_status == Status::in_progress) candidates_.add_leased(event, &aggregate.candidates);
    aggregate.is_held = aggregate.is_held || !keep(event, &aggregate.candidates);
    if (!aggregate.is_held && is_scheduled(event) && event.next_retry_time > now - request.lease)
      may_be_overtaken = true;
  }

  [[nodiscard]] bool has_enough() const {
    return candidates_.size() >= kExactCandidates && never_claimed_.count == request.limit;
  }

  std::vector<std::int64_t> choose() {
    Selection selection(candidates_, request, now);
    selection.take_all(claim_shares(request.limit, request.retry_percent, services_.next_claim_turn()));
    if (!selection.taken().empty()) position_time = services_.position_time(now);
    result.more = selection.full() || has_enough();
    if (!result.more) result.next_due = next_due_;
    return {selection.taken().begin(), selection.taken().end()};
  }

  const ClaimRequest& request;
  const Timestamp now;
  bool may_be_overtaken{false};  ///< A later event than one of the candidates may be in progress.
  Timestamp position_time{};
  ClaimResult result;

 private:
  struct Aggregate {
    ClaimCandidates::Ids candidates;
    bool is_held{false};
  };

  /// Makes the event a candidate if it could go and is needed, and returns whether it is one.
  bool keep(const Event& event, ClaimCandidates::Ids* aggregate) {
    unused_quota_.ask_for_retries(event.publish_status == Status::failed);
    if (!is_claimable(event, now) || !request.partitions.has(event.aggregate_id) ||
        !accepts(request.routes, event.publish_channel, event.topic) || !unused_quota_.allows(event))
      return false;
    const bool is_usable = (event.version == 0 ? never_claimed_ : come_back_).add(event, request.limit);
    if (!is_usable && candidates_.size() >= kExactCandidates) return false;
    candidates_.add(event, aggregate);
    return true;
  }

  detail::StoreServices& services_;
  EndpointQuota unused_quota_{request.routes};  ///< It refuses only what the claim may take none of.
  UsableCandidates never_claimed_{unused_quota_};
  UsableCandidates come_back_{unused_quota_};
  std::unordered_map<std::string, Aggregate> aggregates_;
  ClaimCandidates candidates_;
  std::optional<Timestamp> next_due_;
};

ClaimSelector::ClaimSelector(IEventRepository& store, const ClaimRequest& request) {
  require_sensible(request);
  impl_ = std::make_unique<Impl>(store, request);
}

ClaimSelector::~ClaimSelector() = default;

bool ClaimSelector::offer(const Event& event) {
  impl_->offer(event);
  return !impl_->has_enough() || impl_->may_be_overtaken;
}

std::vector<std::int64_t> ClaimSelector::choose() { return impl_->choose(); }

void ClaimSelector::take(Event& event) {
  if (!claim_event(event, impl_->request, impl_->now)) return;
  event.last_publish_time = impl_->position_time;
  impl_->result.events.push_back(event);
}

ClaimResult ClaimSelector::result() { return std::move(impl_->result); }

}  // namespace waybill
