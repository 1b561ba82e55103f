// Reads and writes an SQL store's counters, such as the number of purged events, and its notes, which the
// code calls notes.

#include "sql/counters.hpp"

#include "core/internal/notes.hpp"

namespace waybill::backends {
namespace {

std::string counter_name(const Statements& statements, std::string_view name) {
  const std::string& scope = statements.texts().scope;
  return scope.empty() ? std::string(name) : statements.driver().kept_name(std::string(name) + " " + scope);
}

}  // namespace

std::string note_name(const Statements& statements, const std::string& of, std::string_view name) {
  if (name.starts_with(notes::kInboxTable.name)) return statements.driver().kept_name(std::string(name));
  return of.empty() ? std::string(name) : statements.driver().kept_name(std::string(name) + " of " + of);
}

std::string note_name(Table& table, std::string_view name) {
  return note_name(table.rows(), table.traits().name, name);
}

std::int64_t counter(Statements& statements, std::string_view name) {
  return first_integer(statements.named("counter").add(counter_name(statements, name))).value_or(0);
}

void add_to_counter(Statements& statements, std::string_view name, std::int64_t by) {
  statements.named("add_to_counter").add(counter_name(statements, name), by).run();
}

void set_counter_to_now(Statements& statements, std::string_view name) {
  statements.named("set_counter").add(counter_name(statements, name)).add_now().run();
}

std::optional<std::string> Table::note(std::string_view name) { return rows().note(note_name(*this, name)); }

std::optional<std::string> OpenStore::note(std::string_view name) {
  return read("note", [&] { return table().note(name); });
}

void OpenStore::change_note(std::string_view statement, std::string_view name, std::string_view value) {
  write("set note", [&] { rows().named(statement).add(note_name(table(), name), value).run(); });
}

bool OpenStore::replace_note(std::string_view name, std::string_view expected, std::string_view value) {
  return write("set note", [&] {
    const std::string kept = note_name(table(), name);
    const auto is_expected = [&] { return rows().note(kept).value_or("") == expected; };
    if (!is_expected()) return false;
    rows().add_note(kept, "");  // On a server this locks the note, even a new one.
    if (!is_expected()) return false;
    rows().set_note(kept, value);
    return true;
  });
}

}  // namespace waybill::backends
