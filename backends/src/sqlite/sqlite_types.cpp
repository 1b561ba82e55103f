#include "sqlite/sqlite_types.hpp"

#include <limits>
#include <optional>
#include <string>

#include "common/event_row.hpp"
#include "sqlite/sqlite_repository.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

std::optional<Event> earlier_twin_of(Statements& statements, const Event& event) {
  const Query twin(statements.get(sql::sqlite::earlier_twin));
  twin->bind(1, event.id).bind(2, event.event_no);
  return twin->step() ? std::optional(backends::read_event(*twin)) : std::nullopt;
}

}  // namespace

bool has_odd_books(const Statement& row) {
  constexpr int kRetryCount = 13;
  constexpr int kMaxRetryCount = 14;
  constexpr int kVersion = 23;
  using Small = std::numeric_limits<std::int32_t>;
  const auto fits = [&](int column, std::int64_t most) {
    if (row.type(column) != SQLITE_INTEGER) return false;
    const std::int64_t value = row.integer(column);
    return value >= Small::min() && value <= most;
  };
  return !fits(kRetryCount, Small::max() - 1) || !fits(kMaxRetryCount, Small::max()) ||
         !fits(kVersion, Small::max() - 1);
}

void mend_books(Statements& statements, std::int64_t id) { statements.get(sql::sqlite::mend_books).bind(1, id).run(); }

Event mended(Statements& statements, std::int64_t id) {
  mend_books(statements, id);
  const Query row(statements.get(sql::sqlite::find_by_id));
  (void)row->bind(1, id).step();
  Event event = backends::read_event(*row);
  event.publish_status = Status::pending;  // it was found claimable, even if whole numbers use up its budget
  return event;
}

bool has_byte_numbers(Statements& statements) { return statements.integer(sql::sqlite::has_byte_numbers) != 0; }

Finding types_finding(Statements& statements) {
  const Query odd(statements.get(sql::sqlite::odd_types));
  if (!odd->step() || odd->integer(0) == 0) return {Finding::Level::ok, "types", "as their columns say", {}};
  return {Finding::Level::warning, "types",
          std::to_string(odd->integer(0)) + " rows, from id " + std::to_string(odd->integer(1)) +
              " on, have no whole number in publish_status or deleted (never delivered) or event_version (cut to one)",
          "set whole numbers there, and in the program that writes them"};
}

// As append() would have answered: a duplicate is dropped, a conflict waits for an operator.
void SqliteRepository::set_twins_aside(ClaimResult& claimed) {
  if (claimed.events.empty() || !has_byte_numbers(statements())) return;
  const auto set_aside = [&](const Event& event) {
    const std::optional<Event> twin = earlier_twin_of(statements(), event);
    if (!twin) return false;
    const bool same = content_difference(*twin, event).empty();
    const std::string reason = std::string(same ? "duplicate of" : "conflict with") + " event " +
                               std::to_string(twin->id) + ": the same event_no, once as text and once as BLOB";
    (void)settle_one({token_of(event), Command::reject, std::nullopt, reason, same}, now());
    if (!same) claimed.dead.emplace_back(event).fail_reason = reason;
    return true;
  };
  if (std::erase_if(claimed.events, set_aside) != 0) claimed.more = true;
}

}  // namespace waybill::sqlite
