// What was delivered, in the order in which it was published.

#include "common/event_row.hpp"
#include "common/requests.hpp"
#include "sqlite/sqlite_repository.hpp"
#include "sqlite/sqlite_schema.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

enum class What { events, oldest };

/// The walk along the index; without one (a file that may not be written) over the table.
Statement& published_rows(Statements& statements, What what, bool has_index) {
  static constexpr std::string_view kVariants[] = {"events", "events, scan", "oldest", "oldest, scan"};
  const std::string_view variant = kVariants[(what == What::oldest ? 2 : 0) + (has_index ? 0 : 1)];
  return statements.get(texts::published, variant.data(),
                        {{"what", what == What::oldest ? "last_publish_time, id" : backends::kEventColumns},
                         {"index", has_index ? "INDEXED BY idx_outbox_published" : ""}});
}

/// The last event in the order of publication that was archived or purged.
std::optional<Position> last_gone(Statements& statements) {
  const Query query(statements.get(texts::note));
  query->bind(1, "gone");
  return query->step() ? parse_position(query->text(0)) : std::nullopt;
}

}  // namespace

PublishedPage SqliteRepository::published(const PublishedRequest& request) {
  backends::require_sensible(request);
  guarded("replay", [&] {
    if (adopted()) adopted()->table().refuse_replay();
    if (session_->published_index) return;
    if (options_.mode != OpenMode::read_only && !has_index(statements(), "idx_outbox_published")) {
      try {
        transact(Purpose::append, [&] { ensure_published_index(statements()); });
      } catch (const StorageError& error) {
        if (error.code() != ErrorCode::full) throw;  // a scan does as well
      }
    }
    session_->published_index = has_index(statements(), "idx_outbox_published");
  });
  return read("replay", [&] {
    PublishedPage page{.seen = request.after};
    const Query held(statements().get(texts::held));
    held->bind(1, request.owner);
    while (held->step())
      backends::note_held(request, held->text(0), held->optional_text(1), {held->time(2), held->integer(3)}, page);
    const Query oldest(published_rows(statements(), What::oldest, session_->published_index));
    oldest->bind(1, std::int64_t{-1}).bind(2, std::int64_t{0}).bind(3, std::int64_t{1});
    if (oldest->step()) page.oldest = Position{oldest->time(0), oldest->integer(1)};
    const Query rows(published_rows(statements(), What::events, session_->published_index));
    rows->bind(1, request.after.time).bind(2, request.after.id).bind(3, static_cast<std::int64_t>(request.limit));
    std::size_t looked = 0;
    for (; rows->step(); ++looked) backends::add_published(request, backends::read_event(*rows), page);
    page.more = looked == request.limit;
    page.complete = last_gone(statements()).value_or(Position{}) <= request.after;
    return page;
  });
}

}  // namespace waybill::sqlite
