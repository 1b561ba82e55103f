#include "sql/claim/holding_events.hpp"

#include <algorithm>

#include "core/internal/sorting.hpp"
#include "core/internal/write_once_table.hpp"

namespace waybill::backends {
namespace {

/// A choice between the two ways to read stands for so many claims, because trying the wrong one is costly.
constexpr unsigned kClaimsPerChoice = 32;
/// So many new events may be blocked before a candidate, and so many other events are read.
constexpr std::size_t kMostBlockedNewEvents = 4000;
constexpr std::size_t kMostOtherEvents = 20'000;

}  // namespace

void HoldingEvents::begin_claim(const ClaimRequest& request, Timestamp now) {
  request_ = &request;
  now_ = now;
  passed_ = 0;
  last_read_id_.reset();
  leased_after_.reset();
  if (claims_by_state_ > 0) --claims_by_state_;
  if (claims_by_aggregate_ > 0) --claims_by_aggregate_;
}

void HoldingEvents::count_passed(std::size_t scheduled) noexcept {
  passed_ += scheduled;
  if (passed_ >= most_passed() && claims_by_aggregate_ == 0) claims_by_state_ = kClaimsPerChoice;
}

void HoldingEvents::sort_by_id(std::vector<OrderKey>& events) const {
  sort_items(events, [this](const OrderKey& a, const OrderKey& b) { return id_before_(a.id, b.id); });
}

const std::vector<OrderKey>* HoldingEvents::of(std::string_view type, std::string_view aggregate,
                                               std::optional<std::int64_t> last_id) {
  const auto is_read = [&] { return has_read_all_ || (last_id && !id_before_(*last_read_id_, *last_id)); };
  if (reads_by_state() && !last_read_id_) read_by_state(request_->limit + 50);
  if (reads_by_state() && !is_read() && !has_read_most_) read_by_state(request_->limit + kMostBlockedNewEvents);
  return reads_by_state() && is_read() ? &events_[{std::string(type), std::string(aggregate)}] : nullptr;
}

// One statement reads all, or an event that changes its state in between could be missed.
void HoldingEvents::read_by_state(std::size_t most_new) {
  Statement& query = statements_.get(statements_.text("holding_by_state"), nullptr,
                                     {{"fresh", index_has_retry_count_ ? "AND retry_count = 0" : ""}});
  const bool dead_events_block = request_->dead_head == DeadHead::block;
  if (statements_.driver().list_places)
    query.add(most_new, dead_events_block, index_has_retry_count_, kMostOtherEvents);
  else
    query.add(now_, most_new, dead_events_block, kMostOtherEvents);
  events_.clear();
  std::size_t fresh = 0;
  std::size_t others = 0;
  std::int64_t last_new = 0;
  for (const Query row(query); row->next();) {
    const bool is_new = row->is_null(3);
    if (const Hold hold = is_new ? Hold::by_id : hold_of(*row, 3); hold != Hold::none)
      events_[{std::string(row->text(1)), std::string(row->text(2))}].push_back(
          order_key(row->integer(0), hold, row->time(4), request_->dead_head));
    if (!is_new)
      ++others;
    else if (fresh++ == 0 || id_before_(last_new, row->integer(0)))
      last_new = row->integer(0);
  }
  for (auto& [aggregate, events] : events_) sort_by_id(events);
  last_read_id_ = last_new;
  has_read_all_ = fresh < most_new;
  has_read_most_ = most_new == request_->limit + kMostBlockedNewEvents;
  if (others < kMostOtherEvents) return;
  claims_by_state_ = 0;
  claims_by_aggregate_ = kClaimsPerChoice;
}

bool HoldingEvents::was_overtaken(std::string_view type, std::string_view aggregate, std::int64_t id) {
  if (is_delivered_unclaimed(*request_, type, aggregate)) return true;
  if (!leased_after_ || id_before_(id, *leased_after_)) {
    // Candidates mostly come by rising ids, and then few events in progress are later. If not, all are read at once.
    leased_after_ = leased_after_ ? std::min(id, std::int64_t{0}, id_before_) : id;
    last_leased_.clear();
    for (const Query row(statements_.named("leased_after").add_id(*leased_after_)); row->next();) {
      const AggregateKey key{row->text(1), row->text(2)};
      std::int64_t& last = last_leased_.try_emplace(key, row->integer(0)).first->second;
      last = std::max(last, row->integer(0), id_before_);
    }
  }
  if (last_leased_.empty()) return false;
  const auto found = last_leased_.find({std::string(type), std::string(aggregate)});
  return found != last_leased_.end() && id_before_(id, found->second);
}

}  // namespace waybill::backends
