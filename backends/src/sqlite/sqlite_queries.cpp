#include <algorithm>
#include <limits>
#include <list>

#include "common/requests.hpp"
#include "sql/deletion.hpp"
#include "sql/event_row.hpp"
#include "sql/glance_row.hpp"
#include "sql/page_rows.hpp"
#include "sql/queries.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using backends::kIdWindow;
using backends::Table;
using backends::View;

struct PageText {
  std::string_view by_key;    ///< for the query in id order
  std::string_view filtered;  ///< beside another index: the + keeps the planner off the id
  std::string_view direction;
  const char* end;  ///< of the ids, where the first page begins
};

constexpr PageText kForward{"id >= ?1 AND id <= ?17", "+id >= ?1 AND +id <= ?17", "ASC", "min"};
constexpr PageText kBackward{"id <= ?1 AND id >= ?17", "+id <= ?1 AND +id >= ?17", "DESC", "max"};

const PageText& text_of(const Page& page) { return page.newest_first ? kBackward : kForward; }

/// Ids in the order of a page.
struct Span {
  std::int64_t first;
  std::int64_t last;
};

constexpr std::int64_t kLowestId = std::numeric_limits<std::int64_t>::min();
constexpr std::int64_t kHighestId = std::numeric_limits<std::int64_t>::max();

bool is_empty(const Page& page) {
  return page.limit == 0 || page.after_id == (page.newest_first ? kLowestId : kHighestId);
}

/// Of a page that is not empty.
Span span_of(const Page& page) {
  if (page.newest_first) return {page.after_id ? *page.after_id - 1 : kHighestId, kLowestId};
  return {page.after_id ? *page.after_id + 1 : kLowestId, kHighestId};
}

struct StatusQuery {
  Status status;
  std::string_view text;
};

constexpr std::array<StatusQuery, 6> kStatusQueries{{{Status::pending, texts::list_new},
                                                     {Status::pending, texts::list_scheduled},
                                                     {Status::in_progress, texts::list_in_progress},
                                                     {Status::failed, texts::list_given_up},
                                                     {Status::failed, texts::list_retries},
                                                     {Status::cancelled, texts::list_cancelled}}};

/// Those whose index has the events in id order.
bool is_in_order(std::string_view text) {
  return text == texts::list_by_id || text == texts::list_new || text == texts::list_given_up ||
         text == texts::list_cancelled || text == texts::list_unsettled_of_aggregate;
}

void add_filter(Statement& row, const EventFilter& filter, Timestamp now) {
  filter.statuses.empty() ? row.add(nullptr)
                          : row.add_list(filter.statuses, [](Status one) { return static_cast<int>(one); });
  row.add(filter.dead);
  for (const bool by_time : {filter.due, filter.lease_expired}) row.add(by_time ? std::optional(now) : std::nullopt);
  row.add(filter.event_no, filter.aggregate_type, filter.aggregate_id, filter.event_type, filter.topic);
  row.add(filter.publish_channel, filter.trace_id, filter.created_from, filter.created_until, filter.min_retry_count);
}

/// A query that has events of a page, in its order.
struct ListSource {
  Statements* statements;
  std::string_view text;
  Span span;
};

enum class Detail { whole, no_payload, glance };

Statement& bound_list(const ListSource& source, const EventFilter& filter, const Page& page, Timestamp now,
                      Detail detail) {
  const PageText& order = text_of(page);
  const std::string_view place = is_in_order(source.text) ? order.by_key : order.filtered;
  const backends::TableTexts& about = source.statements->texts();
  const std::string columns =
      detail == Detail::glance ? backends::glance_columns(about) : about.listed_columns(detail == Detail::whole);
  Statement& list = source.statements->get(
      source.text, order.direction.data(),
      {{"columns", columns}, {"filter", texts::filter}, {"page", place}, {"direction", order.direction}},
      static_cast<std::size_t>(detail));
  add_filter(list.add(source.span.first), filter, now);
  return list.add(page.limit, source.span.last);
}

void read_page(Statement& list, const Page& page, std::vector<Event>& events) {
  const Query query(list);
  for (ByteBudget budget(page.max_bytes); !budget.spent() && query->next();)
    budget.take(events.emplace_back(backends::read_event(*query)));
}

void run_list(const ListSource& source, const EventFilter& filter, const Page& page, Timestamp now,
              std::vector<Event>& events) {
  read_page(bound_list(source, filter, page, now, page.payloads ? Detail::whole : Detail::no_payload), page, events);
  if (page.max_bytes != 0) backends::make_page(events, page);
}

/// Of a filter that names ids.
std::vector<Event> list_among(Statements& listed, const EventFilter& filter, const Page& page, Timestamp now) {
  const std::string ids = json_list(*filter.ids);
  const std::string_view place = page.newest_first ? "id IN (SELECT value FROM json_each(?1)) AND +id <= ?17"
                                                   : "id IN (SELECT value FROM json_each(?1)) AND +id >= ?17";
  const std::string columns = listed.texts().listed_columns(page.payloads);
  Statement& list = listed.get(
      texts::list_by_id, place.data(),
      {{"columns", columns}, {"filter", texts::filter}, {"page", place}, {"direction", text_of(page).direction}},
      page.payloads ? 1 : 0);
  add_filter(list.add(ids), filter, now);
  std::vector<Event> events;
  events.reserve(std::min(page.limit, filter.ids->size()));
  read_page(list.add(page.limit, span_of(page).first), page, events);
  return events;
}

/// The query that the filter's most telling condition drives; empty: by statuses.
std::string_view driving_query(const EventFilter& filter) {
  if (filter.event_no) return texts::list_by_number;
  if (filter.aggregate_type && filter.aggregate_id) return texts::list_by_aggregate;
  if (filter.trace_id) return texts::list_by_trace;
  return backends::possible_statuses(filter).contains(Status::succeeded) ? texts::list_by_id : std::string_view{};
}

/// An index, with the queries that count and list events by it.
struct Narrow : backends::FilterIndex {
  std::string_view count;
  std::string_view list;
};

constexpr std::array<Narrow, 4> kNarrow{{
    {backends::kTypeIndex, texts::count_of_type, texts::list_by_type},
    {backends::kTopicIndex, texts::count_of_topic, texts::list_by_topic},
    {backends::kTimeIndex, texts::count_of_time, texts::list_by_time},
    {backends::kAggregateIndex, texts::count_of_aggregate_type, texts::list_by_aggregate_type},
}};

/// Whether narrow_query() may know a way.
bool is_narrow(const EventFilter& filter) {
  return filter.aggregate_id ||
         std::any_of(kNarrow.begin(), kNarrow.end(), [&](const Narrow& one) { return one.serves(filter); });
}

/// The first ids of the page, near which it mostly ends.
Span first_ids(Statements& statements, const Page& page, std::int64_t window) {
  Span span = span_of(page);
  const PageText& order = text_of(page);
  if (!page.after_id) {
    const Query end(statements.get(texts::end_of_ids, order.end, {{"end", order.end}}));
    if (end->next() && !end->is_null(0)) span.first = end->integer(0);
  }
  span.last = page.newest_first ? std::max(span.first, span.last + window) - window
                                : std::min(span.first, span.last - window) + window;
  return span;
}

/// The query over an index that is there and finds few events. Many are read in id order, but only `span`, where they
/// are.
std::string_view narrow_query(Statements& statements, const EventFilter& filter, const Page& page, Span& span) {
  if (filter.aggregate_id && has_index(statements, "idx_aggregate")) return texts::list_by_aggregate_id;
  for (const Narrow& one : kNarrow) {
    if (!one.serves(filter) || !has_index(statements, one.index)) continue;
    Statement& ask = statements.get(one.count);
    one.value != nullptr ? ask.add(filter.*one.value) : ask.add(nullptr);
    ask.add(filter.created_from.value_or(Timestamp::min()), filter.created_until.value_or(Timestamp::max()));
    const Query count(ask);
    (void)count->next();
    if (count->integer(0) < backends::kFewEvents) return one.list;
    const std::int64_t first = count->integer(1);
    const std::int64_t last = count->integer(2);
    span = page.newest_first ? Span{std::min(span.first, last), std::max(span.last, first)}
                             : Span{std::max(span.first, first), std::min(span.last, last)};
  }
  return texts::list_by_id;
}

bool may_narrow(const Statements& listed, const EventFilter& filter) {
  return driving_query(filter) == texts::list_by_id && listed.texts().has_indexes && is_narrow(filter);
}

/// Returns how many ids are worth reading in order before an index is asked, or 0. Events that wait for a time are
/// indexed by that time, so a page has to sort them all. But where they are many, the newest rows mostly fill it.
std::int64_t ids_to_try(const Statements& listed, const EventFilter& filter, const Page& page) {
  constexpr std::size_t kLargestPage = 1000;
  constexpr std::size_t kIdsPerEvent = 4;
  if (may_narrow(listed, filter)) return kIdWindow;
  const bool may_wait = driving_query(filter).empty() && backends::possible_statuses(filter).contains(Status::pending);
  if (!may_wait || !listed.texts().has_indexes || !page.newest_first || page.limit > kLargestPage) return 0;
  return static_cast<std::int64_t>(kIdsPerEvent * page.limit);
}

/// Together they have the page, and no event twice.
std::vector<ListSource> list_sources(Store& store, const EventFilter& filter, const Page& page) {
  Statements& listed = store.table().view(View::listed);
  Span span = span_of(page);
  std::vector<ListSource> sources;
  if (std::string_view text = driving_query(filter); !text.empty()) {
    if (may_narrow(listed, filter)) text = narrow_query(listed, filter, page, span);
    if (text == texts::list_by_aggregate && backends::is_about_unsettled(filter) && listed.texts().is_outbox() &&
        has_index(listed, "idx_outbox_order"))
      text = texts::list_unsettled_of_aggregate;
    // The indexes of the states at least leave out the history.
    const bool goes_by_state = text == texts::list_by_aggregate && backends::is_about_unsettled(filter) &&
                               store.scanner().order_index().is_deferred() && !has_index(listed, "idx_aggregate");
    if (!goes_by_state) return {{&listed, text, span}};
  }
  const StatusSet possible = backends::possible_statuses(filter);
  const bool may_be_dead = !filter.due && filter.dead != false;
  for (const StatusQuery& one : kStatusQueries) {
    if (!possible.contains(one.status) || (one.text == texts::list_given_up && !may_be_dead)) continue;
    Statements& asked = one.status == Status::cancelled ? listed : store.table().view(View::listed_unfinished);
    sources.push_back({&asked, one.text, span});
  }
  return sources;
}

/// A file that may not be written does without, and so does a full disk.
void try_published_index(Store& store) {
  constexpr std::string_view kIndex = "idx_outbox_published";
  if (store.options().mode != OpenMode::read_only && !has_index(store.rows(), kIndex))
    backends::tolerating({ErrorCode::full}, [&] {
      store.transact(Purpose::append, [&] { ensure_index(store.rows(), kIndex, texts::published_index); });
    });
  store.session().published_index = has_index(store.rows(), kIndex);
}

}  // namespace

std::vector<Event> list_events(Store& store, const EventFilter& filter, const Page& page) {
  std::vector<Event> events;
  if (is_empty(page)) return events;
  const Timestamp time = store.now();
  Statements& listed = store.table().view(View::listed);
  if (filter.ids) return list_among(listed, filter, page, time);
  if (const std::int64_t window = ids_to_try(listed, filter, page); window > 0) {
    run_list({&listed, texts::list_by_id, first_ids(listed, page, window)}, filter, page, time, events);
    if (is_full(page, events)) return events;
    events.clear();
  }
  for (const ListSource& source : list_sources(store, filter, page)) run_list(source, filter, page, time, events);
  backends::make_page(events, page);
  return events;
}

// The sources are merged as they are read: page by page, the events that wait for a time would be sorted for each page.
void scan_events(Store& store, const EventFilter& filter, Page& rest, const SummaryVisitor& visit) {
  rest.payloads = false;
  if (is_empty(rest)) return;
  if (filter.ids) {
    for (const Event& event : list_events(store, filter, rest))
      if (!visit(glance_at(event))) break;
    return;
  }
  const Timestamp time = store.now();
  std::list<Query> open;
  for (const ListSource& source : list_sources(store, filter, rest))
    if (!open.emplace_back(bound_list(source, filter, rest, time, Detail::glance))->next()) open.pop_back();
  const auto comes_first = [&](const Query& a, const Query& b) {
    return rest.newest_first ? a->integer(0) > b->integer(0) : a->integer(0) < b->integer(0);
  };
  while (!open.empty() && rest.limit > 0) {
    const auto first = std::min_element(open.begin(), open.end(), comes_first);
    const EventSummary glance = backends::read_glance(**first);
    rest.after_id = glance.id;
    rest.limit = visit(glance) ? rest.limit - 1 : 0;
    if (rest.limit > 0 && !(*first)->next()) open.erase(first);
  }
}

std::vector<std::int64_t> still_matching(Store& store, const EventFilter& filter, std::span<const std::int64_t> ids) {
  constexpr std::string_view kAmong = "id IN (SELECT value FROM json_each(?1)) AND +id >= ?17";
  Statement& list = store.rows().get(
      texts::list_by_id, "ids", {{"columns", "id"}, {"filter", texts::filter}, {"page", kAmong}, {"direction", "ASC"}});
  const std::string among = json_list(ids);  // A statement keeps only one list, and the filter has another.
  add_filter(list.add(among), filter, store.now());
  return integers(list.add(ids.size(), kLowestId));
}

bool counts_by_indexes(Store& store) {
  Statements& all = store.table().view(View::all);
  return all.texts().has_indexes && all.integer(texts::guards_statuses) == 1;
}

Stats count_events(Store& store, const StatsRequest& request) {
  Statements& all = store.table().view(View::all);
  if (!backends::is_about_all(request) || !counts_by_indexes(store)) {
    Statement& counts = all.get(request.event_type ? texts::count_type_by_status : texts::count_by_status);
    counts.add(request.event_type, request.topic, request.created_from, request.created_until);
    return stats_of(store.table(), counts);
  }
  const Query counts(all.get(texts::count_all));
  (void)counts->next();
  const auto n = [&](int column) { return counts->count(column); };
  return {.by_status = {n(0), n(1), n(2) - n(0) - n(1) - n(3) - n(4), n(3), n(4)},
          .dead = static_cast<std::uint64_t>(all.integer(texts::count_dead)),
          .oldest_pending = create_time_of(store.table(), first_integer(all.get(texts::first_pending)))};
}

Backlog count_backlog(Store& store) {
  Statements& asked = store.table().view(View::unfinished);
  const Query counts(asked.get(texts::count_backlog));
  (void)counts->next();
  std::optional<std::int64_t> oldest = first_integer(asked.get(texts::first_pending));
  for (const int started : {4, 5})
    if (!counts->is_null(started)) oldest = std::min(counts->integer(started), oldest.value_or(kHighestId));
  return {counts->count(0), counts->count(1), counts->count(2), create_time_of(store.table(), oldest),
          counts->count(3) - counts->count(2)};
}

std::vector<DailyCount> daily_counts(Store& store, const DailyStatsRequest& request) {
  Statement& lines = store.table().require(Table::Use::daily_counts).get(texts::daily_stats);
  for (const auto& day : {request.from, request.until})
    day ? lines.add(backends::day_number(*day)) : lines.add(nullptr);
  return daily_counts_of(lines.add(request.event_type));
}

PublishedPage replay(Store& store, const PublishedRequest& request) {
  store.guarded("replay", [&] {
    store.table().require(Table::Use::replay);
    if (!store.session().published_index) try_published_index(store);
  });
  const auto published = [&](std::string_view columns, const Position& after, std::size_t limit) -> Statement& {
    const bool indexed = store.session().published_index;
    const std::string_view index = indexed ? "INDEXED BY idx_outbox_published" : "";
    Statement& rows =
        store.rows().get(texts::published, columns.data(), {{"what", columns}, {"index", index}}, indexed);
    return rows.add(after.time, after.id, limit);
  };
  return store.read("replay", [&] { return read_published(store.rows(), request, published); });
}

}  // namespace waybill::sqlite
