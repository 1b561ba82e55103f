// Decides whether the user has to name a time zone, and words the question (see zone_question.hpp).

#include "sql/times/zone_question.hpp"

#include "core/internal/notes.hpp"
#include "sql/schema/first_notes.hpp"
#include "sql/times/time_zone.hpp"
#include "waybill/rules.hpp"

namespace waybill::backends {
namespace {

std::optional<std::string> note_of(Statements& statements, const std::string& scope, std::string_view name) {
  return tolerating({ErrorCode::denied, ErrorCode::schema},
                    [&] { return statements.note(note_name_for(statements.driver(), scope, name)); });
}

StoreRules rules_of(Statements& statements, const std::string& scope) {
  return StoreRules::from_note(note_of(statements, scope, notes::kRules).value_or(""));
}

std::string question(const ServerZone& server, const std::string& table, const std::string& command) {
  const auto run = [&](const std::string& zone) { return "run `" + command + " 'URL?time_zone=" + zone + "'`"; };
  return "the times of table " + table + " name no time zone, and the server's is " + server.name +
         (server.is_seasonal_offset ? " today, and has daylight saving time" : "") +
         ". If your programs write local times, as NOW() does, " +
         (server.is_seasonal_offset ? run("AREA/CITY") + " with the zone's name, such as Europe/Berlin"
                                    : run(server.name)) +
         "; if they write UTC, " + run("UTC");
}

}  // namespace

std::optional<Duration> server_offset(Statements& statements, const std::string& zone) {
  const std::optional<std::int64_t> seconds = first_integer(statements.named("zone_offset").add(zone));
  return seconds ? std::optional<Duration>(std::chrono::seconds{*seconds}) : std::nullopt;
}

// A zone without a usable name is described by its offset. That holds for MySQL's SYSTEM, of which the server tells
// only an abbreviation, and CST alone stands for three zones. To PostgreSQL, a name such as UTC+8 lies in the west.
ServerZone zone_of_server(Statements& statements) {
  const Duration offset = server_offset(statements).value_or(Duration{0});
  const Query row(statements.named("server_zone"));
  (void)row->next();
  const bool changes = row->integer(1) != 0;
  const bool is_utc = offset == Duration{0} && !changes;
  const auto named = row->text(0) == "localtime" ? nullptr : TimeZone::find(row->text(0));
  if (named && named->offset_at(SystemClock{}.now()) == offset) return {named->name(), offset, is_utc, changes};
  return {format_offset(offset), offset, is_utc, changes, changes};
}

ZoneNeeded::ZoneNeeded(const ServerZone& server, const std::string& table, const std::string& command)
    : ConfigError(question(server, table, command)) {}

bool is_zone_settled(Statements& statements, const std::string& scope) {
  return rules_of(statements, scope).find("time_zone") != nullptr ||
         note_of(statements, scope, notes::kRoutes).has_value();
}

bool is_set_up_without_init(Statements& statements, const std::string& scope) {
  const StoreRules rules = rules_of(statements, scope);
  const Rule* preset = rules.find("preset");
  return preset != nullptr && preset->since == Timestamp{};
}

}  // namespace waybill::backends
