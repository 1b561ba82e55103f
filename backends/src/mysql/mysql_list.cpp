// Lists: which way leads to a page of events.

#include <algorithm>
#include <array>
#include <limits>

#include "common/requests.hpp"
#include "mysql/mysql_schema.hpp"
#include "mysql/mysql_store.hpp"
#include "sql/page_rows.hpp"
#include "sql/remote/remote_list.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;
using remote::Conditions;
using remote::conditions_of;
using remote::may_have;
using remote::Part;

constexpr std::string_view kClaimIndex = "idx_status_retry_time";

std::string hint_of(std::string_view index) { return index.empty() ? "" : "FORCE INDEX (" + std::string(index) + ")"; }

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
    if (!indexes.contains("idx_status_lock_until")) return by_status(kClaimIndex, "next_retry_time");
    for (const Narrow* one : narrow)
      if (!has_more(*one, kSome) && !bound_ids(*one)) return {};
    return by_status("idx_status_lock_until", "lock_until");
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
    return remote::read_parts(statements_, {{conditions, hint_of(index)}}, page_, columns_);
  }

  /// An aggregate's id alone is looked up with each type there is.
  std::vector<Event> by_key() {
    const bool is_of_aggregate = !filter_.event_no && !filter_.trace_id && filter_.aggregate_type;
    if (is_of_aggregate && backends::is_about_unsettled(filter_) &&
        indexes_of(statements_, "biz_outbox_event").contains("idx_aggregate"))
      return by_status("idx_aggregate", "");
    if (filter_.event_no || filter_.trace_id || filter_.aggregate_type) return read(conditions_, "");
    conditions_.add(
        "aggregate_type IN (SELECT aggregate_type FROM (SELECT DISTINCT aggregate_type FROM "
        "biz_outbox_event) AS types)");
    return read(conditions_, "idx_aggregate");
  }

  /// Whether the failed events are best found by their retry time, which dead ones lack. That index needs a sort, while
  /// the `other` one walks past every dead event.
  bool wants_few_retries(std::string_view other) {
    constexpr std::int64_t kFewRetries = 1000;
    if (!filter_.due && filter_.dead != false) return false;
    if (other == kClaimIndex) return true;
    const auto many = statements_.prepare(
        texts::find_many,
        {{"index", kClaimIndex}, {"conditions", "publish_status = 3 AND next_retry_time IS NOT NULL"}});
    return !Query(many->add(kFewRetries))->next();
  }

  /// The index has the status and perhaps a `time`. Events without that time are in id order within each status.
  std::vector<Event> by_status(std::string_view index, const std::string& time) {
    std::vector<Part> parts;
    for (const Status status : kAllStatuses) {
      if (!may_have(filter_, status)) continue;
      Part part{conditions_, hint_of(index)};
      part.conditions.add("publish_status = ?", static_cast<std::int64_t>(status));
      if (status == Status::failed && !time.empty() && wants_few_retries(index)) {
        part.conditions.add("next_retry_time IS NOT NULL");
        parts.push_back({std::move(part.conditions), hint_of(kClaimIndex)});
        continue;
      }
      parts.push_back(part);
      if (time.empty()) continue;
      parts.back().conditions.add(time + " IS NULL");
      part.conditions.add(time + " IS NOT NULL");
      parts.push_back(std::move(part));
    }
    if (parts.empty()) return {};
    return remote::read_parts(statements_, parts, page_, columns_);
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

}  // namespace

std::vector<Event> Store::read_indexed(Statements& view, const EventFilter& filter, const Page& page,
                                       std::string_view columns) {
  return Listing(view, filter, page, columns).run();
}

bool Store::has_indexed_backlog(Statements& view) {
  return indexes_of(view, view.texts().table).contains("idx_deleted_create_time") &&
         !first_integer(view.get(texts::has_deleted));
}

}  // namespace waybill::mysql
