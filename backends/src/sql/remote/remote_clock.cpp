// Gives ClockWatch (common/times/clock_watch.hpp) access to the leases and retry times of a store on a database server,
// so that it can find the expired leases, and restart the waits when the clock is set.

#include <deque>
#include <map>

#include "sql/queries.hpp"
#include "sql/remote/remote_operations.hpp"
#include "sql/times/stored_waits.hpp"

namespace waybill::remote {
namespace {

/// One scan of the events in progress remembers up to this many expired leases for the following checks.
constexpr std::size_t kMaxCachedExpiredLeases = 50'000;
/// Fewer remembered leases are not worth keeping: a new scan is then cheap, and has the current order.
constexpr std::size_t kMinCachedExpiredLeases = 500;
/// The time that a lease's holder gets to renew or settle it after its row is unlocked. Relays try twice a second.
constexpr std::chrono::seconds kGracePeriodAfterUnlock{2};

/// Finds expired leases on a server. No index covers the end of a lease, so a search reads all events in progress. When
/// many leases have expired, the result of one search is therefore kept and handed out over several calls.
class ServerWaitRows final : public backends::StoredWaits {
 public:
  explicit ServerWaitRows(Store& store) : StoredWaits(store), store_(store) {}

  Timestamp now() override {
    return store_.guarded("now", [&] {
      store_.connection().invalidate_server_time();
      return store_.connection().now();
    });
  }

  // Returns whether the row's update_time can be believed. On MySQL, another program's UPDATE may have stamped it with
  // a local time that lies ahead. Only Waybill writes the history of attempts, so a time that is no later than the last
  // attempt is its own.
  bool trusts_change_time(const StoredWait& row, Timestamp now) override {
    if (!may_be_local_time(row.wait, now)) return true;
    return store_.read("attempts", [&] {
      if (!store_.table().traits().has_external_writers) return true;
      const std::vector<Attempt> attempts = attempts_of(store_.table(), row.index_position.id);
      return !attempts.empty() && row.wait.changed <= attempts.back().time;
    });
  }

  bool is_indexed(Status status) const override { return status != Status::in_progress; }

  std::vector<ExpiredLease> list_expired_leases(std::size_t limit) override {
    std::vector<ExpiredLease> leases;
    if (cached_expired_ids_.size() >= kMinCachedExpiredLeases) leases = first_cached_expired_leases(limit);
    if (leases.size() == limit) return leases;
    const std::vector<std::int64_t> ids = store_.guarded("expired", [&] {
      return integers(store_.rows().named("expired").add(std::max(limit, kMaxCachedExpiredLeases)));
    });
    cached_expired_ids_.assign(ids.begin(), ids.end());
    if (!grace_start_by_event_id_.empty()) {
      const std::set<std::int64_t> over(ids.begin(), ids.end());
      std::erase_if(grace_start_by_event_id_, [&](const auto& one) { return !over.contains(one.first); });
    }
    return first_cached_expired_leases(limit);
  }

 private:
  /// Returns the first remembered leases that can be recovered, and keeps them. The next scan finds the skipped ones.
  std::vector<ExpiredLease> first_cached_expired_leases(std::size_t limit) {
    std::vector<ExpiredLease> leases;
    while (leases.size() < limit && !cached_expired_ids_.empty()) {
      const std::size_t count =
          std::min({cached_expired_ids_.size(), limit - leases.size(), backends::kMaxListPlaceholders});
      const auto end = cached_expired_ids_.begin() + static_cast<std::ptrdiff_t>(count);
      for (ExpiredLease& lease : recoverable_leases({cached_expired_ids_.begin(), end}))
        leases.push_back(std::move(lease));
      cached_expired_ids_.erase(cached_expired_ids_.begin(), end);
    }
    for (auto lease = leases.rbegin(); lease != leases.rend(); ++lease) cached_expired_ids_.push_front(lease->token.id);
    return leases;
  }

  std::vector<ExpiredLease> recoverable_leases(const std::vector<std::int64_t>& ids) {
    std::vector<ExpiredLease> leases = store_.guarded("expired", [&] {
      return rows_of(store_.rows().named_list("expired_rows", ids.size()).add_list(ids), read_lease);
    });
    if (leases.empty() || store_.settings().mode == OpenMode::read_only) return leases;
    // Outside of a transaction the locks that this takes end with their statement.
    const std::set<std::int64_t> locked = store_.guarded("expired", [&] { return store_.table().try_lock_rows(ids); });
    const Timestamp time = store_.now();
    std::erase_if(leases, [&](const ExpiredLease& one) {
      return is_in_grace_period(one.token.id, locked.contains(one.token.id), time);
    });
    return leases;
  }

  // Returns whether an expired lease is left alone for now. While another transaction locks the row, the lease's holder
  // can neither renew it nor record its outcome. Recovering the event as soon as the lock ends would repeat a delivery
  // that succeeded.
  bool is_in_grace_period(std::int64_t id, bool is_locked, Timestamp time) {
    if (is_locked) {
      grace_start_by_event_id_[id].reset();
      return true;
    }
    const auto found = grace_start_by_event_id_.find(id);
    if (found == grace_start_by_event_id_.end()) return false;
    if (!found->second) found->second = time;
    return std::chrono::abs(time - *found->second) < kGracePeriodAfterUnlock;
  }

  // Prepares the query `waits` or `restart_wait` for the events of one status. {end} is the column in which their wait
  // ends. If the claim index has retry_count as its third column (index_has_retry_count()), {tries} and {by_tries}
  // include that in the order by which `waits` pages.
  Statement& statement(std::string_view text, Status status) override {
    const bool seeds = store_.index_has_retry_count();
    const std::string number = std::to_string(static_cast<int>(status));
    return store_.rows().get(text, to_string(status).data(),
                             {{"status", number},
                              {"end", status == Status::in_progress ? "lock_until" : "next_retry_time"},
                              {"tries", seeds ? "retry_count" : "0"},
                              {"by_tries", seeds ? "retry_count DESC," : ""}});
  }

  Statement& bind_resume_position(Statement& query, const WaitIndexPosition& below) override {
    return query.add(below.ends_at, below.ends_at, below.retry_count, below.ends_at, below.retry_count)
        .add_id(below.id);
  }

  Store& store_;
  std::deque<std::int64_t> cached_expired_ids_;  ///< The leases that the last scan found expired, the oldest first.
  /// Expired leases whose rows were seen locked, and when they were first seen free again.
  std::map<std::int64_t, std::optional<Timestamp>> grace_start_by_event_id_;
};

}  // namespace

std::unique_ptr<WaitRows> waits_of(Store& store) { return std::make_unique<ServerWaitRows>(store); }

}  // namespace waybill::remote
