// What tells the events of many stores apart.

#include <algorithm>

#include "common/event_row.hpp"
#include "mysql/mysql_repository.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {

// The archive last, so that an event on its way there is not missed.
std::vector<Event> MysqlRepository::find_all(std::span<const std::string> numbers) {
  constexpr std::size_t kNumbersAtOnce = 256;
  return read("find", [&] {
    std::vector<Event> events;
    for (const bool archived : {false, true})
      for (std::size_t at = 0; at < numbers.size(); at += kNumbersAtOnce) {
        const auto part = numbers.subspan(at, std::min(numbers.size() - at, std::size_t{kNumbersAtOnce}));
        Statement& look =
            statements().get_list(archived ? sql::mysql::find_archived_numbers : sql::mysql::find_numbers, part.size());
        const Query rows(look.add_list(part, [](const std::string& number) { return std::string_view(number); }));
        while (rows->next()) events.emplace_back(backends::read_event(*rows)).archived = archived;
      }
    return events;
  });
}

void MysqlRepository::add_note(std::string_view name, std::string_view value) {
  const std::string full = note_name(name);
  (void)write("add note",
              [&] { return statements().get(sql::mysql::add_note).add(std::string_view(full)).add(value).run(); });
}

}  // namespace waybill::mysql
