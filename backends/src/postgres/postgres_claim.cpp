// A fast path for PostgreSQL, which settles one batch and claims the next in a single round trip (a "direct" claim).
//
// It serves the usual case, in which all deliveries have succeeded and the first new events can be taken as they are.
// In any other case the statement `claim_new` (sql/postgres/queries/claim.sql) takes nothing, and the general code in
// sql/remote/ does the claim. After such a miss the fast path is skipped for a growing number of claims.
//
// To settle an event is to record the outcome of its delivery. The "floors" are the ids at which a claim's index scans
// start: see postgres_floors.hpp.

#include <algorithm>
#include <unordered_set>

#include "core/internal/notes.hpp"
#include "postgres/postgres_store.hpp"
#include "sql/event_row.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

constexpr int kCouldClaimColumnIndex = 27;  // The column of `claim_new` that says whether it could do the claim.
constexpr unsigned kMaxSkippedDirectClaims = 64;

struct DirectClaimResult {
  std::vector<SettleStatus> settled;
  std::optional<ClaimResult> claimed;  ///< The result is empty if the claim is still to be done.
};

void refresh_scan_floors(Store& store) {
  // The rows of a user's table get into its delivery table in any order, so that has no floor.
  if (store.table().traits().has_external_writers) store.connection().scan_floors().refresh(store.rows());
}

/// The claim must be on Waybill's own outbox (`has_external_writers`), and have no reason to skip an event: no routes,
/// partitions or restriction, no cursor behind blocked events, and no rows that the server refuses to change. All
/// settlements must be successes with the same owner and version, because one UPDATE records them.
bool can_use_direct_claim(Store& store, std::span<const Settlement> settlements, const ClaimRequest& request) {
  const auto is_plain = [&](const Settlement& one) {
    const Token& first = settlements.front().token;
    return one.command == Command::succeed && one.token.version == first.version && one.token.owner == first.owner &&
           !store.state_between_calls().ids_to_settle_separately.contains(one.token.id);
  };
  unsigned& claims_left_to_skip = store.direct_claims().claims_left_to_skip;
  if (claims_left_to_skip != 0) {
    --claims_left_to_skip;
    return false;
  }
  return store.table().traits().has_external_writers && request.restriction == nullptr && !request.probe &&
         !request.newest_first && request.partitions.all() && accepts_all(request.routes) &&
         !store.scanner().cursor().engaged() && store.refused_row_state().skipped_ids.empty() &&
         std::all_of(settlements.begin(), settlements.end(), is_plain);
}

/// Reads the result of `claim_new`, or returns nullopt if it has declined. Each row has an event's columns, whether the
/// statement could do the claim, and the next due time. Without events there is one row, whose event columns are NULL.
std::optional<ClaimResult> read_claimed(Statement& claim, const ClaimRequest& request) {
  ClaimResult result;
  for (const Query row(claim); row->next();) {
    if (row->integer(kCouldClaimColumnIndex) == 0) return std::nullopt;
    if (!row->is_null(0)) result.events.push_back(backends::read_event(*row));
    result.next_due = row->optional_time(kCouldClaimColumnIndex + 1);
  }
  if (result.events.size() == request.limit) result.next_due.reset();
  std::sort(result.events.begin(), result.events.end(), [](const Event& a, const Event& b) { return a.id < b.id; });
  return result;
}

DirectClaimResult run_direct_claim(Store& store, std::span<const Settlement> settlements, const ClaimRequest& request) {
  auto& settle = static_cast<PreparedStatement&>(store.rows().get(sql::postgres::settle_successes));
  auto& claim = static_cast<PreparedStatement&>(store.rows().get(sql::postgres::claim_new));
  std::vector<StatementRequest*> requests;
  if (!settlements.empty()) {
    std::string ids;
    for (const Settlement& one : settlements) ids += (ids.empty() ? "{" : ",") + std::to_string(one.token.id);
    settle.add(ids + "}", settlements.front().token.version, settlements.front().token.owner);
    requests.push_back(&settle.request());
  }
  claim.add(request.limit, std::min<std::uint64_t>(ByteBudget(request.max_bytes).left(), INT64_MAX), request.owner);
  claim.add(request.lease.count(), request.ordering != Ordering::none, notes::kReplayed.name,
            notes::kSubscriptions.name);
  requests.push_back(&claim.request());
  Connection& connection = store.connection();
  connection.pipeline().require_alive();
  connection.stop_listening();
  try {
    // A row that somebody has locked is left to the usual way, which does not wait for it.
    connection.pipeline().run(requests, settlements.empty() ? "" : "SELECT set_config('lock_timeout', '100', true)");
  } catch (const ServerError& error) {
    if (error.traits().leaves_outcome_open) throw remote::CommitOutcomeUnknown(error);
    if (error.traits().breaks_connection) throw;
    return {};
  }
  DirectClaimResult done{{}, read_claimed(claim.use_prefetched_result(), request)};
  if (settlements.empty()) return done;
  const std::vector<std::int64_t> ids = integers(settle.use_prefetched_result());
  std::unordered_set<std::int64_t> applied(ids.begin(), ids.end());
  for (const Settlement& one : settlements)
    done.settled.push_back(applied.erase(one.token.id) != 0 ? SettleStatus::applied : SettleStatus::fenced);
  return done;
}

// Recovers from a round trip whose answer, with the claimed ids, was lost. No other connection claims under this
// owner's name, so its newest leases are those events.
DirectClaimResult recover_from_lost_reply(Store& store, std::span<const Settlement> settlements,
                                          const std::string& owner, Timestamp since) {
  DirectClaimResult done{remote::settle_separately(store, settlements), ClaimResult{}};
  done.claimed->more = true;
  done.claimed->events = store.read("claim", [&] {
    return rows_of(store.rows().get(sql::postgres::claimed_since).add(owner, since), backends::read_event);
  });
  return done;
}

/// Updates the state that a claim by the general code would have: the turn count, the change tokens and the server's
/// time.
void update_state_after_direct_claim(Store& store, const ClaimRequest& request, const ClaimResult& result) {
  store.scanner().count_external_claim();
  remote::Store::StateBetweenCalls& state_between_calls = store.state_between_calls();
  state_between_calls.last_claim_was_exhaustive = result.events.size() < request.limit && !result.more;
  if (result.events.empty()) return;
  if (state_between_calls.change_tokens) state_between_calls.change_tokens->due_events_hash = 0;
  remote::detect_server_clock_change(store, result);
}

// What the result lacks is left to the general code. `since` is a time before the leases of this claim and after those
// of earlier ones, by which recover_from_lost_reply() finds its events.
DirectClaimResult try_direct_claim(Store& store, std::span<const Settlement> settlements, const ClaimRequest& request) {
  const char* doing = settlements.empty() ? "claim" : "exchange";
  Store::DirectClaimState& state = store.direct_claims();
  Timestamp since{};
  const auto attempt = [&] {
    if (std::exchange(state.last_full_scan_number, request.full_scan) != request.full_scan)
      store.connection().scan_floors().request_full_scan();
    refresh_scan_floors(store);
    if (!can_use_direct_claim(store, settlements, request)) return DirectClaimResult{};
    since = std::max(state.last_claim_time, store.connection().now() - kClockTolerance);
    DirectClaimResult done = run_direct_claim(store, settlements, request);
    state.claims_left_to_skip = state.last_skip_count =
        done.claimed ? 0 : std::min(2 * state.last_skip_count + 1, kMaxSkippedDirectClaims);
    if (done.claimed) update_state_after_direct_claim(store, request, *done.claimed);
    return done;
  };
  try {
    return store.guarded(doing, attempt);
  } catch (const remote::CommitOutcomeUnknown& lost) {
    return store.resolve_unknown_commit(
        doing, lost, [&] { return recover_from_lost_reply(store, settlements, request.owner, since); });
  }
}

}  // namespace

ExchangeResult exchange_events(Store& store, std::span<const Settlement> settlements, const ClaimRequest& request) {
  DirectClaimResult done = try_direct_claim(store, settlements, request);
  ExchangeResult result;
  if (done.settled.size() != settlements.size())
    result = remote::exchange_events(store, settlements, request);
  else
    result = {std::move(done.settled), done.claimed ? std::move(*done.claimed) : remote::claim_events(store, request)};
  for (const Event& event : result.claimed.events)
    store.direct_claims().last_claim_time = std::max(store.direct_claims().last_claim_time, event.update_time);
  return result;
}

ClaimResult claim_events(Store& store, const ClaimRequest& request) {
  return exchange_events(store, {}, request).claimed;
}

NewEvents list_new_events(Store& store, const NewEventsRequest& request) {
  // The floors are the connection's, so nobody else may raise them meanwhile.
  const auto turn = store.lock_connection();
  store.guarded("claim", [&] {
    store.connection().stop_listening();
    refresh_scan_floors(store);
    // With ordering, the list must be complete, because an event that it lacks would be overtaken.
    if (request.most_blockers != 0) store.connection().scan_floors().suspend();
  });
  NewEvents found = remote::list_new_events(store, request);
  store.connection().scan_floors().apply();
  return found;
}

}  // namespace waybill::postgres
