// Implements AdoptedStore, which claims, finds, appends and purges the events of an application's existing ("adopted")
// table. Its later parts search for new rows, and write their state back.
//
// The table lacks the columns for leases and retries. So each new row is "registered": it gets a row in Waybill's
// delivery table, on which the statements of rows_ run, and is claimed from there. If the table has no status column,
// copies_ is set, and table_ is a table of copies that a trigger fills. The statements named adopted_… are in
// adopted.sql. In them `t` is table_ and `d` the delivery table; adopted_table.cpp explains the
// placeholders, such as {link}, which joins the two.

#include "features/adopted/adopted_store.hpp"

#include <algorithm>
#include <iterator>
#include <limits>

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_filters.hpp"
#include "features/adopted/adopted_key_reuse.hpp"
#include "features/adopted/adopted_order.hpp"
#include "sql/claim/repetitions.hpp"
#include "sql/counters.hpp"
#include "sql/event_row.hpp"
#include "sql/findings.hpp"
#include "sql/owed_events.hpp"
#include "sql/referenced_rows.hpp"
#include "sql/removal_scope.hpp"

namespace waybill::backends {
namespace {

constexpr Pacing kFullScanPacing{10, std::chrono::milliseconds{200}, std::chrono::seconds{5}};
constexpr Pacing kReplacedRowCheckPacing{10, Duration{0}, std::chrono::seconds{5}};
constexpr std::size_t kRowsValidatedAtStart = 1000;
constexpr std::size_t kAggregateSearchPageRows = 1000;
constexpr std::size_t kMaxIdsWithoutFanOutRecord = 10000;

std::vector<KeyValue> read_key(const Statement& row) {
  std::vector<KeyValue> key;
  for (int column = 0; column < row.columns(); ++column) {
    const Statement::Type type = row.type(column);
    key.push_back({type, std::string(row.text(column))});
  }
  return key;
}

/// Describes one row of the query `adopted_bad_rows`: a problem, how many rows have it, and the key of one of them.
std::string describe_invalid_rows(const Statement& row) {
  const std::string which = row.integer(1) == 1 ? "the row" : std::to_string(row.integer(1)) + " rows, as that";
  return std::string(row.text(0)) + " in " + which + " with key " + row.optional_text(2).value_or("NULL");
}

/// Returns whether the first unfinished rows include one that no relay will find, as with a NULL status. Other invalid
/// rows become dead events, but these show in no count.
bool has_undiscoverable_rows(Statements& statements, const AdoptedTable& table) {
  if (table.render("{or_unset}").empty() && !table.maps_field("deleted")) return false;
  const auto query =
      statements.prepare(table.render(expand_placeholders(statements.text("adopted_bad_rows"), {{"flaw", "NULL"}})));
  return first_text(query->add(kRowsValidatedAtStart)).has_value();
}

constexpr std::size_t kMinRegistrationChunk = 1000;
constexpr std::size_t kMaxRegistrationChunk = 10000;
/// A delivered event keeps its delivery row this long, so that a relay can still look up the outcome of a COMMIT whose
/// answer was lost, or find the next event of its aggregate.
constexpr std::chrono::seconds kDeliveredRowRetention{5};
constexpr std::size_t kMostRowsReread = 20'000;
constexpr std::size_t kMaxRowsPerCleanup = 5000;

}  // namespace

AdoptedStore::AdoptedStore(const Driver& driver, InitializedTable served, OpenOptions setting)
    : Table({.name = served.note_scope,
             .archive = served.table.has_archive(),
             .bounded = setting.has_size_limits && served.table.has_archive(),  // other tables are the user's
             .has_external_writers = false,
             .search_writes = true,
             .signed_ids = served.table.has_signed_ids(),
             .assigns_ids_on_discovery = !served.table.key_is_id()}),
      table_(std::move(served.table)),
      filter_findings_(std::move(served.findings)),
      copies_(std::move(served.copies)),
      log_(std::move(setting.log)),
      full_scan_pacer_(kFullScanPacing, stopwatch_of(setting.clock)),
      replaced_row_check_pacer_(kReplacedRowCheckPacing, stopwatch_of(setting.clock)),
      rows_(driver, table_.delivery_table_texts()),
      upkeep_(driver, table_.upkeep_texts(served.note_scope)) {
  if (!setting.writable) return;
  // The UPDATE is prepared here, so that a column that can't be written is reported when the store is opened.
  (void)rows_.get_list(query_text("adopted_show"), 1);
  if (!driver.text("adopted_try_show").empty()) named_statement("adopted_try_show").run();
  if (setting.has_size_limits && !traits().bounded && log_)
    log_(LogLevel::warning,
         "max_events and max_bytes do not hold for " + table_.name() + ", which your own programs fill");
}

Statements& AdoptedStore::view(View which) {
  if (!views_.contains(which)) views_.try_emplace(which, rows_.driver(), table_.view_texts(which));
  return views_.at(which);
}

std::optional<Table::ApplicationTable> AdoptedStore::existing() const {
  if (table_.has_archive()) return std::nullopt;
  if (copies_) return ApplicationTable{copies_->original_facts().name, copies_->key().front(), true};
  const char* status = table_.maps_field("publish_status") ? "publish_status" : "published_time";
  return ApplicationTable{table_.facts().name, table_.model().columns.at(status), false};
}

Statements& AdoptedStore::require(Use use) {
  table_.require(use);
  return upkeep_;
}

std::string_view AdoptedStore::query_text(std::string_view name) {
  std::string& kept = rendered_sql_by_name_[name];
  if (kept.empty()) kept = table_.render(rows_.text(name));
  return kept;
}

Statement& AdoptedStore::finished_rows_query(std::string_view name, const KeyBounds& range, Timestamp before,
                                             std::size_t limit) {
  // `free` is the condition that no subscription needs the event, and is empty without subscriptions. If the key is not
  // the id, the id has to be looked up in the delivery table, and a row that has no delivery row is free.
  std::string free = not_needed_condition(*this, table_.key_is_id() ? "{kept_key}" : "d.id");
  if (!free.empty() && !table_.key_is_id())
    free = "(SELECT 1 FROM {delivery} AS d WHERE {link} AND NOT (" + free + ")) IS NULL";
  // The row with the highest key stays. Otherwise a new row could get that key, and the subscriptions would take the
  // old event's fan-out record for a sign that they have seen the new one.
  if (!free.empty() && table_.key_is_id() && rows_.driver().dialect->traits().reuses_highest_key)
    free += " AND {key} < (SELECT max({key_name}) FROM {source})";
  free = excluding(table_.render(free), copies_ ? copies_->referenced_original_condition()
                                                : referenced_condition(rows_, table_.facts().name));
  return bind_key_range_query(*this, {rows_, query_text(name), free, table_.range_key_columns()}, range, before, limit);
}

Statement* AdoptedStore::finish_times_query(const KeyBounds& range, std::size_t limit) {
  if (traits().archive) return nullptr;
  table_.require_finished_time();
  return &bind_key_range_query(*this, {rows_, query_text("adopted_finish_times"), {}, table_.range_key_columns()},
                               range, {}, limit);
}

std::optional<std::vector<std::int64_t>> AdoptedStore::ids_without_fan_out_record() {
  if (!table_.key_is_id()) return std::nullopt;
  return integers(named_statement("adopted_unmarked").add(traits().name, kMaxIdsWithoutFanOutRecord));
}

std::optional<Timestamp> AdoptedStore::latest_change_time() {
  constexpr std::chrono::hours kFarthestZone{14};  // its writers may use their local time
  const std::optional<Timestamp> time = first_time(named_statement("adopted_latest_change"));
  return time && *time > Timestamp{} ? std::optional(*time - kFarthestZone) : std::nullopt;
}

std::size_t AdoptedStore::count_finished(const KeyBounds& range, Timestamp before, std::size_t most) {
  table_.require_finished_time();
  return static_cast<std::size_t>(
      first_integer(finished_rows_query("adopted_count_finished", range, before, most)).value_or(0));
}

// The search locks what it finds, so a row that was set to pending meanwhile is not among it.
std::size_t AdoptedStore::remove_finished(const KeyBounds& range, Timestamp before, std::size_t limit) {
  table_.require_finished_time();
  if (has_subscriptions(rows_, traits().name)) lock_subscriptions(*this);  // No replay may queue a row meanwhile.
  std::vector<std::vector<KeyValue>> keys =
      rows_of(finished_rows_query("adopted_finished", range, before, limit), read_key);
  if (copies_) {
    std::vector<std::int64_t> ids;
    for (const std::vector<KeyValue>& key : keys) ids.push_back(std::stoll(key.front().text));
    // Waiting for a row that the application holds would hold up all subscriptions, whose lock this transaction has.
    const std::set<std::int64_t> locked = copies_->try_lock_originals(ids);
    std::erase_if(ids, [&](std::int64_t id) { return locked.contains(id); });
    std::erase_if(keys, [&](const auto& key) { return locked.contains(std::stoll(key.front().text)); });
    copies_->remove_originals(ids);
  }
  std::vector<std::string> firsts;
  for (const std::vector<KeyValue>& key : keys) firsts.push_back(key.front().text);
  if (rows_.driver().list_places && table_.key().size() == 1) {
    rows_.remove(query_text("adopted_delete"), firsts);
    return keys.size();
  }
  for (const std::vector<KeyValue>& key : keys) {
    Statement& row = named_statement("adopted_delete_row");
    for (const KeyValue& value : key) {
      if (value.type == Statement::Type::integer)
        row.add(std::stoll(value.text));
      else
        value.type == Statement::Type::bytes ? row.add_bytes(value.text) : row.add(value.text);
    }
    row.run();
  }
  return keys.size();
}

std::size_t AdoptedStore::correct_finish_times(const WrongTimes& wrong, Timestamp time, std::size_t most) {
  if (table_.render("{redated}").empty()) return 0;
  // The column may keep less than microseconds, and a row must not fall among the wrong ones again.
  const Timestamp until = std::min<Timestamp>(wrong.until, time - std::chrono::seconds{1});
  return named_statement("adopted_redate").add(time, wrong.from, until, most).run();
}

// Only waybill writes the status of a copy.
std::optional<std::string> AdoptedStore::find_unknown_status() {
  return copies_ ? std::nullopt : first_text(named_statement("adopted_unknown_status"));
}

std::vector<Finding> AdoptedStore::table_findings() {
  const bool needs_plan = !table_.facts().partial_indexes.empty();
  std::vector<Finding> findings =
      table_.findings(needs_plan ? list_of(texts_of(named_statement("adopted_search_plan"))) : "");
  if (auto keys = writers_keys_finding(rows_, table_)) findings.push_back(std::move(*keys));
  return findings;
}

std::vector<std::string> AdoptedStore::mapping_warnings() {
  std::vector<std::string> warnings;
  const TableModel& model = table_.model();
  // The query finds a row that satisfies two conditions. Only one is needed here.
  const auto has_row = [&](const char* condition) {
    const PlaceholderValues names{{"filter", condition}, {"other_filter", "1 = 1"}};
    return first_integer(*rows_.prepare(table_.render(expand_placeholders(rows_.text("adopted_row_of_both"), names))))
        .has_value();
  };
  if (!model.filter.empty() && !has_row("{filter}") && has_row("{live}"))
    warnings.push_back(table_.name() + " has unfinished rows, but no row satisfies the filter " + model.filter +
                       "; to deliver them, say which with `filter` in [table]");
  const std::string type(detail::kContentTypeField);
  if (table_.maps_field("event_payload") && !table_.maps_field(type) && !model.constants.contains(type) &&
      !model.paths.contains(type)) {
    const TableFacts::Column& payload = *table_.facts().column(model.columns.at("event_payload"));
    if (contains(payload.type, "blob") || contains(payload.type, "binary") || payload.type == "bytea")
      warnings.push_back(table_.name() + ": bytes in column " + payload.name +
                         " that look like text are delivered as a JSON string; to keep them, give their content_type "
                         "in [table.constants]");
  }
  return warnings;
}

void AdoptedStore::check_at_start(const LogSink& log) {
  if (const auto status = find_unknown_status()) table_.refuse_status(*status);
  if (!log) return;
  for (const Finding& finding : table_findings())
    if (finding.level == Finding::Level::warning)
      log(LogLevel::warning, finding.detail + "; better: " + finding.advice);
  for (const std::string& warning : mapping_warnings()) log(LogLevel::warning, warning);
  if (has_undiscoverable_rows(rows_, table_)) return;  // A relay logs writer_findings(), which has the rows then.
  if (const Finding rows = undeliverable_rows_finding(kRowsValidatedAtStart); rows.level != Finding::Level::ok)
    log(LogLevel::warning, rows.detail + "; " + rows.advice);
}

std::vector<Finding> AdoptedStore::findings() {
  std::vector<Finding> findings = table_findings();
  for (Finding& finding : table_.times().findings()) findings.push_back(std::move(finding));
  // writer_findings() checks the newest rows for missing copies. Only if it finds none is the whole table checked.
  if (copies_ && copies_->health_finding(kRowsValidatedAtStart).level == Finding::Level::ok)
    findings.push_back(copies_->health_finding(std::numeric_limits<std::int64_t>::max()));
  bool is_writer_finding = false;  // `doctor` lists those too, and must not have the rows twice.
  Finding rows = checked("rows", [&]() -> Finding {
    if (const auto status = find_unknown_status())
      return {Finding::Level::warning, "rows",
              table_.name() + " has rows with status '" + *status + "': no relay will start",
              "mend them, or say in [table.status] what it means"};
    is_writer_finding = has_undiscoverable_rows(rows_, table_);
    return is_writer_finding ? Finding{} : undeliverable_rows_finding(std::numeric_limits<std::int64_t>::max());
  });
  if (!is_writer_finding) findings.push_back(std::move(rows));
  return findings;
}

std::vector<Finding> AdoptedStore::writer_findings() {
  std::vector<Finding> findings = filter_findings_;
  if (copies_) findings.push_back(copies_->health_finding(kRowsValidatedAtStart));
  if (has_undiscoverable_rows(rows_, table_)) findings.push_back(undeliverable_rows_finding(kRowsValidatedAtStart));
  if (auto reversed = reversed_keys_finding(rows_, table_)) findings.push_back(std::move(*reversed));
  std::erase_if(findings, [](const Finding& one) { return one.level == Finding::Level::ok; });
  return findings;
}

Finding AdoptedStore::undeliverable_rows_finding(std::int64_t among) {
  const std::string told =
      list_of(rows_of(named_statement("adopted_bad_rows").add(among), describe_invalid_rows), "; ");
  if (told.empty()) return {Finding::Level::ok, "rows", "each unfinished row can be an event", {}};
  return {Finding::Level::warning, "rows", table_.name() + " has rows that can't be delivered: " + told,
          "mend them; then `waybill retry --status dead` gives all dead events a fresh start"};
}

std::vector<AppendResult> AdoptedStore::append(Batch& batch) {
  if (insert_event_sql_.empty()) insert_event_sql_ = table_.insert_event_sql();
  const Timestamp time = now();
  std::vector<AppendResult> results;
  for (const NewEvent& event : batch.events) {
    Statement& row = rows_.get(insert_event_sql_);
    for (const AdoptedTable::Value& value : table_.insert_values(event, time))
      std::visit([&](const auto& one) { row.add(one); }, value);
    bool inserted = insert(row, event);
    std::optional<Event> stored = find(event.event_no);
    // The archive is checked after the INSERT, because until that succeeds an event with this number could still move
    // there. If the archive has the number, the new row is a duplicate, and is deleted again.
    if (std::optional<Event> archived; inserted && stored && (archived = find_archived(event.event_no))) {
      named_statement("adopted_delete_row").add_id(stored->id).run();
      stored = std::move(archived);
      inserted = false;
    }
    results.push_back(table_.append_result_of(inserted, stored, event));
  }
  return results;
}

std::optional<Event> AdoptedStore::find(std::string_view event_no) {
  // Where no event has exactly this number, TABLE:KEY without a suffix finds the newest event with that key.
  const bool names_generation = table_.is_numbered_by_key() &&
                                contains(event_no.substr(std::min(event_no.size(), table_.model().table.size())), "@");
  for (const auto& [which, parameter] : table_.lookups_for_event_no(event_no)) {
    std::optional<Event> found;
    for (Event& event : rows_of(view(which).named("adopted_find").add(parameter), read_event)) {
      if (event.event_no == event_no) return std::move(event);
      if (!names_generation && (!found || found->id < event.id)) found = std::move(event);
    }
    if (found) return found;
  }
  return find_archived(event_no);
}

std::optional<Event> AdoptedStore::find_archived(std::string_view event_no) {
  if (!traits().archive) return std::nullopt;
  std::optional<Event> event = first_event(view(View::archived).named("adopted_find").add(event_no));
  if (event) event->archived = true;
  return event;
}

ClaimResult AdoptedStore::claim(const ClaimRequest& request, const ClaimScan& scan) {
  constexpr std::chrono::milliseconds kAfterLockOut{20};
  constexpr std::size_t kMaxSkippedRowsPerClaim = 256;
  // The caller asks for a full scan by changing the number in `full_scan`.
  const bool is_full_scan = std::exchange(last_full_scan_request_, request.full_scan) != request.full_scan;
  if (is_full_scan)
    for (Pacer* pacer : {&full_scan_pacer_, &replaced_row_check_pacer_}) pacer->make_due();
  const bool more = register_before_claim(request, is_full_scan);
  ClaimResult result;
  result.more = more;
  // If more rows have changed than one transaction reads again, the scan would find events that are not due.
  const bool is_outdated = reread_due_rows();
  result.more = result.more || is_outdated;
  // If all the claimed events turn out to have lost their rows, the scan is repeated in this transaction. Otherwise a
  // small claim, such as a probe, would need a commit for each deleted row, and would never catch up with a full buffer
  // that keeps dropping events.
  for (std::size_t looked = 0; !is_outdated && result.events.empty() && looked < kMaxSkippedRowsPerClaim;) {
    ClaimResult scanned = scan();
    looked += scanned.events.empty() ? kMaxSkippedRowsPerClaim : scanned.events.size();
    result = finalize_claim(std::move(scanned), result.more);
  }
  was_last_claim_full_ = result.events.size() == request.limit;
  result.dead = std::exchange(unreported_dead_events_, {});
  remove_archived_duplicates(*this, result);
  const auto rescan_in = [&](Duration wait) { result.rescan_in = std::min(wait, result.rescan_in.value_or(wait)); };
  if (was_registration_locked_)
    rescan_in(kAfterLockOut);
  else if (may_have_missed_rows_)
    rescan_in(full_scan_pacer_.left());
  return result;
}

// Returns the ids of up to `limit` events that an operator's command is to change. `ask` lists the events of a filter.
std::vector<std::int64_t> AdoptedStore::to_change(EventFilter filter, Command command, std::size_t limit,
                                                  const ListEvents& ask) {
  (void)discover_new_rows(true);
  // A filter on the number misses a row in which that is NULL or bytes, and only find() knows such a row. The list is
  // then narrowed to the event's aggregate and searched for its id, so that the filter's other conditions still apply.
  std::optional<Event> numbered;
  if (filter.event_no && ask(filter, Page{1, false, std::nullopt}).empty()) {
    numbered = find(*std::exchange(filter.event_no, std::nullopt));
    if (!numbered) return {};
    filter.aggregate_id = filter.aggregate_id.value_or(numbered->aggregate_id);
  }
  std::vector<Event> chosen;
  Page page;
  page.payloads = false;
  for (bool more = true; more && chosen.size() < limit;) {
    page.limit = numbered ? kAggregateSearchPageRows : limit - chosen.size();
    std::vector<Event> events = ask(filter, page);
    more = events.size() == page.limit;
    if (more) page.after_id = events.back().id;
    if (numbered) std::erase_if(events, [&](const Event& event) { return event.id != numbered->id; });
    if (command == Command::requeue) {
      rows_.run_for_ids(query_text("adopted_refresh"), ids_of(events));
      for (const Event& unfit : mark_invalid_rows_dead())
        std::erase_if(events, [&](const Event& event) { return event.id == unfit.id; });
    }
    std::move(events.begin(), events.end(), std::back_inserter(chosen));
  }
  // The chosen events may lie far back in a backlog. Rows must be registered in order, so all earlier ones are, too.
  if (!is_backlog_registered_ && table_.key_is_id() && !chosen.empty())
    (void)register_rows(ClaimRequest{}.lease, std::numeric_limits<std::int32_t>::max(), {.last = chosen.back().id});
  return ids_of(chosen);
}

/// Completes a claim. The payload is read from the application's row, so an empty one means that the row was deleted or
/// is no longer to be sent. Such an event is removed from the result and from the delivery table.
ClaimResult AdoptedStore::finalize_claim(ClaimResult claimed, bool more) {
  std::vector<std::int64_t> withdrawn;
  std::vector<std::int64_t> held;
  for (const Event& event : claimed.events) (event.event_payload.empty() ? withdrawn : held).push_back(event.id);
  delete_delivery_rows(withdrawn);
  // Another row may have the key by now.
  may_have_missed_rows_ = may_have_missed_rows_ || !withdrawn.empty();
  const std::vector<std::int64_t> refused =
      table_.writes_back_claims() ? write_back_or_mark_dead(held) : std::vector<std::int64_t>{};
  const std::size_t left_out = std::erase_if(
      claimed.events, [&](const Event& event) { return event.event_payload.empty() || is_among(refused, event.id); });
  claimed.more = claimed.more || more || left_out != 0;
  return claimed;
}

std::vector<MissingPart> AdoptedStore::needed(std::vector<MissingPart> parts) const {
  const TableModel& model = table_.model();
  const auto is_beside = [&](const std::string& table) {
    return is_message_table(model) && std::any_of(kJobSideTableNames.begin(), kJobSideTableNames.end(),
                                                  [&](const auto& names) { return names.second == table; });
  };
  std::erase_if(parts, [&](const MissingPart& part) {
    return part.table != model.table && part.table != model.delivery_table && !is_beside(part.table) &&
           !part.table.starts_with("waybill_subscription");
  });
  return parts;
}

// ---------------------------------------------------------------------------------------------------------------------
// Registers the rows of an existing (adopted) table, and removes them from the delivery table when they are done.
//
// An existing table lacks the columns for leases and retries. So before a row can be claimed, it is "registered": it
// gets a row in Waybill's delivery table, which holds that state. A full search for unregistered rows reads all pending
// rows, so it is paced. Between full searches, a table whose key is the event id is searched only above the highest
// known key.
//
// The statements named adopted_… are in adopted.sql. The "highest known key" is highest_registered_key_. A delivery row
// is "replaced" if its key now belongs to another row, or if its row was set to pending again after its success. It is
// deleted then, so that the row is registered as a new event.

// Registers new rows before a claim, by a full search if one is due or a backlog is left, and otherwise by a search
// above the highest known key. Returns true if unregistered rows may remain. If another connection is registering rows,
// it waits for that only if `waits` is set.
bool AdoptedStore::register_before_claim(const ClaimRequest& request, bool waits) {
  was_registration_locked_ = false;
  const bool is_resting = !full_scan_pacer_.is_due();
  // A backlog is registered further only when claims run short, since each search walks the registered rows.
  if (!is_backlog_registered_ && is_resting && was_last_claim_full_) return true;
  if (!is_backlog_registered_ || !is_resting) return lock_registration(waits) && scan_all_and_register(request);
  if (!table_.key_is_id()) return false;
  const std::int64_t newest = newest_key();
  // An unsigned key of 2^63 or more is negative here, so a change of sign counts as a new key too.
  if ((newest <= highest_registered_key_ && (newest < 0) == (highest_registered_key_ < 0)) || !lock_registration(waits))
    return false;
  // A row with a lower key that was committed late may have to go before the new one, and only a full search finds it.
  if (request.ordering == Ordering::aggregate) return scan_all_and_register(request);
  is_backlog_registered_ = register_rows(request.lease, registration_chunk_rows_,
                                         {.after_key = highest_registered_key_}) < registration_chunk_rows_;
  if (is_backlog_registered_) highest_registered_key_ = newest;
  return !is_backlog_registered_;
}

// Registers rows without claiming them, and returns true if it should be called again. The caller paces itself, so this
// always does a full search. After a result of false the caller may sleep until the next commit. So the check for
// replaced rows may be put off only while a backlog is being registered, and the result is then true.
bool AdoptedStore::discover_new_rows(bool waits) {
  if (waits || is_backlog_registered_) replaced_row_check_pacer_.make_due();
  const bool compares = replaced_row_check_pacer_.is_due();
  registration_chunk_rows_ = kMaxRegistrationChunk;
  const bool more = lock_registration(waits) && (scan_all_and_register({}) || !compares);
  // Claims report dead events, but a connection that serves subscriptions or `retry` makes none.
  for (const Event& event : std::exchange(unreported_dead_events_, {}))
    if (log_) log_(LogLevel::warning, event.event_no + " is dead: " + event.fail_reason.value_or(""));
  return more;
}

// Takes the lock for registering rows, if one is needed, and returns false if another connection holds it. Only one
// connection at a time may register rows where the delivery table assigns the ids (they must follow the order of the
// rows), where KeyReuseDetector tracks the keys, or where rows are copied (each must be copied once).
bool AdoptedStore::lock_registration(bool waits) {
  if (table_.key_is_id() && !table_.is_numbered_by_key() && !copies_) return true;
  was_registration_locked_ = !lock_note(source_table_entry(rows_.driver(), table_.model().delivery_table).name, waits);
  return !was_registration_locked_;
}

// Does a full search, and registers one chunk of rows. Returns true if unregistered rows may remain.
bool AdoptedStore::scan_all_and_register(const ClaimRequest& request) {
  full_scan_pacer_.begin();
  const std::size_t usual_chunk = std::max(kMinRegistrationChunk, 4 * request.limit);
  if (registration_chunk_rows_ == 0) registration_chunk_rows_ = usual_chunk;
  if (copies_) copies_->copy_rows_unless_triggered();
  delete_obsolete_deliveries();
  // Read before the search, so that rows committed during the search count as new afterwards.
  const std::int64_t newest = table_.key_is_id() ? newest_key() : 0;
  const KeyRange range{.last = is_backlog_registered_ ? std::nullopt : last_key_of_next_chunk()};
  const bool compares = replaced_row_check_pacer_.is_due();
  if (compares) delete_replaced_deliveries(range);
  is_backlog_registered_ =
      register_rows(request.lease, registration_chunk_rows_, range) < registration_chunk_rows_ && !range.last;
  // A row may have been brought forward from any time. Only a search of all scheduled events finds that.
  constexpr std::chrono::sys_days kLastDay{std::chrono::year{9999} / 12 / 31};
  const bool is_reread = compares && reread_rows({}, kLastDay, false).first < kMostRowsReread;
  full_scan_pacer_.end();
  if (!is_backlog_registered_) {
    registration_chunk_rows_ = std::min(kMaxRegistrationChunk, 2 * registration_chunk_rows_);
    return true;
  }
  may_have_missed_rows_ = may_have_missed_rows_ && !is_reread;
  highest_registered_key_ = newest;
  registration_chunk_rows_ = usual_chunk;
  return false;
}

// Without an upper bound, each search would read and sort the whole backlog to get one chunk of it.
std::optional<std::int64_t> AdoptedStore::last_key_of_next_chunk() {
  if (!table_.key_is_id()) return std::nullopt;
  const std::int64_t lowest = traits().signed_ids ? std::numeric_limits<std::int64_t>::min() : 0;
  const std::int64_t registered = first_integer(named_statement("adopted_highest_id")).value_or(lowest);
  return first_integer(add_key(named_statement("adopted_pending_key"), registered).add(registration_chunk_rows_ - 1));
}

Statement& AdoptedStore::bind_upper_key_bound(Statement& statement, const KeyRange& range) const {
  if (!table_.key_is_id()) return statement;
  // For unsigned keys, -1 is the highest value.
  return add_key(statement, range.last.value_or(traits().signed_ids ? std::numeric_limits<std::int64_t>::max() : -1));
}

std::size_t AdoptedStore::register_rows(Duration lease, std::size_t most, KeyRange range) {
  std::optional<KeyReuseDetector> reuse;
  if (table_.is_numbered_by_key())
    reuse.emplace(rows_, table_, [this](std::string_view name) -> Statement& { return named_statement(name); });
  const bool is_reused = reuse && reuse->detect_reused_keys(now());
  if (is_reused) {
    // Rows with lower keys are new, too, and come first.
    delete_replaced_deliveries(range);
    range.after_key.reset();
  }
  Statement& insert =
      named_statement(range.after_key ? "adopted_register_behind" : "adopted_register").add_now().add(lease.count());
  const std::size_t found =
      (range.after_key ? add_key(insert, *range.after_key) : bind_upper_key_bound(insert, range)).add(most).run();
  if (reuse && (is_reused || found != 0)) reuse->record_highest_row();
  if (found == 0) return 0;
  for (Event& event : mark_invalid_rows_dead()) unreported_dead_events_.push_back(std::move(event));
  return found;
}

// This search reads every unfinished row, so it has its own pause, which ordered claims do not shorten. An event in
// progress is kept until it is settled, because its holder's token could match the event that replaces it.
void AdoptedStore::delete_replaced_deliveries(const KeyRange& range) {
  replaced_row_check_pacer_.begin();
  const std::vector<std::int64_t> ids = lock_and_delete_deliveries([&] {
    return integers(bind_upper_key_bound(named_statement("adopted_replaced"), range).add(kMaxRegistrationChunk));
  });
  note_changed(*this, ids);
  if (ids.size() != kMaxRegistrationChunk) replaced_row_check_pacer_.end();
}

// The claim that follows reads the clock anew, so the range reaches a little into the future.
bool AdoptedStore::reread_due_rows() {
  if (!table_.reads_due_time()) return false;
  const Timestamp time = now();
  const auto [changed, reread] = reread_rows(std::min(reread_until_, time), time + std::chrono::seconds{1}, true);
  if (changed == reread && changed < kMostRowsReread) reread_until_ = time;
  return reread == kMostRowsReread;
}

// A delivery row is an index of the due time, and no more: the application may change its row until then. The delivery
// row is updated and not replaced, because its id may be the event's.
std::pair<std::size_t, std::size_t> AdoptedStore::reread_rows(Timestamp from, Timestamp until, bool all_fields) {
  if (!table_.reads_due_time()) return {};
  std::string& sql = changed_rows_sql_.at(all_fields ? 1 : 0);
  if (sql.empty()) {
    const std::string change =
        copies_ ? copies_->change_sql(all_fields)
                : table_.render(expand_placeholders(
                      rows_.text("adopted_change"),
                      {{"differs", all_fields ? "{other_time} OR {other_fields}" : "{other_time}"}}));
    sql = expand_placeholders(query_text("adopted_changed"), {{"change", change}});
  }
  std::map<std::int64_t, RowChange> changes;
  // Copies are delivered also if their table can't be read, or has been dropped.
  tolerating({ErrorCode::denied, ErrorCode::schema}, [&] {
    for (const Query row(rows_.get(sql).add(from, until, kMostRowsReread)); row->next();)
      changes.emplace(row->integer(0), static_cast<RowChange>(row->integer(1)));
  });
  if (changes.empty()) return {};
  const std::size_t count = changes.size();
  const auto ids_with = [&](RowChange first, RowChange last) {
    std::vector<std::int64_t> ids;
    for (const auto& [id, change] : changes)
      if (change >= first && change <= last) ids.push_back(id);
    return ids;
  };
  for (const std::int64_t id : try_lock_rows(ids_with(RowChange::none, RowChange::original_gone))) changes.erase(id);
  if (copies_) {
    tolerating({ErrorCode::denied}, [&] {
      for (const std::int64_t id :
           copies_->try_lock_originals(ids_with(RowChange::copy_outdated, RowChange::copy_outdated)))
        changes.erase(id);
    });
    copies_->copy_again(ids_with(RowChange::copy_outdated, RowChange::copy_outdated));
    copies_->cancel(ids_with(RowChange::original_gone, RowChange::original_gone));
    delete_delivery_rows(ids_with(RowChange::original_gone, RowChange::original_gone));
  }
  rows_.run_for_ids(query_text("adopted_reread"), ids_with(RowChange::delivery_row_outdated, RowChange::copy_outdated));
  for (Event& event : mark_invalid_rows_dead()) unreported_dead_events_.push_back(std::move(event));
  note_changed(*this, ids_with(copies_ ? RowChange::copy_outdated : RowChange::none, RowChange::original_gone));
  return {count, changes.size()};
}

// Marks the rows that are not valid events as dead, and returns them. The statement that registered or refreshed them
// has given them a special status, by which adopted_flawed finds them.
std::vector<Event> AdoptedStore::mark_invalid_rows_dead() {
  if (!table_.may_have_invalid_rows()) return {};
  std::vector<Event> dead = rows_of(named_statement("adopted_flawed"), read_dead_event);
  if (dead.empty()) return dead;
  const std::vector<std::int64_t> ids = ids_of(dead);
  in_parts(ids, [&](auto part) {
    rows_.get_list(query_text("adopted_give_up"), part.size()).add_now().add_list(part).run();
  });
  const std::size_t told = unreported_dead_events_.size();
  show(ids);
  unreported_dead_events_.resize(told);  // If the table also refuses the row, the event is still reported once.
  return dead;
}

/// Removes the delivery rows that are no longer needed:
/// - adopted_done finds the events that were delivered a while ago.
/// - adopted_stale finds waiting, dead and cancelled events whose row is gone or was finished by hand, and dead and
///   cancelled ones whose row was set to pending again.
/// - adopted_given_back finds the rows that another sender had in progress and has let go of.
void AdoptedStore::delete_obsolete_deliveries() {
  // Where the key is not the id, an event's id exists only in its delivery row. Subscriptions refer to that id, so the
  // row must stay while one of them still needs the event.
  const bool is_needed = !table_.key_is_id() && has_subscriptions(rows_, traits().name);
  const auto tidied = [&](std::string_view name, std::string_view id) -> Statement& {
    return get_with_unneeded_condition(rows_, query_text(name),
                                       is_needed ? table_.render(not_needed_condition(*this, id)) : "");
  };
  const Timestamp done_before = now() - kDeliveredRowRetention;
  const auto search = [&] {
    std::vector<std::int64_t> ids =
        integers(tidied("adopted_done", "{delivery}.id").add(done_before, kMaxRowsPerCleanup));
    for (const std::int64_t id : integers(tidied("adopted_stale", "d.id").add(kMaxRowsPerCleanup))) ids.push_back(id);
    return ids;
  };
  if (!table_.model().status.in_progress.empty())
    lock_and_delete_deliveries([&] { return integers(named_statement("adopted_given_back")); });
  // While the subscriptions' note is locked, no replay can queue an event that is about to be forgotten.
  if (!is_needed || (!search().empty() && lock_note(note_name(*this, kSubscriptionsNote), false)))
    lock_and_delete_deliveries(search);
}

// On a server, another relay may have replaced or claimed a delivery row since the search saw it. So the rows are
// locked, without waiting, and searched for again.
std::vector<std::int64_t> AdoptedStore::lock_and_delete_deliveries(
    const std::function<std::vector<std::int64_t>()>& search) {
  std::vector<std::int64_t> ids = search();
  if (const std::string_view lockable = rows_.driver().text("lockable_rows"); !lockable.empty() && !ids.empty()) {
    std::set<std::int64_t> locked;
    in_parts(ids, [&](auto part) {
      for (const std::int64_t id : integers(rows_.get_list(lockable, part.size()).add_list(part))) locked.insert(id);
    });
    ids = search();
    std::erase_if(ids, [&](std::int64_t id) { return !locked.contains(id); });
  }
  delete_delivery_rows(ids);
  return ids;
}

// ---------------------------------------------------------------------------------------------------------------------
// Writes the delivery state of events back to the rows of an existing (adopted) table, which the code calls "showing"
// it.
//
// The table's constraints or triggers may refuse that UPDATE, or silently ignore it. A row that stayed pending would be
// delivered again and again. So after a refusal the rows are updated one by one, and the event of a refused row is
// recorded as dead in the delivery table.

Event AdoptedStore::read_dead_event(const Statement& row) {
  Event event;
  event.id = row.integer(0);
  event.event_no = row.text(1);
  event.event_type = row.text(2);
  event.publish_channel = row.text(3);
  event.topic = row.optional_text(4);
  event.fail_reason = row.optional_text(5);
  event.publish_status = Status::failed;
  return event;
}

void AdoptedStore::write_back_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) {
  std::vector<std::int64_t> ids;
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (statuses[at] == SettleStatus::applied) ids.push_back(settlements[at].token.id);
  (void)write_back_or_mark_dead(ids, true);
}

// Writes the state of these events to their rows, and returns the ids of those whose UPDATE raised a refusal. It tries
// one statement for all rows first. If a refusal rolls back the whole transaction, the error is passed on, and
// writes_back_row_by_row_ makes the next call go row by row from the start. With `are_settled`, it also checks that the
// rows of delivered events are really finished now.
std::vector<std::int64_t> AdoptedStore::write_back_or_mark_dead(std::span<const std::int64_t> ids, bool are_settled) {
  std::vector<std::int64_t> refused;
  bool singly = writes_back_row_by_row_;
  try {
    if (!singly && rows_.run_for_ids(query_text("adopted_show"), ids) == ids.size()) return refused;
  } catch (const StorageError& error) {
    if (!is_refusal(error)) throw;
    writes_back_row_by_row_ = !is_in_transaction();
    if (writes_back_row_by_row_) throw;
    singly = true;
  }
  if (singly)
    for (const std::int64_t id : ids)
      if (const std::optional<std::string> why = try_write_back(id)) {
        mark_refused_row_dead(id, *why);
        refused.push_back(id);
      }
  // The user may remove the cause of a refusal before the event is retried, so it is not remembered beyond this call.
  std::erase_if(refusal_reasons_, [&](const auto& one) { return is_among(ids, one.first.first); });
  if (!are_settled) return refused;
  // A conflict clause or a trigger may silently ignore the change. Such a row would be delivered again and again.
  const auto unshown = [&](std::span<const std::int64_t> part) {
    return integers(rows_.get_list(query_text("adopted_unshown"), part.size()).add_list(part));
  };
  in_parts(ids, [&](auto part) {
    for (const std::int64_t id : unshown(part)) {
      // The row may have been deleted before the UPDATE and inserted again since, so it gets a second one.
      const std::optional<std::string> why = try_write_back(id);
      if (why || !unshown({&id, 1}).empty())
        mark_refused_row_dead(id,
                              why.value_or("the UPDATE had no effect; see the table's triggers and conflict clauses"));
    }
  });
  may_have_missed_rows_ = true;  // A row that took no change may have been replaced while its event was under way.
  return refused;
}

// Writes one event's state to its row, and returns the database's reason if it refuses that. A refusal that rolls back
// the transaction is thrown instead, and remembered by the id and by a number for the state (adopted_state). When the
// transaction is repeated, the same attempt then gets that reason without running the UPDATE again.
std::optional<std::string> AdoptedStore::try_write_back(std::int64_t id) {
  const std::array one{id};
  const std::pair attempt{id, first_integer(named_statement("adopted_state").add_id(id)).value_or(0)};
  if (const auto known = refusal_reasons_.find(attempt); known != refusal_reasons_.end()) return known->second;
  try {
    rows_.run_for_ids(query_text("adopted_show"), one);
    return std::nullopt;
  } catch (const StorageError& error) {
    if (!is_refusal(error)) throw;
    if (is_in_transaction()) return error.what();
    refusal_reasons_.emplace(attempt, error.what());
    throw;
  }
}

// Makes the event dead, and tries to write that to its row. If the row refuses this too, or stays pending, the reason
// gets kRowRefusesUpdatesPrefix. Without it, the pending row would look as if someone had asked for another try.
void AdoptedStore::mark_refused_row_dead(std::int64_t id, const std::string& why) {
  const auto give_up = [&](std::string_view front) {
    const std::string reason = clip_reason(std::string(front) + why);
    named_statement("adopted_refuse").add_now().add(reason).add_id(id).run();
  };
  give_up("the table refuses the new state of the row: ");
  if (try_write_back(id) || first_integer(named_statement("adopted_still_pending").add_id(id)))
    give_up(kRowRefusesUpdatesPrefix);
  for (Event& event : rows_of(named_statement("adopted_given_up").add_id(id), read_dead_event))
    unreported_dead_events_.push_back(std::move(event));
}

}  // namespace waybill::backends
