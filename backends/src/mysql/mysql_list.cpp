// Lists: which way leads to a page of events.

#include <algorithm>
#include <array>
#include <limits>

#include "common/event_row.hpp"
#include "common/glance_row.hpp"
#include "common/page_rows.hpp"
#include "common/requests.hpp"
#include "mysql/mysql_conditions.hpp"
#include "mysql/mysql_operations.hpp"
#include "mysql/mysql_schema.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;
using backends::View;

constexpr std::string_view kDue =
    "publish_status IN (0, 3) AND NOT {dead} AND (next_retry_time IS NULL OR next_retry_time <= UTC_TIMESTAMP(6))";

std::string status_list(const std::vector<Status>& statuses) {
  std::string text;
  for (const Status status : statuses) text += (text.empty() ? "" : ", ") + std::to_string(static_cast<int>(status));
  return "publish_status IN (" + text + ")";
}

Conditions conditions_of(const EventFilter& filter, const Page& page, bool signed_ids = false) {
  Conditions conditions;
  conditions.add("deleted = 0");
  const std::string_view behind = page.newest_first ? "id < ?" : "id > ?";
  if (signed_ids)
    conditions.add_if(behind, page.after_id);
  else if (page.after_id)
    conditions.add_id(behind, *page.after_id);
  if (filter.ids) conditions.add_ids(*filter.ids, signed_ids);
  if (!filter.statuses.empty()) conditions.add(status_list(filter.statuses));
  if (filter.dead) conditions.add(*filter.dead ? "{dead}" : "NOT {dead}");
  if (filter.due) conditions.add(kDue);
  if (filter.lease_expired) conditions.add("publish_status = 1 AND lock_until <= UTC_TIMESTAMP(6)");
  conditions.add_if("event_no = ?", filter.event_no);
  conditions.add_if("aggregate_type = ?", filter.aggregate_type);
  conditions.add_if("aggregate_id = ?", filter.aggregate_id);
  conditions.add_if("event_type = ?", filter.event_type);
  conditions.add_if("topic = ?", filter.topic);
  conditions.add_if("publish_channel = ?", filter.publish_channel);
  conditions.add_if("trace_id = ?", filter.trace_id);
  add_time(conditions, filter);
  if (filter.min_retry_count) conditions.add("retry_count >= ?", std::int64_t{*filter.min_retry_count});
  return conditions;
}

bool may_have(const EventFilter& filter, Status status) { return backends::possible_statuses(filter).contains(status); }

/// One way to events of the page.
struct Part {
  Conditions conditions;
  std::string_view index;  ///< empty: the server chooses
};

/// All parts as of one moment; merged into the page.
std::vector<Event> read_parts(Statements& statements, const std::vector<Part>& parts, const Page& page,
                              std::string_view columns) {
  std::string text;
  for (const Part& part : parts) {
    const std::string hint = part.index.empty() ? "" : "FORCE INDEX (" + std::string(part.index) + ")";
    const std::string one = statements.texts().render(texts::list, {{"columns", columns},
                                                                    {"index", hint},
                                                                    {"conditions", part.conditions.sql()},
                                                                    {"direction", page.newest_first ? "DESC" : "ASC"}});
    if (parts.size() == 1)
      text = one;
    else
      text.append(text.empty() ? "(" : " UNION ALL (").append(one).append(")");
  }
  const auto list = statements.prepare_rendered(std::move(text));
  for (const Part& part : parts) part.conditions.bind(*list).add(page.limit);
  return backends::page_among(*list, page, [&](const Event& a, const Event& b) {
    return parts.size() > 1 && (page.newest_first ? id_before(b.id, a.id) : id_before(a.id, b.id));
  });
}

/// How a page of biz_outbox_event is found. The server's own choice would often be to walk a table of any size.
class Listing {
 public:
  Listing(Statements& statements, const EventFilter& filter, const Page& page, std::string_view columns)
      : statements_(statements),
        filter_(filter),
        page_(page),
        columns_(columns),
        conditions_(conditions_of(filter, page)) {}

  std::vector<Event> run() {
    if (filter_.ids) return read(conditions_, "PRIMARY");
    if (filter_.event_no || filter_.trace_id || filter_.aggregate_id) return by_key();
    const auto indexes = indexes_of(statements_, "biz_outbox_event");
    std::vector<const Narrow*> narrow;
    for (const Narrow& one : kNarrow)
      if (one.serves(filter_) && indexes.contains(std::string(one.index))) narrow.push_back(&one);
    for (const Narrow* one : narrow)
      if (!has_more(*one, backends::kFewEvents)) return read(conditions_, one->index);
    const bool unfinished = !may_have(filter_, Status::succeeded);
    if (!unfinished && (!narrow.empty() || filter_.statuses.empty())) return by_id(narrow);
    if (!indexes.contains("idx_status_lock_until")) return read(conditions_, "idx_status_retry_time");
    for (const Narrow* one : narrow)
      if (!has_more(*one, kSome) && !bound_ids(*one)) return {};
    return by_status();
  }

 private:
  /// An index that has a condition and, most of them, the time.
  struct Narrow : backends::FilterIndex {
    std::string_view condition;
    bool has_time;
  };
  static constexpr std::array<Narrow, 4> kNarrow{{
      {backends::kTypeIndex, "event_type = ?", true},
      {backends::kTopicIndex, "topic = ?", true},
      {backends::kTimeIndex, "", true},
      {backends::kAggregateIndex, "aggregate_type = ?", false},
  }};
  static constexpr std::int64_t kSome = 400'000;  ///< entries of an index that are quickly looked through

  [[nodiscard]] Conditions conditions_of_index(const Narrow& one) const {
    Conditions conditions;
    if (one.value != nullptr) conditions.add_if(one.condition, filter_.*one.value);
    if (one.has_time) add_time(conditions, filter_);
    return conditions;
  }

  bool has_more(const Narrow& one, std::int64_t count) {
    const Conditions conditions = conditions_of_index(one);
    const auto many = statements_.prepare(texts::find_many, {{"index", one.index}, {"conditions", conditions.sql()}});
    return Query(conditions.bind(*many).add(count))->next();
  }

  /// Only ids between which such events lie. False: there are none.
  bool bound_ids(const Narrow& one) {
    const Conditions known = conditions_of_index(one);
    const auto between = statements_.prepare(texts::ids_between, {{"index", one.index}, {"conditions", known.sql()}});
    const Query ids(known.bind(*between));
    if (!ids->next() || ids->is_null(0)) return false;
    conditions_.add_id("id >= ?", ids->integer(0));
    conditions_.add_id("id <= ?", ids->integer(1));
    return true;
  }

  std::vector<Event> read(const Conditions& conditions, std::string_view index) {
    return read_parts(statements_, {{conditions, index}}, page_, columns_);
  }

  /// An aggregate's id alone is looked up with each type there is.
  std::vector<Event> by_key() {
    if (filter_.event_no || filter_.trace_id || filter_.aggregate_type) return read(conditions_, "");
    conditions_.add(
        "aggregate_type IN (SELECT aggregate_type FROM (SELECT DISTINCT aggregate_type FROM "
        "biz_outbox_event) AS types)");
    return read(conditions_, "idx_aggregate");
  }

  /// Who holds no lease is in id order within each status.
  std::vector<Event> by_status() {
    std::vector<Part> parts;
    for (const Status status : kAllStatuses) {
      if (!may_have(filter_, status)) continue;
      for (const char* lease : {"lock_until IS NULL", "lock_until IS NOT NULL"}) {
        Conditions part = conditions_;
        part.add("publish_status = ?", static_cast<std::int64_t>(status));
        part.add(lease);
        parts.push_back({std::move(part), "idx_status_lock_until"});
      }
    }
    if (parts.empty()) return {};
    return read_parts(statements_, parts, page_, columns_);
  }

  /// Mostly the page is near its beginning. If it isn't, an index knows between which ids the events are.
  std::vector<Event> by_id(const std::vector<const Narrow*>& narrow) {
    if (narrow.empty()) return read(conditions_, "PRIMARY");
    const std::optional<std::int64_t> begin = page_.after_id ? page_.after_id : first_id();
    if (!begin) return {};
    constexpr std::uint64_t kWindow = backends::kIdWindow;
    constexpr std::uint64_t kLast = std::numeric_limits<std::uint64_t>::max();
    const auto from = static_cast<std::uint64_t>(*begin);
    Conditions near = conditions_;
    if (page_.newest_first)
      near.add("id >= ?", std::max(from, kWindow) - kWindow);
    else
      near.add("id <= ?", std::min(from, kLast - kWindow) + kWindow);
    std::vector<Event> events = read(near, "PRIMARY");
    if (is_full(page_, events)) return events;
    if (!bound_ids(*narrow.front())) return {};
    return read(conditions_, "PRIMARY");
  }

  std::optional<std::int64_t> first_id() {
    return first_integer(*statements_.prepare(texts::end_of_ids, {{"end", page_.newest_first ? "MAX" : "MIN"}}));
  }

  Statements& statements_;
  const EventFilter& filter_;
  const Page& page_;
  std::string_view columns_;
  Conditions conditions_;
};

Statements& listed_view(Store& store, const EventFilter& filter) {
  const bool by_key = filter.event_no || filter.trace_id || (filter.aggregate_type && filter.aggregate_id);
  const bool any = by_key || may_have(filter, Status::succeeded) || may_have(filter, Status::cancelled);
  return store.table().view(any ? View::listed : View::listed_unfinished);
}

std::vector<Event> read_listed(Store& store, const EventFilter& filter, const Page& page, std::string_view columns) {
  Statements& view = listed_view(store, filter);
  if (view.texts().has_indexes) return Listing(view, filter, page, columns).run();
  return read_parts(view, {{conditions_of(filter, page, store.table().traits().signed_ids), ""}}, page, columns);
}

}  // namespace

std::vector<Event> list_events(Store& store, const EventFilter& filter, const Page& page) {
  if (page.limit == 0) return {};
  return read_listed(store, filter, page, listed_view(store, filter).texts().listed_columns(page.payloads));
}

// The client library holds a whole result, so it comes in parts: small ones first, as most searches end early.
void scan_events(Store& store, const EventFilter& filter, Page& rest, const GlanceVisitor& visit) {
  constexpr std::size_t kFirstPart = 128;
  constexpr std::size_t kLargestPart = 8192;
  const std::string columns = backends::glance_columns(listed_view(store, filter).texts());
  for (std::size_t rows = kFirstPart; rest.limit > 0; rows = std::min(4 * rows, kLargestPart)) {
    const Page part{std::min(rows, rest.limit), rest.newest_first, rest.after_id, false};
    const std::vector<Event> events = read_listed(store, filter, part, columns);
    for (const Event& event : events) {
      rest.after_id = event.id;
      --rest.limit;
      if (!visit(glance_at(event))) return;
    }
    if (events.size() < part.limit) return;
  }
}

}  // namespace waybill::mysql
