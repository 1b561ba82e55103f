// What the database says of an adopted table, and the delivery table beside it.

#include "common/adopted_store.hpp"
#include "common/schema.hpp"

namespace waybill::backends {
namespace {

AdoptedTable read_table(Statements& statements, const TableModel& model) {
  TableFacts facts = read_facts(statements, model.table);
  ColumnTimes times(statements, model, facts);
  return AdoptedTable(model, std::move(facts), std::move(times), statements.driver().dialect);
}

/// The note that says which table a delivery table serves.
std::string note_of(const Driver& driver, const TableModel& model) {
  return driver.kept_name("table of " + model.delivery_table);
}

std::optional<std::string> served_table(Statements& statements, const TableModel& model) {
  return first_text(statements.named("note").add(note_of(statements.driver(), model)));
}

void require_served(const TableModel& model, const std::optional<std::string>& served) {
  if (!served)
    throw StorageError(ErrorCode::schema, "table '" + model.table + "' has no " + model.delivery_table +
                                              " beside it; create it with `waybill init`");
  if (*served != model.table)
    throw StorageError(ErrorCode::schema, "table '" + model.table + "': " + model.delivery_table +
                                              " belongs to table '" + *served +
                                              "'; give this one a delivery_table of another name");
}

}  // namespace

AdoptedTable read_served_table(Statements& statements, const TableModel& model) {
  AdoptedTable table = read_table(statements, model);
  require_served(model, served_table(statements, model));
  return table;
}

void create_delivery_tables(Statements& statements, const std::optional<TableModel>& chosen, const LogSink& log,
                            const MissingOf& missing_of,
                            const std::function<void(const std::function<void()>&)>& at_once) {
  const auto create = [&](const TableModel& model) {
    const std::string script = read_table(statements, model).render_delivery(statements.text("create_delivery_table"));
    at_once([&] {
      const auto served = served_table(statements, model);
      if (served) require_served(model, served);
      make_parts(statements, missing_of(script), served ? log : LogSink{});
      statements.named("set_note").add(note_of(statements.driver(), model), model.table).run();
    });
  };
  try {
    create(*known_table("biz_message_event"));
  } catch (const StorageError& error) {
    // Somebody's own table of that name is no reason to have no outbox.
    if (error.code() != ErrorCode::schema) throw;
    if (log) log(LogLevel::warning, std::string("`waybill work` is not possible here: ") + error.what());
  }
  if (chosen) create(*chosen);
}

std::string delivery_tables_sql(const Driver& dialect, std::string_view if_there,
                                const std::optional<TableModel>& chosen, const std::function<Statements&()>& connect) {
  const auto noted = [&](const TableModel& model, const std::string& script) {
    return script + "\n\nINSERT INTO waybill_note (name, value)\nVALUES ('" + note_of(dialect, model) + "', '" +
           model.table + "')" + std::string(if_there) + ";\n\n";
  };
  const std::string_view create = dialect.text("create_delivery_table");
  const TableModel& message = *known_table("biz_message_event");
  std::string text = noted(message, AdoptedTable::render_delivery(create, message));
  // Its delivery table has a key of the same type.
  if (chosen && chosen->table != message.table)
    text += noted(*chosen, read_table(connect(), *chosen).render_delivery(create));
  return text;
}

}  // namespace waybill::backends
