#pragma once
// Counters and notes. Each table has its own.

#include "common/open_store.hpp"

namespace waybill::backends {

/// Of the table that the statements are about; 0 when nothing was ever added.
[[nodiscard]] std::int64_t counter(Statements& statements, std::string_view name);
void add_to_counter(Statements& statements, std::string_view name, std::int64_t by);

/// What the table's note of that name is kept under.
[[nodiscard]] std::string note_name(Table& table, std::string_view name);
/// The same for the table whose Traits::name is `of`.
[[nodiscard]] std::string note_name(const Statements& statements, const std::string& of, std::string_view name);

enum class NoteChange {
  set,
  add,     ///< a note that is there stays
  forget,  ///< when it still has that value; SQLite only
};
/// Each in a transaction of its own.
[[nodiscard]] std::optional<std::string> read_note(OpenStore& store, std::string_view name);
void write_note(OpenStore& store, std::string_view name, std::string_view value, NoteChange change = NoteChange::set);
/// IEventQueries::replace_note().
[[nodiscard]] bool exchange_note(OpenStore& store, std::string_view name, std::string_view expected,
                                 std::string_view value);

}  // namespace waybill::backends
