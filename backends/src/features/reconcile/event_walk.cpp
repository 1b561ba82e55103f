// Reads all events of an SQL store that match a filter, for `reconcile` and `purge --aggregate`. A table is read in
// slices of its primary key, so each statement is short, and the whole takes linear time, whatever the filter, the
// indexes and the gaps between ids.

#include "features/reconcile/event_walk.hpp"

#include "sql/dialect.hpp"
#include "sql/event_row.hpp"
#include "sql/glance_row.hpp"

namespace waybill::backends {
namespace {

// These texts are not in sql/, whose statements are part of every build. TableWalk::prepare() fills them in: {events}
// is the table or its archive, {range} limits the ids to a slice, and {conditions} is the filter.
//
// Returns the last id of a slice of 2,000 rows. It returns no row for a shorter slice, which is the final one.
constexpr std::string_view kLastIdOfSliceSql = "SELECT id FROM {events} WHERE {range} ORDER BY id LIMIT 1 OFFSET 1999";
/// The CASE keeps the planner from using another index, which it would read anew for each slice.
constexpr std::string_view kRowsOfSliceSql =
    "SELECT {columns} FROM {events} WHERE {range} AND CASE WHEN {conditions} THEN 1 ELSE 0 END = 1";
constexpr std::string_view kAllRowsSql = "SELECT /* report */ {columns} FROM {events} WHERE {conditions}";
constexpr std::string_view kOldestArchivedTimeSql =
    "SELECT /* report */ update_time FROM biz_outbox_event_archive ORDER BY update_time LIMIT 1";

template <class Use>
void for_each_condition(const EventFilter& filter, Use use) {
  const auto use_if = [&](const char* text, const auto& value) {
    if (value) use(text, *value);
  };
  use_if("event_no = ?", filter.event_no);
  use_if("aggregate_type = ?", filter.aggregate_type);
  use_if("aggregate_id = ?", filter.aggregate_id);
  use_if("event_type = ?", filter.event_type);
  use_if("topic = ?", filter.topic);
  use_if("publish_channel = ?", filter.publish_channel);
  use_if("trace_id = ?", filter.trace_id);
  use_if("create_time >= ?", filter.created_from);
  use_if("create_time < ?", filter.created_until);
  use_if("retry_count >= ?", filter.min_retry_count);
}

class TableWalk {
 public:
  TableWalk(OpenStore& store, const EventFilter& filter, bool archive, bool and_deleted)
      : store_(store), filter_(filter), reads_archive_(archive), conditions_(and_deleted ? "1 = 1" : "deleted = 0") {
    for_each_condition(filter, [&](const char* text, const auto&) { conditions_.append(" AND ").append(text); });
  }

  void visit_in_slices(const detail::StoreServices::EventsVisitor& visit) {
    Slice slice;
    do {
      std::vector<Event> events = store_.read("reconcile", [&] {
        slice.last_id = first_integer(*prepare(kLastIdOfSliceSql, {slice.after_id, {}}));
        return rows_of(with_filter(*prepare(kRowsOfSliceSql, slice)), read_event);
      });
      for (Event& event : events) event.archived = reads_archive_;
      visit(events);
      slice.after_id = slice.last_id;
    } while (slice.after_id);
  }

  /// Reads all rows with one statement, for a table whose rows have no ids of their own.
  void visit_in_one_statement(const detail::StoreServices::EventsVisitor& visit) {
    bool has_visited = false;
    store_.read("reconcile", [&] {
      if (has_visited) throw StorageError(ErrorCode::unavailable, "the reading of the table was interrupted");
      const auto statement = prepare(kAllRowsSql, {});
      for (const Query rows(with_filter(*statement).streamed()); rows->next(); has_visited = true) {
        Event event = read_event(*rows);
        visit({&event, 1});
      }
    });
  }

 private:
  struct Slice {
    std::optional<std::int64_t> after_id{};
    std::optional<std::int64_t> last_id{};
  };

  /// Prepares one of the texts above, and binds the slice's ids. For a store on another table than biz_outbox_event,
  /// Statements replaces that name with TableTexts::table, which shows the table with the outbox's columns.
  std::unique_ptr<Statement> prepare(std::string_view text, const Slice& slice) {
    Table& table = store_.table();
    const Driver& driver = table.view(View::all).driver();
    TableTexts texts = table.view(View::all).texts();
    if (reads_archive_ && !texts.is_outbox()) {  // The job queue's archive has its columns, so the same view reads it.
      const std::string& name = table.upkeep().texts().table;
      const auto as_source = [&](const std::string& one) { return driver.dialect->quoted_table(one) + " AS t "; };
      texts.table = replaced_everywhere(texts.table, as_source(name), as_source(name + "_archive"));
    }
    const std::string range = std::string{slice.after_id ? "id > ?" : "1 = 1"} + (slice.last_id ? " AND id <= ?" : "");
    auto statement =
        Statements(driver, texts)
            .prepare(text,
                     {{"events", reads_archive_ && texts.is_outbox() ? "biz_outbox_event_archive" : "biz_outbox_event"},
                      {"columns", glance_columns(texts)},
                      {"range", range},
                      {"conditions", conditions_}});
    for (const auto& id : {slice.after_id, slice.last_id})
      if (id) table.add_key(*statement, *id);
    return statement;
  }

  Statement& with_filter(Statement& statement) const {
    for_each_condition(filter_, [&](const char*, const auto& value) { statement.add(value); });
    return statement;
  }

  OpenStore& store_;
  const EventFilter& filter_;
  bool reads_archive_;
  std::string conditions_;
};

}  // namespace

// The archive is read last, so that an event that is being moved there is not missed.
void walk_events(OpenStore& store, const EventFilter& filter, bool and_deleted,
                 const detail::StoreServices::EventsVisitor& visit) {
  const Table::Traits traits = store.guarded("reconcile", [&] { return store.table().traits(); });
  TableWalk live(store, filter, false, and_deleted);
  traits.assigns_ids_on_discovery ? live.visit_in_one_statement(visit) : live.visit_in_slices(visit);
  if (traits.archive) TableWalk(store, filter, true, and_deleted).visit_in_slices(visit);
}

std::optional<Timestamp> oldest_in_archive(OpenStore& store) {
  return store.read("reconcile", [&] {
    Table& table = store.table();
    return table.traits().archive ? first_time(table.upkeep().get(kOldestArchivedTimeSql)) : std::nullopt;
  });
}

}  // namespace waybill::backends
