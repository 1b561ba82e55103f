// Chooses the time zone for a new MySQL store from the zone option in a driver's URL, such as JDBC's `serverTimezone`.
// The zone is adopted only if the driver and the server agree on it, and the store has never been used.

#include "backends/internal/driver_zone.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>

#include "core/internal/choice.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"
#include "features/setup/surveyed.hpp"
#include "sql/times/time_zone.hpp"

namespace waybill::survey {
namespace {

static_assert(notes::kTimeZone.name == "time zone" && notes::kRoutes == "routes");
constexpr std::array<std::string_view, 3> kStoreUsageQueries{
    "SELECT 1 FROM waybill_note WHERE name IN ('time zone', 'routes') LIMIT 1",
    "SELECT 1 FROM biz_outbox_event LIMIT 1", "SELECT 1 FROM biz_message_event LIMIT 1"};

/// The options are those of Connector/J, of mysql2 and of Go's driver. Parsing a URL drops them.
std::string zone_option_of(std::string_view url) {
  const std::size_t query = url.rfind('?');  // The password in a DSN of Go may have one too.
  if (query == std::string_view::npos) return {};
  for (std::string_view value : detail::split_at('&', url.substr(query + 1)))
    if (!detail::find_choice(detail::cut_word(value, '='), "serverTimezone|connectionTimeZone|timezone|loc").empty())
      return percent_decode(value).value_or("");
  return {};
}

std::string zone_of_process() {
  constexpr std::string_view kFolder = "zoneinfo/";
  const char* variable = std::getenv("TZ");
  std::error_code no_link;
  std::string name = variable != nullptr ? variable : std::filesystem::read_symlink("/etc/localtime", no_link).string();
  if (const std::size_t at = name.rfind(kFolder); at != std::string::npos) name.erase(0, at + kFolder.size());
  return name.starts_with(':') ? name.substr(1) : name;
}

/// Returns whether the store is on one of Waybill's own tables. An existing table of the application's has a zone of
/// its own, which the store's option would override.
bool is_for_own_tables(const Url& store, const OpenContext& context) {
  const std::string* table = store.option("table");
  return !context.table && store.option("layout") == nullptr &&
         (table == nullptr || *table == "biz_outbox_event" || *table == "biz_message_event");
}

/// Tables alone are no sign of use: a migration may have made them, or another instance may be making them now.
bool was_store_used(backends::Statements& statements) try {
  const auto has_row = [&](std::string_view sql) {
    return backends::tolerating({ErrorCode::schema}, [&] { return backends::Query(statements.get(sql))->next(); });
  };
  return std::any_of(kStoreUsageQueries.begin(), kStoreUsageQueries.end(), has_row);
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::denied) throw;
  return true;  // Such an account could not give the store a zone either.
}

/// Today's offset is not enough: a fixed one must not stand in for a zone with daylight saving time, nor the reverse.
bool agrees_with_server(const backends::TimeZone& driver, const ServerZone& server) {
  const Timestamp now = SystemClock{}.now();
  const bool has_seasons = !driver.changes().empty() && driver.changes().back().at > now;
  return driver.offset_at(now) == server.offset && has_seasons == server.has_seasons;
}

}  // namespace

// Returns the value for the store's option `time_zone`, or an empty text to leave it unset. A driver may say `local` or
// `auto` for the zone of its process, and `server` for the server's. If the server's zone is known only by today's
// offset, the driver's name for it is used, since that follows daylight saving time.
std::string zone_for_new_store(std::string_view driver_url, const Url& store, const OpenContext& context) {
  std::string name = zone_option_of(driver_url);
  if (name.empty() || (store.scheme != "mysql" && store.scheme != "mariadb")) return {};
  if (store.option("time_zone") != nullptr || !is_for_own_tables(store, context)) return {};
  const std::unique_ptr<ISurveyedDatabase> database = connect_for_survey(store, context);
  const std::optional<ServerZone> server = was_store_used(database->statements()) ? std::nullopt : database->zone();
  if (!server) return {};
  if (!detail::find_choice(name, "local|auto").empty()) name = zone_of_process();
  if (!detail::find_choice(name, "server").empty()) name = server->name;
  const auto driver = backends::TimeZone::find(name);
  if (driver && agrees_with_server(*driver, *server)) {
    if (server->is_utc) return {};
    return server->is_seasonal_offset ? driver->name() : server->name;
  }
  if (context.log)
    context.log(LogLevel::warning,
                "the URL's driver writes times in " + (driver ? driver->name() : "a zone that is unknown here") +
                    ", and NOW() in " + server->name +
                    "; if your own SQL writes the times of events, name their zone in the store option time_zone");
  return {};
}

}  // namespace waybill::survey
