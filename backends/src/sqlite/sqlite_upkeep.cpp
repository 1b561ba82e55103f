// What an operator does.

#include <algorithm>

#include "common/requests.hpp"
#include "sqlite/sqlite_repository.hpp"
#include "sqlite/sqlite_rollup.hpp"
#include "sqlite/sqlite_schema.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

// Bounds that keep a transaction short.
constexpr std::int64_t kPagesReturned = 2000;
constexpr std::size_t kPartEvents = 1000;
constexpr std::size_t kPartBytes = 4U << 20;

std::vector<std::int64_t> still_finished(Statements& statements, EventTable table, Timestamp before,
                                         const std::vector<std::int64_t>& ids) {
  const char* name = table == EventTable::main ? "biz_outbox_event" : "biz_outbox_event_archive";
  const std::string list = json_list(ids, [](std::int64_t id) { return id; });
  return integers(statements.get(texts::still_finished, name, {{"table", name}}).bind(1, before).bind(2, list));
}

}  // namespace

std::size_t SqliteRepository::look_after(const Chore& chore) {
  const std::vector<Found> found = read(chore.doing, chore.search);
  const std::size_t changed = in_parts(chore, found);
  if (changed != 0 || found.empty()) return changed;
  // Others were quicker with each of them, but 0 would say that there are no more.
  const auto search_and_change = [&] {
    Ids ids;
    for (const Found& one : chore.search()) ids.push_back(one.id);
    return chore.change(ids);
  };
  return write(chore.doing, search_and_change, chore.purpose);
}

std::size_t SqliteRepository::in_parts(const Chore& chore, std::span<const Found> found) {
  std::size_t changed = 0;
  std::size_t most = kPartEvents;
  do {
    Ids ids;
    for (std::size_t bytes = 0; ids.size() < std::min(most, found.size()) && bytes < kPartBytes;) {
      bytes += found[ids.size()].bytes;
      ids.push_back(found[ids.size()].id);
    }
    const std::size_t done = fitting(ids.size(), chore.last_resort, [&](std::size_t count) {
      ids.resize(count);
      changed += write(
          chore.doing, [&] { return chore.change(ids); }, chore.purpose);
    });
    found = found.subspan(done);
    most = std::min(kPartEvents, 2 * done);
  } while (!found.empty());
  return changed;
}

std::size_t SqliteRepository::each_matching(const EventFilter& filter, Command command, std::string_view reason,
                                            std::size_t limit) {
  const std::optional<EventFilter> allowed = backends::narrowed(filter, command);
  if (!allowed) return 0;
  const char* doing = to_string(command).data();
  const auto ask = [&](const EventFilter& which, const Page& page) { return query_within(which, page); };
  const auto change = [&](const Ids& ids) {
    session_->reserve.expect_rows(ids.size());
    const std::string kept = reason_to_keep(reason);
    const Timestamp time = now();
    std::size_t count = 0;
    for (const std::int64_t id : ids) {
      Statement& row = statements().get(command == Command::requeue ? texts::requeue_row : texts::cancel_row);
      row.bind(1, id).bind(2, time);
      if (command == Command::cancel) row.bind(3, kept);
      count += static_cast<std::size_t>(row.run());
    }
    if (adopted()) adopted()->show(ids);
    return count;
  };
  const auto search = [&] {
    std::vector<Found> found;
    for (const Event& event : ask(*allowed, Page{limit, false, std::nullopt}))
      found.push_back({event.id, event.event_payload.size()});
    return found;
  };
  const auto change_found = [&](Ids ids) {
    std::erase_if(ids, [&](std::int64_t id) { return !still_matches(*allowed, id); });
    return change(ids);
  };
  std::size_t changed = 0;
  const auto change_adopted = [&](std::size_t most) {  // to search there is to write
    changed = write(doing, [&] {
      Ids ids;
      for (const Event& event : adopted()->to_change(*allowed, command, most, ask)) ids.push_back(event.id);
      return change(ids);
    });
  };
  if (options_.table)
    fitting(limit, LastResort::none, change_adopted);
  else
    changed = look_after({doing, Purpose::change, LastResort::purge, search, change_found});
  if (changed == 0) return 0;
  changed_ = true;
  session_->scanner.start_over();
  return changed;
}

std::size_t SqliteRepository::requeue(const EventFilter& filter, std::size_t limit) {
  return each_matching(filter, Command::requeue, {}, limit);
}

std::size_t SqliteRepository::cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) {
  return each_matching(filter, Command::cancel, reason, limit);
}

void SqliteRepository::add_resting(std::string_view text, Timestamp before, std::size_t limit,
                                   std::vector<Found>& found) {
  const Query rows(upkeep().get(text));
  rows->bind(1, before).bind(2, static_cast<std::int64_t>(limit - found.size()));
  while (rows->step()) found.push_back({rows->integer(0), static_cast<std::size_t>(rows->integer(1))});
}

std::size_t SqliteRepository::archive(Timestamp before, std::size_t limit) {
  if (limit == 0) return 0;
  const auto search = [&] {
    if (adopted()) adopted()->table().require_archive();
    std::vector<Found> found;
    add_resting(texts::finished, before, limit, found);
    return found;
  };
  const auto change = [&](const Ids& found) {
    const Timestamp time = now();
    const Ids ids = still_finished(upkeep(), EventTable::main, before, found);
    note_gone(upkeep(), ids);
    for (const std::int64_t id : ids) {
      upkeep().get(texts::archive_copy).bind(1, id).bind(2, time).run();
      upkeep().get(texts::delete_row).bind(1, id).run();
    }
    return ids.size();
  };
  return look_after({"archive", Purpose::change, LastResort::none, search, change});
}

std::size_t SqliteRepository::purge(Timestamp before, std::size_t limit) {
  if (limit == 0) return 0;
  std::size_t purged = 0;
  if (guarded("purge", [&] { return has_archive(); })) {
    purged = purge_own(before, limit);
  } else {
    fitting(limit, LastResort::none, [&](std::size_t most) {
      const auto remove = [&] {
        const std::size_t count = adopted()->purge(before, most);
        if (count != 0) add_to_counter(upkeep(), "purged", count);
        return_space(count < most, before);
        return count;
      };
      purged = write("purge", remove, Purpose::remove);
    });
  }
  while (purged == 0 && session_->reserve.is_low() && shrink()) continue;  // there it goes in small steps
  // The file gets shorter when the WAL has been moved into it.
  if (purged < limit) session_->connection.try_checkpoint(options_.busy_timeout);
  return purged;
}

std::size_t SqliteRepository::purge_own(Timestamp before, std::size_t limit) {
  bool is_last = false;
  const auto search = [&] {
    std::vector<Found> found;
    for (const std::string_view text : {texts::old_archived, texts::finished}) add_resting(text, before, limit, found);
    is_last = found.size() < limit;
    return found;
  };
  const auto change = [&](const Ids& found) {
    const Timestamp time = now();
    std::size_t count = 0;
    for (const EventTable table : {EventTable::archive, EventTable::main}) {
      const Ids ids = still_finished(upkeep(), table, before, found);
      purge_rows(upkeep(), table, ids, time);
      count += ids.size();
    }
    return_space(is_last, before);
    return count;
  };
  return look_after({"purge", Purpose::remove, LastResort::none, search, change});
}

void SqliteRepository::return_space(bool is_last, Timestamp before) {
  const std::int64_t spare = session_->reserve.spare_pages();
  if (is_last) statements().get(texts::forget_attempts).bind(1, before).bind(2, table_name()).bind(3, spare).run();
  const std::int64_t pages = std::clamp<std::int64_t>(spare, 1, kPagesReturned);
  run_script(statements(), "PRAGMA incremental_vacuum(" + std::to_string(pages) + ")", "return space");
}

bool SqliteRepository::shrink() {
  const auto unused = [&] { return statements().integer("PRAGMA freelist_count"); };
  const auto work = [&] {
    const std::int64_t before = unused();
    return_space(false, {});
    return unused() < before;
  };
  return write("purge", work, Purpose::remove);
}

bool SqliteRepository::purge_for_room() {
  constexpr std::size_t kAtOnce = 200;
  if (shrink()) return true;
  if (adopted()) return false;  // those rows are the user's
  const std::size_t purged = purge_own(Timestamp::max(), kAtOnce);
  if (purged != 0 && options_.log)
    options_.log(LogLevel::warning, "the disk is full: the " + std::to_string(purged) +
                                        " oldest finished events were purged, so that the others can go on");
  return purged != 0;
}

}  // namespace waybill::sqlite
