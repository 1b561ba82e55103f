#include "sqlite/sqlite_adopted.hpp"

#include <map>
#include <new>

#include "common/event_row.hpp"
#include "sqlite/sqlite_connection.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "sqlite/sqlite_schema.hpp"
#include "waybill/limits.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using backends::AdoptedTable;
using backends::TableFacts;

constexpr auto kItself = [](std::int64_t id) { return id; };

TableFacts facts_of(Statements& statements, const std::string& table) {
  TableFacts facts;
  std::map<std::int64_t, std::string> key;
  const Query columns(statements.get(texts::table_columns));
  columns->bind(1, table);
  while (columns->step()) {
    facts.columns.push_back(
        {std::string(columns->text(0)), std::string(columns->text(1)), {}, 0, columns->integer(2) == 0});
    if (columns->integer(3) != 0) key.emplace(columns->integer(3), columns->text(0));
  }
  for (auto& [place, name] : key) facts.primary_key.push_back(std::move(name));
  const Query indexes(statements.get(texts::table_indexes));
  indexes->bind(1, table);
  while (indexes->step()) {
    if (facts.indexes.empty() || facts.indexes.back().name != indexes->text(0))
      facts.indexes.push_back({std::string(indexes->text(0)), {}, indexes->integer(1) != 0});
    facts.indexes.back().columns.emplace_back(indexes->text(2));
  }
  return facts;
}

std::optional<std::string> served_table(Statements& statements, const TableModel& model) {
  const std::string name = AdoptedTable::note_of(model);
  const Query note(statements.get(texts::note));
  note->bind(1, name);
  return note->step() ? note->optional_text(0) : std::nullopt;
}

std::string_view blob_of(sqlite3_value* value) {
  const auto* bytes = static_cast<const char*>(sqlite3_value_blob(value));
  return {bytes, static_cast<std::size_t>(sqlite3_value_bytes(value))};
}

void sql_is_utf8(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  sqlite3_result_int(call, utf8_length(blob_of(values[0])) ? 1 : 0);
}

void sql_text(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  try {
    if (const auto text = backends::text_of_bytes(blob_of(values[0])))
      sqlite3_result_text64(call, text->data(), text->size(), SQLITE_TRANSIENT, SQLITE_UTF8);
  } catch (const std::bad_alloc&) {
    sqlite3_result_error_nomem(call);
  }
}

/// SQLite takes any bytes for text. Only our statements call these; nothing in the file names them.
void add_byte_functions(sqlite3* db) {
  for (const auto& [name, function] : {std::pair{"waybill_is_utf8", &sql_is_utf8}, {"waybill_text", &sql_text}})
    if (sqlite3_create_function(db, name, 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nullptr, function, nullptr, nullptr) !=
        SQLITE_OK)
      throw_last_error(db, "open");
}

}  // namespace

AdoptedTable read_table(Statements& statements, const TableModel& model) {
  return AdoptedTable(model, facts_of(statements, model.table), backends::Dialect::sqlite);
}

void create_delivery_table(Statements& statements, const TableModel& model, const LogSink& log) {
  const std::string script = read_table(statements, model).render_delivery(texts::create_delivery_table);
  WriteTransaction transaction(statements);
  const auto served = served_table(statements, model);
  if (served) AdoptedTable::require_served(model, served);
  make_missing(statements, script, served ? log : LogSink{});
  const std::string name = AdoptedTable::note_of(model);
  statements.get(texts::set_note).bind(1, name).bind(2, model.table).run();
  transaction.commit();
}

Adopted::Adopted(Statements& statements, AdoptedTable adopted, const IClock& clock, bool writable)
    : AdoptedStore(std::move(adopted)),
      statements_(statements),
      clock_(clock),
      views_{{Statements(statements.db(), table().view_texts(View::all)),
              Statements(statements.db(), table().view_texts(View::unfinished)),
              Statements(statements.db(), table().view_texts(View::listed)),
              Statements(statements.db(), table().view_texts(View::listed_unfinished)),
              Statements(statements.db(), table().view_texts(View::one)),
              Statements(statements.db(), table().view_texts(View::archived)),
              Statements(statements.db(), table().view_texts(View::keyed))}},
      upkeep_(statements.db(), table().upkeep_texts()),
      texts_{table().render(texts::adopted_register),       table().render(texts::adopted_register_behind),
             table().render(texts::adopted_newest_key),     table().render(texts::adopted_show),
             table().render(texts::adopted_done),           table().render(texts::adopted_stale),
             table().render(texts::adopted_purge),          table().render(texts::adopted_delete),
             table().render(texts::adopted_unknown_status), table().render(texts::adopted_refresh),
             table().render(texts::adopted_flawed),         table().render(texts::adopted_give_up),
             table().render(texts::adopted_bad_rows)} {
  AdoptedTable::require_served(table().model(), served_table(statements_, table().model()));
  add_byte_functions(statements_.db());
  statements_.use(table().delivery_texts());
  // Prepared once, so that a column that can't be written is told now.
  if (writable) (void)statements_.get(texts_.show);
}

std::optional<std::string> Adopted::unknown_status() {
  const Query unknown(statements_.get(texts_.unknown_status));
  return unknown->step() ? unknown->optional_text(0) : std::nullopt;
}

bool Adopted::insert(const NewEvent& event, Timestamp now) {
  if (append_text_.empty()) append_text_ = table().append_text();
  Statement& row = statements_.get(append_text_);
  int place = 0;
  for (const AdoptedTable::Value& value : table().appended(event, now))
    std::visit([&](const auto& one) { row.bind(++place, one); }, value);
  return row.run() == 1;
}

std::optional<Event> Adopted::look(View view, std::string_view number) {
  const Query query(this->view(view).get(texts::adopted_find));
  query->bind(1, number);
  if (!query->step()) return std::nullopt;
  return backends::read_event(*query);
}

Statements& Adopted::view(View view) { return views_[static_cast<std::size_t>(view)]; }

void Adopted::show(std::span<const std::int64_t> ids) {
  if (ids.empty()) return;
  const std::string list = json_list(ids, kItself);
  statements_.get(texts_.show).bind(1, list).run();
}

void Adopted::refresh(std::span<const std::int64_t> ids) {
  const std::string list = json_list(ids, kItself);
  statements_.get(texts_.refresh).bind(1, list).run();
}

void Adopted::give_up(std::span<const std::int64_t> ids) {
  const std::string list = json_list(ids, kItself);
  statements_.get(texts_.give_up).bind(1, clock_.now()).bind(2, list).run();
}

std::vector<Event> Adopted::flawed() {
  std::vector<Event> events;
  const Query rows(statements_.get(texts_.flawed));
  while (rows->step()) events.push_back(read_flawed(*rows));
  return events;
}

std::vector<std::string> Adopted::bad_rows(std::int64_t among) {
  std::vector<std::string> told;
  const Query rows(statements_.get(texts_.bad_rows).bind(1, among));
  while (rows->step()) told.push_back(read_bad_rows(*rows));
  return told;
}

std::size_t Adopted::remove_finished(Timestamp before, std::size_t limit) {
  Statement& rows = statements_.get(texts_.purge);
  return static_cast<std::size_t>(rows.bind(1, before).bind(2, static_cast<std::int64_t>(limit)).run());
}

void Adopted::remove(std::span<const std::string> keys) {
  for (const std::string& key : keys) statements_.get(texts_.remove).bind(1, key).run();
}

std::int64_t Adopted::newest_key() { return statements_.integer(texts_.newest_key); }

std::size_t Adopted::register_all(std::size_t most) {
  Statement& rows = statements_.get(texts_.register_all);
  return static_cast<std::size_t>(rows.bind(1, clock_.now()).bind(2, static_cast<std::int64_t>(most)).run());
}

std::size_t Adopted::register_behind(std::int64_t key, std::size_t most) {
  Statement& rows = statements_.get(texts_.register_behind);
  rows.bind(1, clock_.now()).bind(2, static_cast<std::int64_t>(most)).bind(3, key);
  return static_cast<std::size_t>(rows.run());
}

std::vector<std::int64_t> Adopted::done(Duration ago, std::size_t most) {
  Statement& rows = statements_.get(texts_.done);
  return integers(rows.bind(1, clock_.now() - ago).bind(2, static_cast<std::int64_t>(most)));
}

std::vector<std::int64_t> Adopted::stale(std::size_t most) {
  return integers(statements_.get(texts_.stale).bind(1, static_cast<std::int64_t>(most)));
}

void Adopted::forget(std::span<const std::int64_t> ids) {
  for (const std::int64_t id : ids) statements_.get(texts::delete_row).bind(1, id).run();
}

}  // namespace waybill::sqlite
