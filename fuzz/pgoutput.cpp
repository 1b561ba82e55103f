// What PostgreSQL sends of a table and its rows, and the times and positions that any log's reader parses.

#include "features/log/postgres/pgoutput.hpp"

#include "features/log/log_position.hpp"
#include "features/log/log_times.hpp"
#include "fuzz.hpp"

namespace waybill::fuzz {

void check(std::string_view input) {
  (void)unless_refused<StorageError>([&] {
    logs::ByteReader message(input);
    return postgres::read_relation(message);
  });
  (void)unless_refused<StorageError>([&] {
    logs::ByteReader message(input);
    std::vector<std::optional<std::string_view>> values;
    postgres::read_new_tuple(message, values);
    std::string room;
    for (const auto& value : values)
      for (const char* type : {"bpchar", "bytea"})
        if (value)
          must(postgres::value_as_select_text(*value, type, room).size() <= value->size(), "a value does not grow");
    return true;
  });

  if (const std::optional<logs::ParsedColumnTime> written = logs::parse_column_time(input))
    if (const std::optional<Timestamp> time = logs::storable_time(written->time))
      must(parse_time(format_time(*time)) == time, "a row's time can be stored");
  const std::string position = logs::LogPosition::parse(input).text();
  must(logs::LogPosition::parse(position).text() == position, "a position is read back");
}

}  // namespace waybill::fuzz
