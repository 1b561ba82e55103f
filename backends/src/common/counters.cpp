// Reads and writes an SQL store's counters, such as the number of purged events, and its metadata entries, which the
// code calls notes.

#include "common/counters.hpp"

#include <array>

namespace waybill::backends {
namespace {

std::string counter_name(const Statements& statements, std::string_view name) {
  const std::string& scope = statements.texts().scope;
  return scope.empty() ? std::string(name) : statements.driver().kept_name(std::string(name) + " " + scope);
}

}  // namespace

std::string note_name(const Statements& statements, const std::string& of, std::string_view name) {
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

std::optional<std::string> read_note(OpenStore& store, std::string_view name) {
  return store.read("note", [&] { return store.rows().note(note_name(store.table(), name)); });
}

void write_note(OpenStore& store, std::string_view name, std::string_view value, NoteChange change) {
  constexpr std::array<std::string_view, 3> kTexts{"set_note", "add_note", "forget_note"};
  const std::string_view text = kTexts[static_cast<std::size_t>(change)];
  store.write("set note", [&] { store.rows().named(text).add(note_name(store.table(), name), value).run(); });
}

bool exchange_note(OpenStore& store, std::string_view name, std::string_view expected, std::string_view value) {
  return store.write("set note", [&] {
    const std::string kept = note_name(store.table(), name);
    const auto is_expected = [&] { return store.rows().note(kept).value_or("") == expected; };
    if (!is_expected()) return false;
    store.rows().add_note(kept, "");  // On a server this locks the note, even a new one.
    if (!is_expected()) return false;
    store.rows().set_note(kept, value);
    return true;
  });
}

}  // namespace waybill::backends
