// Appends, claims and settles events on a database server. To settle an event is to record the outcome of its delivery.
// A settlement carries the claim's fencing token (id, owner and version), and applies only while the row matches that.
//
// Equal outcomes are recorded with one statement, by primary key and version. The hard case is a COMMIT that gets no
// answer. Repeating it blindly could claim a second batch, or report a recorded outcome as fenced. So the rows are read
// again: a claim took effect if they have our owner and version, and a settlement if they are as it would have left
// them.
//
// Statements are looked up by name in sql/DIALECT/queries. The functions also maintain the store's "change tokens"
// (remote_watch.hpp): hashes of the first claimable events, which an idle relay polls to learn whether another claim is
// worthwhile. Resetting them makes the next wait end at once, and setting `due_events_hash` to 0 makes it end if any
// event is due.

#include <algorithm>
#include <array>
#include <map>
#include <unordered_set>
#include <utility>

#include "core/internal/write_once_table.hpp"
#include "sql/claim/settling.hpp"
#include "sql/owed_events.hpp"
#include "sql/remote/remote_locks.hpp"
#include "sql/remote/remote_operations.hpp"

namespace waybill::remote {
namespace {

using backends::Batching;

/// When StateBetweenCalls::ids_to_settle_separately grows beyond this size, it is cleared. So many ids can only be
/// leftovers of settlements that nobody retried.
constexpr std::size_t kMaxIdsToSettleSeparately = 100'000;

/// Splits the tokens into runs with the same owner and version, of at most kMaxListPlaceholders each.
std::vector<std::span<const Token>> split_by_owner_and_version(std::span<const Token> tokens) {
  std::vector<std::span<const Token>> parts;
  while (!tokens.empty()) {
    const Token& first = tokens.front();
    std::size_t count = 1;
    while (count < tokens.size() && count < backends::kMaxListPlaceholders && tokens[count].owner == first.owner &&
           tokens[count].version == first.version)
      ++count;
    parts.push_back(tokens.first(count));
    tokens = tokens.subspan(count);
  }
  return parts;
}

/// Locks the rows that are still in progress under the tokens' owner and version, and returns their tokens. Call it in
/// a transaction. The query `held_rows` returns the id and the version of each such row.
std::vector<Token> lock_valid_tokens(Store& store, std::span<const Token> tokens) {
  std::vector<Token> holding;
  for (const std::span<const Token> part : split_by_owner_and_version(tokens)) {
    Statement& query = store.rows().named_list("held_rows", part.size());
    query.add_list(part, [](const Token& token) { return token.id; });
    const Query rows(query.add(part.front().version, part.front().owner));
    while (rows->next())
      for (const Token& token : part)
        if (token.id == rows->integer(0) && token.version == rows->integer(1)) holding.push_back(token);
  }
  return holding;
}

// Claims events, and saves the change tokens with which the next wait compares. They are read before the scans, so that
// events that arrive later count as a change. A relay waits only after a claim that was not full, so they are not read
// otherwise.
ClaimResult claim_and_save_tokens(Store& store, const ClaimRequest& request) {
  Store::StateBetweenCalls& state_between_calls = store.state_between_calls();
  state_between_calls.change_tokens.reset();
  const std::int64_t table_token = state_between_calls.last_claim_was_exhaustive ? store.table().change_token() : 0;
  ClaimResult result = store.table().claim(request, [&] {
    if (!state_between_calls.last_claim_was_exhaustive) return store.scanner().claim(request, {});
    ClaimIndexFront front = store.new_work_detector().read_claim_index_front();
    state_between_calls.change_tokens = store.new_work_detector().tokens_at_claim(front, store.connection().now());
    state_between_calls.change_tokens->table_change_token = table_token;
    return store.scanner().claim(request, std::move(front));
  });
  if (state_between_calls.change_tokens && !result.events.empty())
    state_between_calls.change_tokens->due_events_hash = 0;  // A released event must end the wait.
  if (!result.events.empty()) state_between_calls.late_change_token = 0;
  state_between_calls.last_claim_was_exhaustive = result.events.size() < request.limit && !result.more;
  return result;
}

ClaimResult claim_in_transaction(Store& store, const ClaimRequest& request) {
  store.scanner().set_rows_to_skip(store.refused_row_state());
  // A restricted claim leaves some due events untaken. They must still end the next wait, so it saves no tokens.
  ClaimResult result = scope_of(request) == ClaimRestriction::Scope::all
                           ? claim_and_save_tokens(store, request)
                           : store.table().claim(request, [&] { return store.scanner().claim(request, {}); });
  backends::queue_unoffered_claimed_events(store.table(), result.events);
  detect_server_clock_change(store, result);
  return result;
}

/// The result of a claim that another node of a cluster won. As with SKIP LOCKED, more events may follow theirs.
ClaimResult result_of_lost_claim_race() {
  ClaimResult result;
  result.more = true;
  return result;
}

// Returns those of the `intended` events that a claim really holds after its COMMIT got no answer. An event that has
// our owner name and the version that we gave it is ours. The others were rolled back.
ClaimResult claim_after_lost_commit(Store& store, const ClaimResult& intended) {
  std::vector<Token> tokens;
  for (const Event& event : intended.events) tokens.push_back(token_of(event));
  ClaimResult result;
  if (tokens.empty()) return result;
  const std::vector<Token> ours = store.write("claim", [&] { return lock_valid_tokens(store, tokens); });
  for (const Event& event : intended.events)
    if (std::find(ours.begin(), ours.end(), token_of(event)) != ours.end()) result.events.push_back(event);
  return result;
}

/// Thrown within this file when a statement times out on an index range lock, which SKIP LOCKED does not reveal.
struct LockWaitTimedOut {};

bool has_duplicate_event_id(std::span<const Settlement> settlements) {
  std::unordered_set<std::int64_t> ids;
  return std::any_of(settlements.begin(), settlements.end(),
                     [&](const Settlement& one) { return !ids.insert(one.token.id).second; });
}

/// Records a run of settlements that differ only in their event, with one UPDATE. Returns false if it changed fewer
/// rows than the run has, which means that at least one token is no longer valid (is "fenced").
bool write_identical_settlements(Statements& statements, backends::SettlementPointers run) {
  const Settlement& what = *run.front();
  const std::string reason = clip_reason(what.reason);
  Statement& rows = statements.get_list(backends::settle_statement_sql(statements, what), run.size());
  if (const auto charge = backends::attempt_charge_of(what)) rows.add(charge->attempts, charge->limit);
  if (backends::has_due_time(what.command)) rows.add(what.next_retry_time);
  if (is_failure(what.command)) rows.add(reason);
  rows.add_list(run, backends::event_id_of_settlement).add(what.token.version, what.token.owner);
  if (rows.run() != run.size()) return false;
  if (what.cancel_if_dead && is_failure(what.command))
    statements.named_list("cancel_dead", run.size()).add_list(run, backends::event_id_of_settlement).run();
  return true;
}

/// Returns true if the row is as the settlement would have left it. Only the holder of the token's version can have
/// done that. The columns of `outcome_rows` are id, version, publish_status, next_retry_time and fail_reason.
bool is_settled(Statements& statements, const Settlement& settlement) {
  const Query row(statements.named_list("outcome_rows", 1).add_list(std::array{settlement.token.id}));
  if (!row->next() || row->integer(1) != settlement.token.version) return false;
  const auto status = static_cast<Status>(row->integer(2));
  const bool cancelled = settlement.cancel_if_dead && status == Status::cancelled;
  if (status != transition(settlement.command).to && !cancelled) return false;
  return !is_failure(settlement.command) || row->text(4) == clip_reason(settlement.reason);
}

// Adds the failures that were applied to the history of attempts (waybill_attempt). Events that failed in the same way
// share one statement.
void record_attempts(Store& store, std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) {
  if (!store.keeps_attempts()) return;
  struct FailedAttempt {
    Command command;
    std::string_view route;
    Duration took;
    std::string_view reason;
    auto operator<=>(const FailedAttempt&) const = default;
  };
  std::map<FailedAttempt, std::vector<std::int64_t>> ids;
  for (std::size_t at = 0; at < settlements.size(); ++at) {
    const Settlement& one = settlements[at];
    if (is_failure(one.command) && statuses[at] == SettleStatus::applied)
      ids[{one.command, one.route, one.took, one.reason}].push_back(one.token.id);
  }
  for (const auto& entry : ids) {
    const FailedAttempt& failure = entry.first;
    const std::string reason = clip_reason(failure.reason);
    backends::in_parts(std::span{entry.second}, [&](std::span<const std::int64_t> part) {
      Statement& rows = store.rows().named_list("add_attempts", part.size());
      rows.add(store.table().traits().name, to_string(failure.command), failure.route);
      rows.add(failure.took.count(), reason).add_list(part).run();
      store.state_between_calls().newest_attempt_id = rows.inserted_id();
    });
  }
}

// Deletes all but the newest `Settings::attempts` rows of the history of attempts. This has its own transaction,
// because within a settlement two relays could wait for each other here.
void trim_attempts(Store& store) noexcept {
  // Trimming scans all attempts that stay, so it runs less often when more are kept.
  if (store.state_between_calls().newest_attempt_id <
      store.state_between_calls().attempt_id_at_last_trim +
          std::max<std::int64_t>(backends::kAttemptsBetweenTrims, store.settings().attempts / 16))
    return;
  try {
    if (store.state_between_calls().newest_attempt_id > store.settings().attempts)
      store.write("trim", [&] {
        const auto last = first_integer(store.rows().named("last_attempt_to_go").add(store.settings().attempts));
        if (last) store.rows().named("trim_attempts").add_id(*last).run();
      });
    store.state_between_calls().attempt_id_at_last_trim = store.state_between_calls().newest_attempt_id;
  } catch (const std::exception&) {
    // The settlements are committed already, and the next call tries again.
  }
}

// Each statement is a round trip, so equal outcomes are brought together, unless two are for the same event.
std::vector<SettleStatus> write_settlements(Store& store, std::span<const Settlement> settlements, Batching rows) {
  std::vector<const Settlement*> order = backends::pointers_to_settlements(settlements);
  if (rows == Batching::together && !has_duplicate_event_id(settlements))
    std::stable_sort(order.begin(), order.end(), [](const Settlement* a, const Settlement* b) {
      return backends::statement_key(*a) < backends::statement_key(*b);
    });
  return backends::settle_in_runs(
      settlements, order, rows, [](const Settlement&) { return backends::kMaxListPlaceholders; },
      [&](backends::SettlementPointers run) { return write_identical_settlements(store.rows(), run); });
}

/// Locks the rows of the settlements with `skip_locked`, and returns the events that others have locked.
std::set<std::int64_t> ids_locked_by_others(Store& store, std::span<const Settlement> settlements) {
  std::vector<std::int64_t> ids;
  for (const Settlement& one : settlements)
    if (one.skip_locked) ids.push_back(one.token.id);
  return store.table().try_lock_rows(ids);
}

std::vector<SettleStatus> settle_unlocked_rows(Store& store, std::span<const Settlement> settlements, Batching rows) {
  std::vector<SettleStatus> statuses = write_settlements(store, settlements, rows);
  record_attempts(store, settlements, statuses);
  store.table().write_back_settled(settlements, statuses);
  return statuses;
}

/// Returns a status for each settlement, in order. One that has `skip_locked` and whose row another transaction holds
/// is left out, and gets SettleStatus::locked.
std::vector<SettleStatus> settle_in_transaction(Store& store, std::span<const Settlement> settlements, Batching rows) {
  const std::set<std::int64_t> locked = ids_locked_by_others(store, settlements);
  if (locked.empty()) return settle_unlocked_rows(store, settlements, rows);
  const auto is_free = [&](const Settlement& one) { return !one.skip_locked || !locked.contains(one.token.id); };
  std::vector<Settlement> free;
  std::copy_if(settlements.begin(), settlements.end(), std::back_inserter(free), is_free);
  const std::vector<SettleStatus> of_free = settle_unlocked_rows(store, free, rows);
  std::vector<SettleStatus> statuses;
  auto next = of_free.begin();
  for (const Settlement& one : settlements) statuses.push_back(is_free(one) ? *next++ : SettleStatus::locked);
  return statuses;
}

/// Runs `work`. If a settlement has `skip_locked`, a lock timeout becomes LockWaitTimedOut, which is not retried.
template <class Work>
void without_lock_retry(std::span<const Settlement> settlements, Work work) {
  try {
    work();
  } catch (const ServerError& error) {
    const auto skips = [](const Settlement& one) { return one.skip_locked; };
    if (!error.traits().lock_timeout || std::none_of(settlements.begin(), settlements.end(), skips)) throw;
    throw LockWaitTimedOut{};
  }
}

/// Runs `work(batching)` in a transaction, and again row by row if some settlements turn out to be fenced.
template <class Work>
void run_settling_transaction(Store& store, const char* doing, std::span<const Settlement> settlements, Work work) {
  backends::settle_with_fallback(
      [&](Batching rows) { store.transact(doing, [&] { without_lock_retry(settlements, [&] { work(rows); }); }); });
}

// A row that is as we would have left it was settled by us. FOR UPDATE waits for a COMMIT that is still running on a
// lost connection.
SettleStatus settle_unless_already_settled(Store& store, const Settlement& settlement) {
  const std::span one(&settlement, 1);
  if (!ids_locked_by_others(store, one).empty()) return SettleStatus::locked;
  if (is_settled(store.rows(), settlement)) return SettleStatus::applied;
  return settle_unlocked_rows(store, one, Batching::one_by_one).front();
}

SettleStatus settle_in_own_transaction(Store& store, const Settlement& settlement) {
  SettleStatus status = SettleStatus::locked;
  try {
    store.write("settle", [&] {
      std::optional<ShortLockWait> brief;
      if (settlement.skip_locked) brief.emplace(store.connection());
      without_lock_retry(std::span(&settlement, 1), [&] { status = settle_unless_already_settled(store, settlement); });
    });
  } catch (const LockWaitTimedOut&) {
    return SettleStatus::locked;
  }
  return status;
}

void mark_for_separate_settling(Store& store, std::span<const Settlement> settlements) {
  std::set<std::int64_t>& apart = store.state_between_calls().ids_to_settle_separately;
  if (apart.size() > kMaxIdsToSettleSeparately) apart.clear();
  for (const Settlement& one : settlements) apart.insert(one.token.id);
}

bool must_settle_separately(Store& store, std::span<const Settlement> settlements) {
  return std::any_of(settlements.begin(), settlements.end(), [&](const Settlement& one) {
    return store.state_between_calls().ids_to_settle_separately.contains(one.token.id);
  });
}

std::vector<SettleStatus> settle_in_one_transaction(Store& store, std::span<const Settlement> settlements) {
  std::vector<SettleStatus> statuses;
  try {
    run_settling_transaction(store, "settle", settlements,
                             [&](Batching rows) { statuses = settle_in_transaction(store, settlements, rows); });
  } catch (const CommitOutcomeUnknown& lost) {
    return store.resolve_unknown_commit("settle", lost, [&] { return settle_separately(store, settlements); });
  } catch (const LockWaitTimedOut&) {
    return settle_separately(store, settlements);
  }
  return statuses;
}

}  // namespace

void detect_server_clock_change(Store& store, const ClaimResult& result) {
  Connection& connection = store.connection();
  if (!result.events.empty() && std::chrono::abs(result.events.back().update_time - connection.now()) > kClockTolerance)
    connection.invalidate_server_time();
}

// The slow path, after a COMMIT without an answer or a lock timeout. Each settlement gets its own transaction, and may
// have been recorded already. Those that are locked take this path again next time.
std::vector<SettleStatus> settle_separately(Store& store, std::span<const Settlement> settlements) {
  mark_for_separate_settling(store, settlements);  // After an exception, all their outcomes are unknown.
  std::vector<SettleStatus> statuses;
  for (const Settlement& one : settlements) statuses.push_back(settle_in_own_transaction(store, one));
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (statuses[at] != SettleStatus::locked)
      store.state_between_calls().ids_to_settle_separately.erase(settlements[at].token.id);
  return statuses;
}

// After a lost COMMIT, the committed events are recognised by their ids, and the others are inserted again.
std::vector<AppendResult> append_events(Store& store, backends::Batch batch) {
  auto results = store.write_idempotent("append", [&] {
    store.before_append(batch.events);
    return store.table().append(batch);
  });
  store.state_between_calls().change_tokens.reset();
  return results;
}

// In a cluster with several primaries, two claims of the same rows conflict, and transact() repeats the one that was
// rolled back. A claim that keeps losing is no error: it returns no events, and tells the caller to claim again.
ClaimResult claim_events(Store& store, const ClaimRequest& request) {
  ClaimResult claimed;
  int runs_in_cluster = 0;
  try {
    return store.transact("claim", [&] {
      if (store.connection().has_other_primaries()) ++runs_in_cluster;
      return claimed = claim_in_transaction(store, request);
    });
  } catch (const CommitOutcomeUnknown& lost) {
    return store.resolve_unknown_commit("claim", lost, [&] { return claim_after_lost_commit(store, claimed); });
  } catch (const StorageError& error) {
    // A node that can't catch up is also busy, but already at BEGIN, and that error is passed on.
    if (error.code() != ErrorCode::busy || runs_in_cluster < 2) throw;
    return result_of_lost_claim_race();
  }
}

// The scanner's on_event_settled() is called for each event, because the next one of its aggregate may now be claimable
// although the scanner's cursor has passed it.
std::vector<SettleStatus> settle_events(Store& store, std::span<const Settlement> settlements) {
  if (settlements.empty()) return {};
  std::vector<SettleStatus> statuses = must_settle_separately(store, settlements)
                                           ? settle_separately(store, settlements)
                                           : settle_in_one_transaction(store, settlements);
  for (const Settlement& one : settlements) store.scanner().on_event_settled(one.token.id);
  // A success can only unblock events that are already due, which the next wait sees. Other outcomes create new due
  // times, so the next wait must end at once.
  std::optional<ChangeTokens>& change_tokens = store.state_between_calls().change_tokens;
  const auto succeeds = [](const Settlement& one) { return one.command == Command::succeed; };
  if (change_tokens && std::all_of(settlements.begin(), settlements.end(), succeeds))
    change_tokens->due_events_hash = 0;
  else
    change_tokens.reset();
  trim_attempts(store);
  return statuses;
}

// Settles the last batch and claims the next one in a single transaction, which saves a commit.
ExchangeResult exchange_events(Store& store, std::span<const Settlement> settlements, const ClaimRequest& request) {
  if (must_settle_separately(store, settlements))
    return {settle_events(store, settlements), claim_events(store, request)};
  ExchangeResult result;
  bool claimed_before = false;
  try {
    run_settling_transaction(store, "exchange", settlements, [&](Batching rows) {
      result.settled = settle_in_transaction(store, settlements, rows);
      for (const Settlement& one : settlements) store.scanner().on_event_settled(one.token.id);
      // In a cluster claims often conflict but settlements hardly ever, so a repeated transaction leaves the claim out.
      const bool is_contended = std::exchange(claimed_before, true) && store.connection().has_other_primaries();
      result.claimed = is_contended ? result_of_lost_claim_race() : claim_in_transaction(store, request);
    });
  } catch (const CommitOutcomeUnknown& lost) {
    mark_for_separate_settling(store, settlements);
    store.resolve_unknown_commit("exchange", lost, [&] {
      result.claimed = claim_after_lost_commit(store, result.claimed);
      result.settled = settle_separately(store, settlements);
    });
  } catch (const LockWaitTimedOut&) {
    result = {settle_separately(store, settlements), result_of_lost_claim_race()};
  }
  trim_attempts(store);
  return result;
}

std::vector<SettleStatus> extend_leases(Store& store, std::span<const Token> tokens, Duration lease) {
  if (tokens.empty()) return {};
  return store.write("extend", [&] {
    std::vector<std::int64_t> ids;
    for (const Token& token : tokens) ids.push_back(token.id);
    // Leases are in rows() alone, so a lock on the row in a user's table does not hinder this.
    const std::set<std::int64_t> locked = try_lock_rows(store.rows(), ids);
    std::vector<Token> free(tokens.begin(), tokens.end());
    std::erase_if(free, [&](const Token& token) { return locked.contains(token.id); });
    const std::vector<Token> ours = lock_valid_tokens(store, free);
    if (!ours.empty()) {
      Statement& rows = store.rows().named_list("extend", ours.size());
      rows.add(lease.count());
      rows.add_list(ours, [](const Token& token) { return token.id; }).run();
    }
    std::vector<SettleStatus> statuses;
    for (const Token& token : tokens) {
      const bool is_ours = std::find(ours.begin(), ours.end(), token) != ours.end();
      statuses.push_back(is_ours                     ? SettleStatus::applied
                         : locked.contains(token.id) ? SettleStatus::locked
                                                     : SettleStatus::fenced);
    }
    return statuses;
  });
}

}  // namespace waybill::remote
