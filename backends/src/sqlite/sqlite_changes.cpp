#include "sqlite/sqlite_changes.hpp"

#include <algorithm>
#include <array>

#include "sql/counters.hpp"
#include "sql/deletion.hpp"
#include "sql/owed_events.hpp"
#include "sqlite/sqlite_writer.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using backends::Priority;

/// This bound, too, keeps a transaction short.
constexpr std::size_t kPartBytes = 4U << 20;

std::size_t change_rows(Store& store, const EventFilter& filter, const EventChange& change, const Ids& ids) {
  constexpr std::array<std::string_view, 4> kTexts{texts::requeue_rows, texts::cancel_rows, texts::reschedule_rows,
                                                   texts::set_due_rows};
  store.reserve().expect_rows(ids.size());
  Statement& rows =
      store.rows().get(update_for(store.rows(), kTexts[static_cast<std::size_t>(change.kind)], ids.size()));
  rows.add_list(ids).add(store.now());
  const std::string kept = store.reserve().reason_to_keep(change.reason);
  if (change.kind == EventChange::Kind::cancel) rows.add(kept);
  if (change.kind == EventChange::Kind::set_due_time) rows.add(change.due);
  const std::size_t count = rows.run();
  store.table().show(ids);
  if (change.kind != EventChange::Kind::requeue) backends::note_changed(store.table(), ids);
  if (std::none_of(filter.statuses.begin(), filter.statuses.end(), is_final)) return count;
  queue_days_of(store.rows(), ids);
  add_to_counter(store.rows(), "rollup_turn", 1);
  return count;
}

}  // namespace

std::size_t change_in_parts(Store& store, const Chore& chore, std::span<const Found> found) {
  std::size_t changed = 0;
  std::size_t most = kPartEvents;
  do {
    Ids ids;
    for (std::size_t bytes = 0; ids.size() < std::min(most, found.size()) && bytes < kPartBytes;) {
      bytes += found[ids.size()].bytes;
      ids.push_back(found[ids.size()].id);
    }
    const std::size_t done = store.fitting(ids.size(), chore.last_resort, [&](std::size_t count) {
      ids.resize(count);
      changed += store.write_for(
          chore.purpose, chore.doing, [&] { return chore.change(ids); }, sync_for(chore.priority));
    });
    found = found.subspan(done);
    most = std::min(kPartEvents, 2 * done);
  } while (!found.empty());
  return changed;
}

std::size_t look_after(Store& store, const Chore& chore) {
  const std::vector<Found> found = store.read(chore.doing, chore.search);
  const std::size_t changed = change_in_parts(store, chore, found);
  if (changed != 0 || found.empty() || chore.priority == Priority::background) return changed;
  // Others were quicker with each of them, but 0 would say that there are no more.
  const auto search_and_change = [&] {
    Ids ids;
    for (const Found& one : chore.search()) ids.push_back(one.id);
    return chore.change(ids);
  };
  return store.write_for(chore.purpose, chore.doing, search_and_change);
}

void add_resting(Statement& search, std::vector<Found>& found) {
  const Query rows(search);
  while (rows->next()) found.push_back({rows->integer(0), static_cast<std::size_t>(rows->integer(1))});
}

std::size_t change_events(Store& store, const EventFilter& filter, const EventChange& change, std::size_t limit) {
  const char* doing = backends::name_of(change.kind);
  const auto ask = [&](const EventFilter& which, const Page& page) { return list_events(store, which, page); };
  const auto matching = [&](std::size_t most) {
    return store.table().to_change(filter, backends::command_like(change.kind), most, ask);
  };
  if (store.guarded(doing, [&] { return store.table().traits().search_writes; })) {
    std::size_t changed = 0;
    store.fitting(limit, nullptr, [&](std::size_t most) {
      changed = store.write(doing, [&] { return change_rows(store, filter, change, matching(most)); });
    });
    return changed;
  }
  const auto search = [&] {
    std::vector<Found> found;
    add_resting(store.rows().get(texts::payload_sizes).add_list(matching(limit)), found);
    return found;
  };
  const auto write = [&](const Ids& ids) {
    return change_rows(store, filter, change, still_matching(store, filter, ids));
  };
  return look_after(store, {doing, Purpose::change, purge_for_room, search, write});
}

}  // namespace waybill::sqlite
