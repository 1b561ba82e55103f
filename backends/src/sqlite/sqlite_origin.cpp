// What tells the events of many stores apart.

#include "common/event_row.hpp"
#include "sqlite/sqlite_repository.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

std::string numbers_as_json(std::span<const std::string> numbers) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string list = "[";
  for (const std::string& number : numbers) {
    list += list.size() > 1 ? ",\"" : "\"";
    for (const char c : number) {
      const auto byte = static_cast<unsigned char>(c);
      if (byte < ' ' || c == '"' || c == '\\')
        list.append("\\u00").append({kDigits[byte >> 4U], kDigits[byte & 15U]});
      else
        list += c;
    }
    list += '"';
  }
  return list + "]";
}

}  // namespace

// The archive last, so that an event on its way there is not missed.
std::vector<Event> SqliteRepository::find_all(std::span<const std::string> numbers) {
  const std::string list = numbers_as_json(numbers);
  return read("find", [&] {
    std::vector<Event> events;
    for (const bool archived : {false, true}) {
      const Query rows(statements().get(archived ? sql::sqlite::find_archived_numbers : sql::sqlite::find_numbers));
      rows->bind(1, list);
      while (rows->step()) events.emplace_back(backends::read_event(*rows)).archived = archived;
    }
    return events;
  });
}

void SqliteRepository::add_note(std::string_view name, std::string_view value) {
  const std::string full = note_name(name);
  (void)write("add note", [&] { return statements().get(sql::sqlite::add_note).bind(1, full).bind(2, value).run(); });
}

}  // namespace waybill::sqlite
