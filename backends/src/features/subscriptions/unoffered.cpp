// Finds the pending events that have not been offered to the subscriptions yet, that is, that no relay has checked
// against the subscriptions' filters. An offered event has a fan-out record (a mark) that matches its row.

#include <algorithm>
#include <array>
#include <list>
#include <unordered_set>

#include "sql/owed_events.hpp"
#include "features/subscriptions/subscription_tables.hpp"

namespace waybill::backends {
namespace {

/// A row of pending_marks or pending_marks_before.
struct PendingRow {
  std::int64_t id{0};
  Timestamp due_time{};
  bool is_offered{false};
};

/// Reads a PendingRow from the columns that begin at `first`: the id, the start of the mark or NULL, event_no,
/// aggregate_id, event_type, create_time and the due time. The four in the middle show whether the mark is of this
/// event or of an earlier one with its id. `event` is scratch space that saves allocations.
PendingRow read_pending_row(const Table& table, const Statement& row, int first, Event& event) {
  event.event_no = row.text(first + 2);
  event.aggregate_id = row.text(first + 3);
  event.event_type = row.text(first + 4);
  event.create_time = row.time(first + 5);
  return {row.integer(first), row.is_null(first + 6) ? Timestamp{} : row.time(first + 6),
          !row.is_null(first + 1) && is_offered(row.text(first + 1), event, has_fixed_create_time(table))};
}

/// Returns the pending events after `place` that have its due time, or with `later` those of all later times. Events
/// without a due time come first, so the condition on that time has four forms.
std::vector<PendingRow> read_pending_rows_after(Table& table, const ISubscriptionTables::PendingPlace& place,
                                                bool later, std::size_t limit) {
  constexpr std::array<std::string_view, 4> kDue{"IS NULL", "= ?", "IS NOT NULL", "> ?"};
  const std::size_t form = (later ? 2U : 0U) + (place.due ? 1U : 0U);
  Statements& statements = table.rows();
  Statement& query = statements.get(statements.text("pending_marks"), nullptr,
                                    {{"due", kDue.at(form)}, {"order", later ? "next_retry_time, id" : "id"}}, form);
  query.add(table.traits().name);
  if (place.due) query.add(*place.due);
  Event event;
  return rows_of(bind_walk_parameters(query, {limit, later ? std::nullopt : place.after}, has_signed_ids(statements)),
                 [&](const Statement& row) { return read_pending_row(table, row, 0, event); });
}

/// Finds the unoffered events that precede given events of one aggregate, which must be offered first to keep the
/// order.
///
/// It reads the aggregate's pending events backwards, in growing pages, until it meets one that was offered: all
/// earlier ones were offered together with that one. If another given event lies before that point, the scan restarts
/// there.
class PredecessorScan {
 public:
  /// The events must come latest first.
  void add_start_event(const Event& event) { start_events_.push_back(&event); }
  [[nodiscard]] bool is_finished() const noexcept { return start_events_.empty(); }

  void bind(Table& table, Statement& query, bool is_padding) const {
    const Event& start = *start_events_.front();
    query.add(table.traits().name, start.aggregate_type, start.aggregate_id);
    bind_walk_parameters(query, {is_padding ? 0 : page_size_, last_read_id_.value_or(start.id), true},
                         has_signed_ids(table.rows()));
  }
  void add_row(const PendingRow& row) { page_.push_back(row); }

  /// Processes the page that was read. When a scan ends, its `most` earliest events are added to `found`.
  void process_page(bool (*is_before)(std::int64_t, std::int64_t), std::size_t most, ISubscriptionTables::Ids& found) {
    constexpr std::size_t kLargestPage = 1024;
    std::vector<PendingRow> rows = std::exchange(page_, {});
    std::sort(rows.begin(), rows.end(), [&](const auto& a, const auto& b) { return is_before(b.id, a.id); });
    auto row = rows.begin();
    for (; row != rows.end() && !row->is_offered; ++row) {
      last_read_id_ = unoffered_ids_.emplace_back(row->id);
      if (unoffered_ids_.size() > most) unoffered_ids_.pop_front();
    }
    if (row == rows.end() && rows.size() == page_size_) {
      page_size_ = std::min(8 * page_size_, kLargestPage);
      return;
    }
    found.insert(found.end(), unoffered_ids_.begin(), unoffered_ids_.end());
    unoffered_ids_.clear();
    last_read_id_.reset();
    page_size_ = kFirstPageRows;
    start_events_.erase(start_events_.begin());
    std::erase_if(start_events_,
                  [&](const Event* start) { return row == rows.end() || !is_before(start->id, row->id); });
  }

 private:
  static constexpr std::size_t kFirstPageRows = 2;

  std::vector<const Event*> start_events_;
  std::optional<std::int64_t> last_read_id_;
  std::size_t page_size_{kFirstPageRows};
  std::vector<PendingRow> page_;
  std::list<std::int64_t> unoffered_ids_;
};

/// Finds the unoffered predecessors of `events` by reading all pending events up to the last of them, or returns
/// nullopt if those are too many. Mostly the routes keep up, so that few events are pending besides these. SQLite can
/// then do without its index of aggregates, which would make every event dearer to write and to finish.
std::optional<ISubscriptionTables::Ids> predecessors_among_few(Table& table, std::span<const Event* const> events) {
  ISubscriptionTables::Ids known;
  std::unordered_set<std::string_view> aggregates(events.size());
  for (const Event* event : events) {
    known.push_back(event->id);
    aggregates.insert(event->aggregate_id);
  }
  std::sort(known.begin(), known.end());
  const std::size_t most = 256 + 5 * events.size();
  ISubscriptionTables::Ids earlier;
  std::size_t count = 0;
  for (const Query row(table.rows().named("pending_aggregates").add(known.back(), most)); row->next();) {
    if (++count == most) return std::nullopt;
    const std::int64_t id = row->integer(0);
    if (id < known.back() && !std::binary_search(known.begin(), known.end(), id) && aggregates.contains(row->text(1)))
      earlier.push_back(id);
  }
  return unoffered_ids(table, read_offered_keys(table, earlier));
}

}  // namespace

// Reads the next page of pending events, in the order of due time and id, and returns those that were not offered. It
// advances `place`, which is empty at the start of a search and again after its end.
SqlSubscriptionTables::Ids SqlSubscriptionTables::unoffered(std::optional<PendingPlace>& place, std::size_t limit) {
  Table& table = open_store_.table();
  // An existing table's unmarked rows may not be in its delivery table, rows(), yet, so the first page asks the table
  // for them. But only rows() reveals a row that reuses an id and its mark.
  Ids ids = place ? Ids{} : table.ids_without_fan_out_record().value_or(Ids{});
  const PendingPlace from = std::exchange(place, std::nullopt).value_or(PendingPlace{});
  for (const bool later : {false, true}) {
    const std::vector<PendingRow> rows = read_pending_rows_after(table, from, later, limit);
    for (const PendingRow& row : rows)
      if (!row.is_offered) ids.push_back(row.id);
    if (rows.size() < limit) continue;
    place = PendingPlace{later ? rows.back().due_time : from.due, rows.back().id};
    break;
  }
  return ids;
}

// Returns unoffered events that precede the given ones in their aggregates, with one PredecessorScan for each
// aggregate. An existing table that can list all its unmarked rows returns those instead.
SqlSubscriptionTables::Ids SqlSubscriptionTables::unoffered_before(std::span<const Event* const> events,
                                                                   std::size_t limit) {
  Table& table = open_store_.table();
  if (std::optional<Ids> unmarked = table.ids_without_fan_out_record()) return std::move(*unmarked);
  if (events.empty()) return {};
  // A dialect that has this query creates the index only when it is needed.
  if (!table.rows().driver().text("order_index").empty()) {
    if (table.rows().texts().is_outbox())
      if (std::optional<Ids> few = predecessors_among_few(table, events)) return std::move(*few);
    named_statement("order_index").run();
  }
  std::vector<const Event*> latest_first(events.begin(), events.end());
  std::sort(latest_first.begin(), latest_first.end(),
            [&](const Event* a, const Event* b) { return is_before(b->id, a->id); });
  std::map<std::pair<std::string_view, std::string_view>, PredecessorScan> by_aggregate;
  for (const Event* event : latest_first)
    by_aggregate[{event->aggregate_type, event->aggregate_id}].add_start_event(*event);
  std::vector<PredecessorScan*> walks;
  walks.reserve(by_aggregate.size());
  for (auto& [aggregate, walk] : by_aggregate) walks.push_back(&walk);
  Ids found;
  // All walks take each step together, so that many aggregates share a round trip.
  for (Event scratch; !walks.empty();
       std::erase_if(walks, [](const PredecessorScan* walk) { return walk->is_finished(); })) {
    query_for_each_item(
        table.rows(), "pending_marks_before", walks.size(),
        [&](Statement& query, std::size_t at, bool is_padding) { walks[at]->bind(table, query, is_padding); },
        [&](const Statement& row, std::size_t at) { walks[at]->add_row(read_pending_row(table, row, 1, scratch)); });
    for (PredecessorScan* walk : walks) walk->process_page(table.rows().driver().id_before, limit, found);
  }
  return found;
}

}  // namespace waybill::backends
