// Implements RefusedRowHandler, which keeps an outbox row that the database refuses to update (because of a constraint
// or a trigger, say) from holding up the others. A refused batch is halved until the row is found. Claims then skip
// that row, and try it again from time to time.
//
// The store's RefusedRowState connects this class with the claims: `skipped_ids` are the rows that they must skip, and
// `last_claim_written_ids` are the rows that the last claim tried to update. One refused row is also recorded in a
// note, so that `doctor` can report it from another process. An "adopted" table is an application's existing
// table, which deals with most refusals itself (adopted_store.cpp).

#include "sql/claim/refused_rows.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "core/internal/notes.hpp"
#include "sql/event_row.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::backends {
namespace {

/// More refused rows than this are a fault of the table, and the error is passed on.
constexpr std::size_t kMaxSkippedRows = 10'000;
constexpr std::chrono::seconds kRefusedRowRetryInterval{1};
constexpr std::size_t kMaxLoggedRefusedRows = 10;
constexpr std::chrono::minutes kLogAgainAfter{10};
constexpr const char* kRefusalAdvice =
    "correct the row, or the constraint or trigger that refuses it; a relay then goes on with it by itself";

std::optional<Event> read_event_by_id(OpenStore& store, std::int64_t id) {
  return store.read("find",
                    [&] { return first_event(store.rows().named_list("read_unclaimed", 1).add_list(std::array{id})); });
}

/// Returns the row's id, status and version, which precede the database's reason in the note.
std::string row_state_prefix(const Event& row) {
  return std::to_string(row.id) + " " + std::string(to_string(row.publish_status)) + " " + std::to_string(row.version) +
         ": ";
}

std::string refusal_text(const Event& row, std::string_view why) {
  return "the database refuses to change the row of event " + row.event_no + " (" + std::string(why) + ")";
}

}  // namespace

std::optional<std::string> RefusedRowHandler::run_catching_refusal(const std::function<void()>& work) {
  try {
    work();
    return std::nullopt;
  } catch (const StorageError& error) {
    // After SQLite's RAISE(ROLLBACK), an adopted table needs the same call again, and then deals with the row itself.
    const bool is_refusal =
        dynamic_cast<const RowRefusedError*>(&error) != nullptr || (error.code() == ErrorCode::invalid && !is_adopted_);
    if (!is_refusal || retry_queue_.size() >= kMaxSkippedRows) throw;
    return error.what();
  }
}

template <class Item, class Refused>
std::vector<SettleStatus> RefusedRowHandler::write_bisecting(std::span<const Item> items, const Write<Item>& write,
                                                             Refused refused) {
  std::vector<SettleStatus> statuses;
  for (std::size_t most = items.size(); statuses.size() < items.size();) {
    const auto part = items.subspan(statuses.size(), std::min(most, items.size() - statuses.size()));
    const std::optional<std::string> why = run_catching_refusal([&] {
      const std::vector<SettleStatus> written = write(part);
      statuses.insert(statuses.end(), written.begin(), written.end());
    });
    if (why && part.size() == 1) statuses.push_back(refused(part.front(), *why));
    most = why ? (part.size() + 1) / 2 : 2 * part.size();
  }
  return statuses;
}

ClaimRequest RefusedRowHandler::begin_claim(ClaimRequest request) {
  release_for_retry();
  store_.refused_row_state().last_claim_written_ids.clear();
  request.limit = std::min(request.limit, claim_limit_);
  return request;
}

// After a claim that succeeded, doubles a reduced claim size if the claim filled it, and otherwise lifts the limit.
// While rows are skipped, it tells the relay to come back for their next try.
void RefusedRowHandler::end_claim(const ClaimRequest& request, ClaimResult& result) {
  const bool was_cut = claim_limit_ < request.limit && result.events.size() == claim_limit_;
  result.more = result.more || was_cut;
  claim_limit_ = was_cut ? 2 * claim_limit_ : SIZE_MAX;
  if (retry_queue_.empty()) return;
  result.at_rest = false;
  result.rescan_in = std::min<Duration>(result.rescan_in.value_or(kRefusedRowRetryInterval), kRefusedRowRetryInterval);
}

// A claim chooses its own rows, so it can't be split like a list. After a refusal this returns no events, and either
// skips the one suspect row or halves the size of the next claim, until one suspect is left.
ClaimResult RefusedRowHandler::claim(const ClaimRequest& request) {
  if (is_adopted_) return writes_.claim(request);  // The ids of its new rows do not outlast a rollback.
  if (scope_of(request) == ClaimRestriction::Scope::listed) return claim_listed(request);
  ClaimResult result;
  const std::vector<std::int64_t>& written = store_.refused_row_state().last_claim_written_ids;
  const std::optional<std::string> why = run_catching_refusal([&] { result = writes_.claim(begin_claim(request)); });
  if (!why) {
    end_claim(request, result);
    return result;
  }
  if (written.empty()) throw StorageError(ErrorCode::invalid, *why);
  // A row that was refused before is the likely cause. If it is not, it only waits for its next turn.
  std::vector<std::int64_t> suspects = written;
  if (suspects.size() > 1) std::erase_if(suspects, [&](std::int64_t id) { return !retrying_ids_.contains(id); });
  if (suspects.size() == 1)
    skip_row(suspects.front(), *why);
  else
    claim_limit_ = written.size() / 2;
  result.more = true;
  return result;
}

// Claims the ids that the request lists. Such a list can be halved, so the statuses are only there for
// write_bisecting().
ClaimResult RefusedRowHandler::claim_listed(const ClaimRequest& request) {
  release_for_retry();
  std::vector<std::int64_t> ids = request.restriction->ids;
  std::erase_if(ids, [&](std::int64_t id) { return store_.refused_row_state().skipped_ids.contains(id); });
  ClaimRestriction some = *request.restriction;
  ClaimRequest part = request;
  part.restriction = &some;
  ClaimResult all;
  const auto claim_some = [&](std::span<const std::int64_t> listed) {
    some.ids.assign(listed.begin(), listed.end());
    ClaimResult result = writes_.claim(part);
    std::move(result.events.begin(), result.events.end(), std::back_inserter(all.events));
    std::move(result.dead.begin(), result.dead.end(), std::back_inserter(all.dead));
    all.more = all.more || result.more;
    return std::vector(listed.size(), SettleStatus::applied);
  };
  (void)write_bisecting<std::int64_t>(ids, claim_some, [&](std::int64_t id, const std::string& why) {
    skip_row(id, why);
    return SettleStatus::locked;
  });
  return all;
}

ExchangeResult RefusedRowHandler::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  if (settlements.empty()) return {{}, claim(request)};
  ExchangeResult result;
  if (!run_catching_refusal([&] { result = writes_.exchange(settlements, begin_claim(request)); })) {
    end_claim(request, result.claimed);
    return result;
  }
  // The claim is left to the next call: if it failed here, the caller would not learn what was settled.
  result.claimed.more = true;
  result.settled = settle(settlements);
  // A store may have committed the settlements before its claim was refused. Repeating them then gives `fenced`, which
  // is corrected if the row has the settlement's version and the status that it leads to.
  auto status = result.settled.begin();
  for (const Settlement& one : settlements) {
    if (*status == SettleStatus::fenced) {
      const std::optional<Event> row = read_event_by_id(store_, one.token.id);
      if (row && row->version == one.token.version && row->publish_status == transition(one.command).to)
        *status = SettleStatus::applied;
    }
    ++status;
  }
  return result;
}

std::vector<SettleStatus> RefusedRowHandler::settle(std::span<const Settlement> settlements) {
  return write_bisecting(settlements, writes_.settle, [&](const Settlement& one, const std::string& why) {
    return handle_refused_settlement(one, why);
  });
}

SettleStatus RefusedRowHandler::handle_refused_settlement(const Settlement& settlement, const std::string& why) {
  if (settlement.command == Command::succeed) {
    Settlement dead = settlement;
    dead.command = Command::reject;
    dead.reason = "it was delivered, but the table refuses the new state of the row: " + why;
    SettleStatus status = SettleStatus::fenced;
    if (!run_catching_refusal([&] { status = writes_.settle({&dead, 1}).front(); })) {
      if (log_ && status == SettleStatus::applied)
        log_(LogLevel::warning, "event " + std::to_string(dead.token.id) + " is dead: " + dead.reason);
      return status;
    }
  }
  skip_row(settlement.token.id, why);
  return SettleStatus::fenced;
}

std::vector<SettleStatus> RefusedRowHandler::extend(std::span<const Token> tokens, const Write<Token>& write) {
  return write_bisecting(tokens, write, [](const Token&, const std::string&) { return SettleStatus::locked; });
}

std::vector<SettleStatus> RefusedRowHandler::complete(std::span<const Completion> events,
                                                      const Write<Completion>& write) {
  release_for_retry();
  const auto refused = [&](const Completion& event, const std::string& why) {
    skip_row(event.id, why);
    return SettleStatus::fenced;
  };
  if (retry_queue_.empty()) return write_bisecting(events, write, refused);
  std::vector<Completion> tried;
  std::vector<std::size_t> places;
  for (std::size_t at = 0; at < events.size(); ++at) {
    if (store_.refused_row_state().skipped_ids.contains(events[at].id)) continue;
    tried.push_back(events[at]);
    places.push_back(at);
  }
  std::vector<SettleStatus> statuses(events.size(), SettleStatus::fenced);
  auto place = places.begin();
  for (const SettleStatus status : write_bisecting<Completion>(tried, write, refused)) statuses[*place++] = status;
  return statuses;
}

std::vector<ExpiredLease> RefusedRowHandler::list_expired_leases(
    std::size_t limit, const std::function<std::vector<ExpiredLease>(std::size_t)>& find_expired) {
  release_for_retry();
  std::vector<ExpiredLease> leases =
      find_expired(std::max(limit, limit + retry_queue_.size()));  // The sum may overflow.
  std::erase_if(leases,
                [&](const ExpiredLease& one) { return store_.refused_row_state().skipped_ids.contains(one.token.id); });
  if (leases.size() > limit) leases.resize(limit);
  return leases;
}

// Lets claims see some skipped rows again, at most once a second. Each refusal is an error in the server's log, so it
// begins with one row, and doubles the number for as long as none is refused.
void RefusedRowHandler::release_for_retry() {
  if (!has_refused_rows()) return;
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now < next_retry_at_) return;
  next_retry_at_ = now + kRefusedRowRetryInterval;
  if (id_in_note_ && retrying_ids_.contains(*id_in_note_)) id_in_note_.reset();
  retrying_ids_.clear();
  for (; !retry_queue_.empty() && retrying_ids_.size() < next_retry_size_; retry_queue_.pop_front()) {
    store_.refused_row_state().skipped_ids.erase(retry_queue_.front());
    retrying_ids_.insert(retry_queue_.front());
  }
  next_retry_size_ = std::min(2 * next_retry_size_, kMaxSkippedRows);
}

void RefusedRowHandler::skip_row(std::int64_t id, const std::string& why) {
  retrying_ids_.erase(id);
  next_retry_size_ = 1;
  next_retry_at_ = std::chrono::steady_clock::now() + kRefusedRowRetryInterval;
  if (store_.refused_row_state().skipped_ids.insert(id).second) retry_queue_.push_back(id);
  try {
    report_refusal(id, why);
  } catch (const StorageError&) {
    // The caller must still learn the statuses of the other rows. The next refusal is reported instead.
  }
}

void RefusedRowHandler::report_refusal(std::int64_t id, const std::string& why) {
  if (const SteadyTime now = std::chrono::steady_clock::now(); now >= log_again_at_) {
    logged_ids_.clear();
    log_again_at_ = now + kLogAgainAfter;
  }
  const bool logs = log_ && logged_ids_.size() < kMaxLoggedRefusedRows && logged_ids_.insert(id).second;
  if (!logs && id_in_note_ && id_in_note_ != id) return;
  const std::optional<Event> row = read_event_by_id(store_, id);
  if (!row) return;
  if (logs) log_(LogLevel::error, refusal_text(*row, why) + "; other events go on -> " + kRefusalAdvice);
  if (id_in_note_ && id_in_note_ != id) return;
  const std::string note = row_state_prefix(*row) + clip_reason(why);
  if (notes::kRefusedRow.find(store_) != note) notes::kRefusedRow.write(store_, note);
  id_in_note_ = id;
}

std::vector<Finding> RefusedRowHandler::findings() {
  try {
    const std::optional<std::string> note = notes::kRefusedRow.find(store_);
    if (!note) return {};
    const std::optional<Event> row = read_event_by_id(store_, std::strtoll(note->c_str(), nullptr, 10));
    if (!row || !note->starts_with(row_state_prefix(*row))) return {};
    const std::string_view why = std::string_view(*note).substr(row_state_prefix(*row).size());
    return {{Finding::Level::error, "refused-row", refusal_text(*row, why) + ", and perhaps others", kRefusalAdvice}};
  } catch (const StorageError& error) {
    // A database user may have privileges on the events alone, and other findings report a damaged table.
    if (waiting_helps(error.code())) throw;
    return {};
  }
}

}  // namespace waybill::backends
