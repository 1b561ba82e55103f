// Implements AdoptedStore, which claims, finds, appends and purges the events of an application's existing ("adopted")
// table. adopted_registration.cpp has its search for new rows, and adopted_show.cpp writes their state back.
//
// The table lacks the columns for leases and retries. So each new row is "registered": it gets a row in Waybill's
// delivery table, on which the statements of rows_ run, and is claimed from there. If the table has no status column,
// copies_ is set, and table_ is a table of copies that a trigger fills. The statements named adopted_… are in
// adopted.sql. In them `t` is table_ and `d` the delivery table; adopted_sql.cpp and adopted_keys.cpp explain the
// placeholders, such as {link}, which joins the two.
#include "features/adopted/adopted_store.hpp"

#include <algorithm>
#include <iterator>
#include <limits>

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_order.hpp"
#include "sql/claim/repetitions.hpp"
#include "sql/event_row.hpp"
#include "sql/findings.hpp"
#include "sql/owed_events.hpp"
#include "features/subscriptions/subscription_tables.hpp"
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

}  // namespace

AdoptedStore::AdoptedStore(const Driver& driver, InitializedTable served, OpenOptions setting)
    : Table({.name = served.metadata_scope,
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
      upkeep_(driver, table_.upkeep_texts(served.metadata_scope)) {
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
  // If all the claimed events turn out to have lost their rows, the scan is repeated in this transaction. Otherwise a
  // small claim, such as a probe, would need a commit for each deleted row, and would never catch up with a full buffer
  // that keeps dropping events.
  for (std::size_t looked = 0; result.events.empty() && looked < kMaxSkippedRowsPerClaim;) {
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

}  // namespace waybill::backends
