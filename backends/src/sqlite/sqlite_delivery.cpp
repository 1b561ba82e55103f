// Appends and claims events in a SQLite file, and settles them, that is, records the outcomes of their deliveries (see
// sqlite_operations.hpp).
//
// Two concerns shape the code. On a nearly full disk a batch may not fit, so Store::fitting() repeats a write with
// fewer events, and calls purge_for_room() if not even one fits. And the profile `device` spares flash memory: some
// commits are not synced, and the claim of a "probe" (a single event that tests whether a destination is up again) is
// written only if its outcome changes the row.
//
// Each settled event is reported to the claim scanner with on_event_settled(), because the next event of its aggregate
// may now be claimable although the scanner's cursor has passed it.

#include <sqlite3.h>

#include <algorithm>
#include <array>
#include <thread>

#include "sql/claim/settling.hpp"
#include "sql/claim/write_once_rows.hpp"
#include "sql/counters.hpp"
#include "sql/event_row.hpp"
#include "sql/owed_events.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "sqlite/sqlite_types.hpp"
#include "sqlite/sqlite_writer.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace queries = sql::sqlite;

using backends::Batching;

bool has_wal_room(Store& store, std::uint64_t incoming) {
  return store.connection().wal_bytes() + incoming <= wal_share(store.options().max_bytes);
}

// A bounded store's WAL restarts, and is truncated, with the first commit after a complete checkpoint, unless a reader
// is active. In that case the commit only makes the WAL longer, so `restarts_left` limits the attempts.
void make_wal_room(Store& store, std::uint64_t incoming, int& restarts_left) {
  const bool emptied = store.guarded("append", [&] {
    return !has_wal_room(store, incoming) && store.connection().checkpoint(store.options().busy_timeout);
  });
  if (!emptied || restarts_left == 0) return;
  --restarts_left;
  store.write("append", [&] { add_to_counter(store.rows(), "wal_restarts", 1); });
}

/// Appends only when the WAL has room for the batch within its share of max_bytes. A reader can keep the WAL from
/// starting over, so this tries at least kFewest times, and for up to kLongest, before it throws `full`.
std::vector<AppendResult> append_within_max_bytes(Store& store, backends::Batch& batch) {
  constexpr int kFewest = 3;
  constexpr Duration kLongest = std::chrono::seconds{1};
  const std::uint64_t wal_need = wal_bytes_needed(batch.events);
  if (wal_need > wal_share(store.options().max_bytes))
    throw StorageError(ErrorCode::full, "append on '" + store.options().path + "': " +
                                            (batch.events.size() == 1 ? "the event is too large"
                                                                      : std::to_string(batch.events.size()) +
                                                                            " events at once are too many") +
                                            " for max_bytes=" + std::to_string(store.options().max_bytes) +
                                            "; append fewer bytes, or raise it; nothing was written");
  const auto deadline = std::chrono::steady_clock::now() + std::min(store.options().busy_timeout, kLongest);
  int restarts_left = 6;
  Duration pause = std::chrono::milliseconds{1};
  for (int attempt = 1;; ++attempt) {
    make_wal_room(store, wal_need, restarts_left);
    auto appended = store.write_for(Purpose::append, "append", [&]() -> std::optional<std::vector<AppendResult>> {
      if (!has_wal_room(store, wal_need)) return std::nullopt;  // Others wrote meanwhile, or are reading.
      return store.table().append(batch);
    });
    if (appended) return std::move(*appended);
    if (attempt >= kFewest && std::chrono::steady_clock::now() >= deadline) break;
    std::this_thread::sleep_for(pause);
    pause = std::min<Duration>(pause * 2, std::chrono::milliseconds{50});
  }
  throw StorageError(
      ErrorCode::full,
      "append on '" + store.options().path +
          "': a reader keeps the WAL from starting over, and max_bytes=" + std::to_string(store.options().max_bytes) +
          " leaves no room behind it; end long reads and try again; nothing was written");
}

/// Checkpoints early in a store without reserved disk space, whose WAL must never fill the disk.
void checkpoint_if_disk_low(Store& store) {
  if (store.options().reserve != 0) return;
  store.guarded("append", [&] {
    Connection& connection = store.connection();
    if (connection.unmoved_wal_end() > DiskShare(connection.real_path()).longest_wal())
      connection.try_checkpoint(store.options().busy_timeout);
  });
}

/// Tries to make room for an append that the disk has refused, and returns false if it can't. An unusually large batch
/// may fit into the file but not into the WAL. Finished events are then purged and the file is shrunk, provided that
/// this can free enough.
bool free_disk_for(Store& store, std::span<const NewEvent> events) {
  const auto can_help = [&] {
    const auto largest = DiskShare(store.connection().real_path()).largest_file();
    return can_shrink(store) && static_cast<std::int64_t>(wal_bytes_needed(events)) < largest;
  };
  return store.consume_disk_full_flag() && store.guarded("append", can_help) && purge_for_room(store);
}

void record_attempt(Store& store, const Settlement& settlement, Timestamp now) {
  const std::string reason = clip_reason(settlement.reason);
  Statement& row = store.rows().get(queries::add_attempt);
  row.add(settlement.token.id, store.table().traits().name, now, to_string(settlement.command), settlement.route);
  row.add(settlement.took.count(), reason).run();
  const std::int64_t newest = row.inserted_id();
  if (newest % backends::kAttemptsBetweenTrims == 0 && newest > store.options().attempts)
    store.rows().get(queries::trim_attempts).add(newest - store.options().attempts).run();
}

/// Returns whether claims may stay unsynced: a power cut that loses one also ends its owner. They may not where the
/// claim's time is a replay position, which subscribers remember.
bool may_leave_claims_unsynced(Store& store) {
  return store.options().profile == SqliteProfile::device &&
         store.guarded("claim", [&] { return !store.session().replay_index.exists(store.connection().statements()); });
}

/// Returns true if producers write the very rows that are claimed, so that no search has to register them.
bool producers_write_claimed_rows(Store& store) { return store.table().traits().has_external_writers; }

/// Decides whether a commit is synced at once. A single success may wait for the next commit's sync, provided that the
/// previous unsynced success is on disk. A power cut then repeats at most one event. That holds if this event is newer
/// than all that existed at the previous one, because its append has synced the WAL since.
Sync sync_mode_for(Store& store, std::span<const Settlement> settlements) {
  if (settlements.size() > 1 || !may_leave_claims_unsynced(store)) return Sync::now;
  if (settlements.empty()) return Sync::later;
  const Settlement& lone = settlements.front();
  const bool may_defer_sync = lone.command == Command::succeed && producers_write_claimed_rows(store) &&
                              lone.token.id > store.session().deferred.newest_id_at_unsynced_settlement;
  return may_defer_sync ? Sync::later : Sync::now;
}

/// Runs `work`, which records these settlements, in one write transaction.
template <class Work>
auto in_delivery_transaction(Store& store, Purpose purpose, const char* doing, std::span<const Settlement> settlements,
                             Work work) {
  const Sync sync = sync_mode_for(store, settlements);
  auto result = store.write_for(purpose, doing, work, sync);
  if (sync == Sync::later && !settlements.empty())
    store.session().deferred.newest_id_at_unsynced_settlement = store.session().high_water_mark.value();
  return result;
}

/// Handles the settlement of a probe whose claim was never written. Returns true if the event is released unchanged, so
/// that nothing needs writing. Otherwise it writes the claim now, unless another owner had the event meanwhile.
bool settle_unwritten_probe(Store& store, const Settlement& settlement) {
  const std::optional<DeferredWrites::UnwrittenClaim>& probe = store.session().deferred.unwritten_claim;
  if (!probe || probe->token != settlement.token) return false;
  const Token& token = probe->token;
  const std::optional<Event> row = first_event(store.rows().get(queries::find_by_id).add(token.id));
  if (!row || row->version != token.version - 1) return false;
  if (settlement.command == Command::release && settlement.next_retry_time == row->next_retry_time) return true;
  Statement& claim = store.rows().get(queries::claim_rows);
  claim.add(token.owner, probe->claimed_state.lock_until, probe->claimed_state.last_publish_time)
      .add_list(std::array{token.id})
      .run();
  return false;
}

SettleStatus settle_one(Store& store, const Settlement& settlement, Timestamp now) {
  if (settle_unwritten_probe(store, settlement)) return SettleStatus::applied;
  const Token& token = settlement.token;
  Statement& row = store.rows().get(backends::settle_statement_sql(store.rows(), settlement));
  const std::string reason = store.reserve().reason_to_keep(settlement.reason, token.owner);
  row.add(token.id, token.version, token.owner, now);
  if (settlement.command != Command::succeed) row.add(settlement.next_retry_time);
  if (settlement.command != Command::succeed && settlement.command != Command::release) row.add(reason);
  if (const auto charge = backends::attempt_charge_of(settlement)) row.add(charge->attempts, charge->limit);
  // Another program may have left a leased row with a version or an owner that no token could match.
  if (settlement.command == Command::expire) repair_token_columns(store.rows(), token.id);
  if (row.run() == 0) return SettleStatus::fenced;
  if (is_failure(settlement.command) && store.keeps_attempts()) record_attempt(store, settlement, now);
  if (settlement.cancel_if_dead) store.rows().get(queries::cancel_dead).add(token.id, now).run();
  store.scanner().on_event_settled(token.id);
  return SettleStatus::applied;
}

bool record_successes_in_one_update(Store& store, backends::SettlementPointers run, Timestamp now) {
  const Token& token = run.front()->token;
  Statement& rows = store.rows().get(update_for(store.rows(), queries::settle_succeed_rows, run.size()));
  if (rows.add_list(run, backends::event_id_of_settlement).add(token.version, token.owner, now).run() != run.size())
    return false;
  for (const Settlement* settlement : run) store.scanner().on_event_settled(settlement->token.id);
  return true;
}

std::vector<SettleStatus> settle_in_transaction(Store& store, std::span<const Settlement> settlements, Batching rows) {
  store.reserve().expect_rows(settlements.size());
  const Timestamp time = store.now();
  const auto longest = [](const Settlement& one) -> std::size_t {
    return one.command == Command::succeed ? SIZE_MAX : 1;
  };
  std::vector<SettleStatus> statuses = backends::settle_in_runs(
      settlements, backends::pointers_to_settlements(settlements), rows, longest, [&](auto run) {
        return run.size() > 1 ? record_successes_in_one_update(store, run, time)
                              : settle_one(store, *run.front(), time) == SettleStatus::applied;
      });
  store.table().write_back_settled(settlements, statuses);
  return statuses;
}

// SQLite's unique index treats a text and a BLOB with the same bytes as different event numbers. This handles the later
// of two such events as append() would: a duplicate is cancelled, and a conflict becomes dead.
void resolve_text_blob_duplicates(Store& store, ClaimResult& claimed) {
  if (claimed.events.empty() || !has_byte_numbers(store.rows())) return;
  const auto set_aside = [&](const Event& event) {
    const std::optional<Event> twin =
        first_event(store.rows().get(queries::earlier_twin).add(event.id, event.event_no));
    if (!twin) return false;
    const bool same = content_difference(*twin, event).empty();
    const std::string reason = std::string(same ? "duplicate of" : "conflict with") + " event " +
                               std::to_string(twin->id) + ": the same event_no, once as text and once as BLOB";
    (void)settle_one(store, {token_of(event), Command::reject, std::nullopt, reason, same}, store.now());
    if (!same) claimed.dead.emplace_back(event).fail_reason = reason;
    return true;
  };
  if (std::erase_if(claimed.events, set_aside) != 0) claimed.more = true;
}

/// Returns true if nothing can become claimable until somebody commits, so that the relay may sleep without a timer.
/// That takes an empty claim, no future due time, no lease that could expire, and no rows that have to be searched for
/// or looked at again.
bool needs_commit_for_new_work(Store& store, const ClaimResult& claimed) {
  return claimed.events.empty() && !claimed.more && !claimed.next_due && !claimed.rescan_in &&
         producers_write_claimed_rows(store) && !store.scanner().has_passed_rows() &&
         !first_integer(store.rows().get(queries::expired).add(Timestamp::max(), 1));
}

// `writes` is false for a probe whose claim is only kept in memory. SQLite's data_version changes with each commit of
// another connection, and total_changes with each row that this one writes. Together they tell the scanner whether any
// row can have changed since the last claim.
ClaimResult claim_in_transaction(Store& store, const ClaimRequest& request) {
  store.scanner().set_rows_to_skip(store.refused_row_state());
  const bool writes =
      !(request.probe && request.limit == 1 && producers_write_claimed_rows(store) && may_leave_claims_unsynced(store));
  // Nobody else can commit while we hold the write lock: what comes after this is new.
  const std::int64_t version = store.connection().data_version();
  const bool has_foreign_commit = version != store.session().data_version_at_last_claim;
  if (has_foreign_commit) store.table().on_external_commit();
  if (has_foreign_commit) store.scanner().note_commit();
  ClaimResult result = store.table().claim(request, [&] {
    // The changes are counted only here, to include the rows that an adopted table has just registered.
    const int changes = sqlite3_total_changes(store.connection().handle());
    if (std::exchange(store.session().total_changes_at_last_claim, changes) != changes || has_foreign_commit)
      store.scanner().note_change();
    return store.scanner().claim(request, store.now(), writes);
  });
  if (!writes && !result.events.empty()) {
    store.session().deferred.unwritten_claim =
        DeferredWrites::UnwrittenClaim{token_of(result.events.front()), result.events.front()};
    store.scanner().on_event_settled(result.events.front().id);
  }
  if (producers_write_claimed_rows(store)) resolve_text_blob_duplicates(store, result);
  backends::queue_unoffered_claimed_events(store.table(), result.events);
  result.at_rest = needs_commit_for_new_work(store, result);
  store.session().data_version_at_last_claim = version;
  return result;
}

/// Creates the index that a claim in aggregate order needs, if that is missing (sqlite_order_index.hpp). Only the
/// claims of a write-once relay have a restriction, and those may put off the full index.
void prepare_claim(Store& store, const ClaimRequest& request) {
  // A store with max_bytes may have no room for the index later.
  const bool may_defer = request.restriction != nullptr && store.options().max_bytes == 0;
  const auto is_missing = [&] { return store.scanner().order_index().is_missing(request.ordering, may_defer); };
  if (!store.guarded("claim", is_missing)) return;
  store.fitting(1, purge_for_room,
                [&](std::size_t) { store.write("claim", [&] { store.scanner().order_index().create(); }); });
  store.scanner().order_index().note_created();
}

/// Calls `step` for all items, in as few parts as the disk has room for.
template <class Item, class Step>
std::vector<SettleStatus> settle_in_parts_that_fit(Store& store, std::span<const Item> items, Step step) {
  std::vector<SettleStatus> statuses;
  for (std::size_t most = items.size(); statuses.size() < items.size(); most *= 2)
    most = store.fitting(std::min(most, items.size() - statuses.size()), purge_for_room, [&](std::size_t count) {
      const std::vector<SettleStatus> part = step(items.subspan(statuses.size(), count));
      statuses.insert(statuses.end(), part.begin(), part.end());
    });
  return statuses;
}

}  // namespace

std::vector<AppendResult> append_events(Store& store, backends::Batch batch) {
  store.reload_rules();
  const Bounds bounds = store.guarded("append", [&] { return store.bounds(); });
  for (;;) {
    try {
      if (bounds.any()) checkpoint_if_disk_low(store);
      auto results = bounds.max_bytes != 0
                         ? append_within_max_bytes(store, batch)
                         : store.write_for(Purpose::append, "append", [&] { return store.table().append(batch); });
      store.session().changed_since_last_claim = true;
      return results;
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::full || !bounds.any() || !free_disk_for(store, batch.events)) throw;
    }
  }
}

std::size_t room_for_events(Store& store, std::size_t payload_bytes) {
  if (!store.guarded("append", [&] { return store.bounds().any(); })) return SIZE_MAX;
  return store.read("append",
                    [&] { return event_capacity_left(store.table().upkeep(), store.bounds(), payload_bytes); });
}

// If the disk had room only for a smaller claim, the next one starts a quarter above what has fitted.
ClaimResult claim_events(Store& store, const ClaimRequest& request) {
  prepare_claim(store, request);
  ClaimResult result;
  ClaimRequest part = request;
  const std::size_t room = store.guarded("claim", [&] { return store.session().claim_limit_on_full_disk; });
  const std::size_t fitted = store.fitting(std::min(request.limit, room), purge_for_room, [&](std::size_t most) {
    part.limit = most;
    result =
        in_delivery_transaction(store, Purpose::change, "claim", {}, [&] { return claim_in_transaction(store, part); });
  });
  store.session().claim_limit_on_full_disk = fitted < request.limit ? fitted + fitted / 4 + 1 : SIZE_MAX;
  store.session().changed_since_last_claim = false;
  return result;
}

std::vector<SettleStatus> settle_events(Store& store, std::span<const Settlement> settlements) {
  if (settlements.empty()) return {};
  auto statuses = settle_in_parts_that_fit(store, settlements, [&](std::span<const Settlement> part) {
    return backends::settle_with_fallback([&](Batching rows) {
      return in_delivery_transaction(store, Purpose::settle, "settle", part,
                                     [&] { return settle_in_transaction(store, part, rows); });
    });
  });
  store.session().changed_since_last_claim = true;
  return statuses;
}

// Settles the last batch and claims the next one in a single transaction. On a disk that is too full for that, they are
// done `apart`, where each can be split further.
ExchangeResult exchange_events(Store& store, std::span<const Settlement> settlements, const ClaimRequest& request) {
  prepare_claim(store, request);
  const auto apart = [&]() -> ExchangeResult {
    if (settlements.empty()) return {{}, claim_events(store, request)};
    // The claim is left to the next call: if it failed here, the caller would not learn what was settled.
    ExchangeResult half{settle_events(store, settlements), {}};
    half.claimed.more = true;
    return half;
  };
  if (store.guarded("exchange", [&] { return store.session().claim_limit_on_full_disk; }) < request.limit)
    return apart();
  ExchangeResult result;
  try {
    result = backends::settle_with_fallback([&](Batching rows) {
      return in_delivery_transaction(store, Purpose::change, "exchange", settlements, [&] {
        ExchangeResult both;
        both.settled = settle_in_transaction(store, settlements, rows);
        both.claimed = claim_in_transaction(store, request);
        return both;
      });
    });
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::full || !store.consume_disk_full_flag()) throw;
    return apart();
  }
  store.session().changed_since_last_claim = false;
  return result;
}

// Marks events as succeeded that a write-once relay has delivered without a claim. With `purge`, a store without
// subscriptions removes them instead. That raises `rollup_turn`, so that a rollup which has already read the table
// discards its result.
std::vector<SettleStatus> complete_events(Store& store, std::span<const Completion> events, bool purge) {
  const auto rollup_cursor = [&] {
    add_to_counter(store.rows(), "rollup_turn", 1);
    return counter(store.rows(), "rollup_cursor");
  };
  return settle_in_parts_that_fit(store, events, [&](std::span<const Completion> part) {
    // When to sync depends only on whether this is one success, and of which event.
    const std::vector<Settlement> successes(std::min<std::size_t>(part.size(), 2),
                                            {{part.front().id, 0, {}}, Command::succeed, std::nullopt, {}});
    return in_delivery_transaction(store, Purpose::settle, "settle", successes, [&] {
      store.reserve().expect_rows(part.size());
      return backends::complete_rows(store.table(), update_for(store.rows(), queries::complete_rows, part.size()), part,
                                     purge ? backends::RollupCursor(rollup_cursor) : nullptr);
    });
  });
}

std::vector<SettleStatus> extend_leases(Store& store, std::span<const Token> tokens, Duration lease) {
  return settle_in_parts_that_fit(store, tokens, [&](std::span<const Token> part) {
    return store.write("extend", [&] {
      std::vector<SettleStatus> statuses;
      const Timestamp time = store.now();
      for (const Token& token : part) {
        Statement& row = store.rows().get(queries::extend);
        row.add(token.id, token.version, token.owner, time, time + lease);
        statuses.push_back(row.run() == 0 ? SettleStatus::fenced : SettleStatus::applied);
      }
      return statuses;
    });
  });
}

}  // namespace waybill::sqlite
