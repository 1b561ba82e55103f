// Decides which undelivered events a size-limited SQLite store drops first when it is full. The option `drop_order`
// divides events into classes by topic and channel, and an index on each class's rank finds the next ones to drop.
//
// That index, idx_outbox_drop, is on two expressions. {stage} is 1 for an event that waits or is dead, 2 for a finished
// one, and 0 for one that must stay. {rank} is the position of the event's class in the order, where 0 goes first. In
// the query, {unowed} is an optional condition that leaves out the events which are still needed.

#include "sqlite/space/sqlite_drop_order.hpp"

#include "common/drop_classes.hpp"
#include "core/internal/rule_values.hpp"
#include "sql/counters.hpp"
#include "sql/referenced_rows.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

constexpr std::string_view kCounterPrefix = "dropped:";

/// Returns an SQL condition that matches `text` as glob_match() does in C++, where `[` is an ordinary character. The
/// value is cast to text, because whether GLOB matches a BLOB depends on how a writer's SQLite was built.
std::string glob_condition_sql(const char* text, const std::string& glob) {
  std::string literal = backends::replaced_everywhere(backends::enclosed(glob, '\''), "[", "[[]");
  literal = backends::replaced_everywhere(std::move(literal), "{", "' || char(123) || '");  // `{` starts a placeholder.
  return std::string("coalesce(CAST(") + text + " AS TEXT), '') GLOB " + literal;
}

/// Returns the CASE expression for {rank}. `ranks` has the indexes of the classes in the order in which they are
/// tested, and the first that matches counts. An event without a topic is matched by its type.
std::string rank_expression(const std::vector<RoutePattern>& classes, const std::vector<std::size_t>& ranks) {
  std::string text = "CASE";
  for (const std::size_t rank : ranks) {
    const RoutePattern& pattern = classes[rank];
    text += " WHEN " + (pattern.channel == "*" ? "" : glob_condition_sql("publish_channel", pattern.channel) + " AND ");
    text +=
        glob_condition_sql("coalesce(nullif(topic, ''), event_type)", pattern.topic) + " THEN " + std::to_string(rank);
  }
  return text + " END";
}

}  // namespace

DropOrder::DropOrder(std::vector<RoutePattern> classes, bool drops) : drop_classes_(std::move(classes)) {
  if (!drops) throw ConfigError("drop_order needs on_full=drop_oldest, and max_events or max_bytes");
  detail::require_valid_drop_order(drop_classes_);
  const std::vector<std::size_t> ranks = backends::add_default_and_rank_classes(drop_classes_);
  rank_sql_ = rank_expression(drop_classes_, ranks);
  create_index_sql_ =
      backends::render_sql(texts::drop_order_index, {{"stage", texts::drop_stage}, {"rank", rank_sql_}});
}

void DropOrder::ensure_index(Statements& statements) const {
  const std::optional<std::string> present = first_text(statements.get(texts::drop_order_in_use));
  if (present == create_index_sql_) return;
  if (present) statements.driver().execute(std::string(texts::forget_drop_order), "change the drop_order");
  statements.driver().execute(create_index_sql_, "create an index");
}

DropCandidates DropOrder::next_to_drop(Statements& statements, DropStage stage, std::int64_t most,
                                       const std::string& not_needed_condition) const {
  const std::string condition = not_needed_condition.empty() ? "" : " AND " + not_needed_condition;
  Statement& list = statements.get(texts::in_drop_order, nullptr,
                                   {{"stage", texts::drop_stage}, {"rank", rank_sql_}, {"unowed", condition}},
                                   backends::form_of(not_needed_condition));
  DropCandidates found;
  for (const Query rows(list.add(stage, most)); rows->next();) {
    const auto rank = static_cast<std::size_t>(rows->integer(1));
    if (!found.ids.empty() && rank != found.rank) break;
    found.rank = rank;
    found.ids.push_back(rows->integer(0));
  }
  return found;
}

std::size_t DropOrder::rank_of(Statements& statements, const NewEvent& event) const {
  Statement& rank = statements.get(texts::drop_rank, nullptr, {{"rank", rank_sql_}});
  return static_cast<std::size_t>(
      first_integer(rank.add(event.publish_channel, event.topic, event.event_type)).value_or(0));
}

void DropOrder::count_dropped(Statements& statements, const DropCandidates& dropped) const {
  add_to_counter(statements, std::string(kCounterPrefix) + drop_classes_.at(dropped.rank).to_string(),
                 std::ssize(dropped.ids));
}

std::vector<DroppedClass> dropped_by_class(Statements& statements) {
  return rows_of(statements.get(texts::counters_with_prefix).add(kCounterPrefix), [](const Statement& row) {
    return DroppedClass{std::string(row.text(0)), row.count(1)};
  });
}

}  // namespace waybill::sqlite
