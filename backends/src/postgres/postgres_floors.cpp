#include "postgres/postgres_floors.hpp"

#include <algorithm>

#include "common/text_lists.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

constexpr std::chrono::milliseconds kRefreshEvery{50};
constexpr Pacing kSweepPacing{30, std::chrono::seconds{1}, std::chrono::seconds{60}};
/// Fewer ids leave too few dead entries to matter, and their table is always scanned from the front.
constexpr std::uint64_t kFewestIds = 10'000;

}  // namespace

Floors::Floors(SessionValues& values)
    : values_(values),
      refreshes_({0, kRefreshEvery, kRefreshEvery}, stopwatch_of(values.clock)),
      sweeps_(kSweepPacing, stopwatch_of(values.clock)) {}

void Floors::refresh(Statements& statements) {
  const bool sweeps = sweeps_.is_due();
  if (!sweeps && !refreshes_.is_due()) return apply();
  sweeps_.begin();
  const Query facts(statements.get(sql::postgres::floor_facts).add(sweeps ? kLowestId : new_floor_, sweeps));
  (void)facts->next();
  const auto id_or = [&](int column, std::int64_t none) {
    return facts->is_null(column) ? none : facts->integer(column);
  };
  if (!facts->is_null(2)) lowest_seen_ = std::min(facts->integer(2), lowest_seen_.value_or(facts->integer(2)));
  const std::int64_t highest = id_or(3, awaited_);
  const bool is_large = lowest_seen_ && highest >= *lowest_seen_ &&
                        static_cast<std::uint64_t>(highest) - static_cast<std::uint64_t>(*lowest_seen_) >= kFewestIds;
  // `complete_` is from before this statement's snapshot, which therefore shows all rows up to it.
  const std::int64_t floor = is_large ? std::min(id_or(0, complete_), complete_) : kLowestId;
  // Between sweeps, it is not known what has become of unsettled events below the floor of the new ones.
  if (sweeps || open_floor_ == new_floor_) open_floor_ = std::min(floor, id_or(1, floor));
  new_floor_ = floor;
  apply();
  follow_writers(highest, facts->text(4));
  if (sweeps) sweeps_.end();
  refreshes_.pause_for(is_large ? kRefreshEvery : sweeps_.left());
}

void Floors::apply() noexcept {
  values_.new_floor = new_floor_;
  values_.open_floor = open_floor_;
}

// A writer locks the table or its sequence before it draws an id, and until its commit is visible.
void Floors::follow_writers(std::int64_t highest, std::string_view writers) {
  const std::vector<std::string> open = backends::split_at(writers, " ");
  if (std::any_of(open.begin(), open.end(), [&](const std::string& one) { return writers_.contains(one); })) return;
  complete_ = open.empty() ? highest : awaited_;
  awaited_ = highest;
  writers_ = {open.begin(), open.end()};
}

}  // namespace waybill::postgres
