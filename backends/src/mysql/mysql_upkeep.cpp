// What an operator does.

#include <algorithm>

#include "common/requests.hpp"
#include "mysql/mysql_repository.hpp"
#include "mysql/mysql_rollup.hpp"
#include "mysql/mysql_tokens.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;

/// For published(), before they leave the outbox.
void note_gone(Statements& statements, std::span<const std::int64_t> ids) {
  if (!statements.texts().is_outbox()) return;
  statements.get_list(texts::note_gone, ids.size()).add_list(ids, kItself).run();
}

}  // namespace

std::size_t MysqlRepository::change_matching(const EventFilter& filter, Command command, std::string_view reason,
                                             std::size_t limit) {
  const std::optional<EventFilter> allowed = backends::narrowed(filter, command);
  if (!allowed || limit == 0) return 0;
  const std::string kept = clip_reason(reason);
  const std::size_t changed = write(to_string(command).data(), [&] {
    std::vector<std::int64_t> ids;
    const auto ask = [&](const EventFilter& which, const Page& page) { return query_within(which, page); };
    const std::vector<Event> events = adopted() ? adopted()->to_change(*allowed, command, limit, ask)
                                                : ask(*allowed, Page{limit, false, std::nullopt, false});
    for (const Event& event : events) ids.push_back(event.id);
    std::size_t count = 0;
    in_parts(ids, [&](std::span<const std::int64_t> part) {
      const bool requeue = command == Command::requeue;
      Statement& rows = statements().get_list(requeue ? texts::requeue_rows : texts::cancel_rows, part.size());
      if (!requeue) rows.add(std::string_view(kept));
      count += rows.add_list(part, kItself).run();
    });
    if (adopted()) adopted()->show(ids);
    return count;
  });
  if (changed == 0) return 0;
  signs_.reset();
  session_->scanner.start_over();
  return changed;
}

std::size_t MysqlRepository::requeue(const EventFilter& filter, std::size_t limit) {
  return change_matching(filter, Command::requeue, {}, limit);
}

std::size_t MysqlRepository::cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) {
  return change_matching(filter, Command::cancel, reason, limit);
}

std::vector<std::int64_t> MysqlRepository::resting_before(std::string_view text, Timestamp before, std::size_t limit) {
  return integers(upkeep().get(text).add(before).add(static_cast<std::int64_t>(limit)));
}

std::size_t MysqlRepository::archive(Timestamp before, std::size_t limit) {
  if (limit == 0) return 0;
  return write("archive", [&] {
    if (adopted()) adopted()->table().require_archive();
    const std::vector<std::int64_t> ids = resting_before(texts::finished, before, limit);
    in_parts(ids, [&](std::span<const std::int64_t> part) {
      note_gone(upkeep(), part);
      Statement& copy = upkeep().get_list(texts::archive_copy, part.size());
      copy.add_list(part, kItself).run();
      delete_rows(upkeep(), texts::delete_rows, part);
    });
    return ids.size();
  });
}

std::size_t MysqlRepository::purge(Timestamp before, std::size_t limit) {
  if (limit == 0) return 0;
  const std::size_t purged = write("purge", [&] {
    const std::size_t count = has_archive() ? purge_within(before, limit) : adopted()->purge(before, limit);
    if (count != 0) add_to_counter(upkeep(), "purged", static_cast<std::int64_t>(count));
    return count;
  });
  if (purged < limit)
    (void)write("purge", [&] { return statements().get(texts::forget_attempts).add(before).add(table_name()).run(); });
  return purged;
}

std::size_t MysqlRepository::purge_within(Timestamp before, std::size_t limit) {
  const std::int64_t cursor = lock_rollup_cursor(upkeep());
  const auto purge_rows = [&](EventTable table, std::string_view text, const std::vector<std::int64_t>& ids) {
    in_parts(ids, [&](std::span<const std::int64_t> part) {
      if (table == EventTable::main) note_gone(upkeep(), part);
      book_purged(upkeep(), table, cursor, part);
      delete_rows(upkeep(), text, part);
    });
    return ids.size();
  };
  const std::size_t count =
      purge_rows(EventTable::archive, texts::purge_archived, resting_before(texts::old_archived, before, limit));
  if (count == limit) return count;
  return count +
         purge_rows(EventTable::main, texts::delete_rows, resting_before(texts::finished, before, limit - count));
}

}  // namespace waybill::mysql
