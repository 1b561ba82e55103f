// What was delivered, in the order in which it was published.

#include "common/event_row.hpp"
#include "common/requests.hpp"
#include "mysql/mysql_repository.hpp"
#include "mysql/mysql_schema.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;

constexpr std::string_view kIndex = "idx_published";

Statement& published_rows(Statements& statements, std::string_view what, std::string_view index, const Position& after,
                          std::size_t limit) {
  static constexpr std::string_view kVariants[] = {"oldest", "oldest, scan", "events", "events, scan"};
  const std::string_view variant = kVariants[(what == backends::kEventColumns ? 2 : 0) + (index == kIndex ? 0 : 1)];
  return statements.get(texts::published, variant.data(), {{"what", what}, {"index", index}})
      .add(after.time)
      .add(after.time)
      .add_id(after.id)
      .add(static_cast<std::int64_t>(limit));
}

/// The last event in the order of publication that was archived or purged.
std::optional<Position> last_gone(Statements& statements) {
  const Query query(statements.get(texts::note).add(std::string_view("gone")));
  return query->next() ? parse_position(query->text(0)) : std::nullopt;
}

}  // namespace

/// The user decides when a large table gets an index: without it each page reads the whole table.
std::string_view MysqlRepository::published_index() {
  const auto indexes = indexes_of(statements(), "biz_outbox_event");
  if (indexes.find(std::string(kIndex)) != indexes.end()) return kIndex;
  if (options_.log && !std::exchange(slow_replay_told_, true))
    options_.log(LogLevel::warning,
                 "replay reads the whole table for each page; it is quick with: " + std::string(kPublishedIndexSql));
  return "PRIMARY";
}

PublishedPage MysqlRepository::published(const PublishedRequest& request) {
  backends::require_sensible(request);
  return read("replay", [&] {
    if (adopted()) adopted()->table().refuse_replay();
    PublishedPage page{.seen = request.after};
    const std::string_view index = published_index();
    {
      const Query held(statements().get(texts::held).add(std::string_view(request.owner)));
      while (held->next())
        backends::note_held(request, held->text(0), held->optional_text(1), {held->time(2), held->integer(3)}, page);
    }
    {
      const Query oldest(published_rows(statements(), "last_publish_time, id", index, {}, 1));
      if (oldest->next()) page.oldest = Position{oldest->time(0), oldest->integer(1)};
    }
    std::size_t looked = 0;
    {
      const Query rows(published_rows(statements(), backends::kEventColumns, index, request.after, request.limit));
      for (; rows->next(); ++looked) backends::add_published(request, backends::read_event(*rows), page);
    }
    page.more = looked == request.limit;
    page.complete = last_gone(statements()).value_or(Position{}) <= request.after;
    return page;
  });
}

}  // namespace waybill::mysql
