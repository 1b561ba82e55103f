// Writes and reads the backup file of a MySQL or PostgreSQL store. It is a text file with a title line, lines of SQL,
// and a last line with a checksum.

#include "features/backup/remote_dump.hpp"

#include <fstream>
#include <set>

#include "core/internal/relay_list.hpp"
#include "sql/dialect.hpp"

namespace waybill::remote {

std::vector<std::string> dumped_tables(backends::Statements& statements, const std::optional<TableModel>& chosen) {
  std::set<std::string> tables{"biz_event_inbox",          "biz_event_stat",  "biz_message_stat", "waybill_stat_day",
                               "waybill_message_stat_day", "waybill_attempt", "waybill_counter",  "waybill_note"};
  // `init` creates no delivery table beside an unrelated table of that name.
  if (const std::string& messages = known_table("biz_message_event")->delivery_table; has_table(statements, messages))
    tables.insert(messages);
  if (has_table(statements, "waybill_subscription"))
    for (const char* part : {"", "_mark", "_queue", "_held"}) tables.insert(std::string("waybill_subscription") + part);
  for (const std::string_view table : backends::kEventTableNames) tables.emplace(table);
  std::vector<std::string> in_order(tables.begin(), tables.end());
  if (chosen)
    for (const std::string& table : tables_of_mapping(statements, *chosen))
      if (!tables.contains(table)) in_order.push_back(table);
  return in_order;
}

std::string read_dump(const std::string& path, std::string_view title, const std::string& server,
                      const std::function<void(const std::string&)>& use) {
  std::ifstream file(path, std::ios::binary);
  if (!file) backends::throw_file_error("read", path);
  std::string line(title.size(), '\0');
  std::string taken;
  if (!file.read(line.data(), std::ssize(line)) || line != title || !std::getline(file, taken) || !parse_time(taken))
    throw StorageError(ErrorCode::invalid, "'" + path + "' is not a " + server + " backup from `waybill backup`");
  for (std::uint64_t sum = detail::fnv1a(line + taken); std::getline(file, line); sum = detail::fnv1a(line, sum)) {
    if (line == checksum_line(sum)) return taken;
    use(line);
  }
  throw StorageError(ErrorCode::corrupt, "'" + path + "' is truncated or damaged; nothing was restored");
}

void require_empty_table(backends::Statements& statements, const std::string& table, const std::string& locking) {
  const backends::Dialect& names = *statements.driver().dialect;
  if (table == names.quoted_table("waybill_note") || table == names.quoted_table("waybill_counter")) return;
  if (first_integer(*statements.driver().prepare("SELECT 1 FROM " + table + " LIMIT 1" + locking)))
    throw StorageError(ErrorCode::invalid, table + " has rows; --force replaces them with the backup's");
}

// Each table has its own list of relays. One that can't be opened has no relay, and may be just what the restore is to
// mend.
void require_no_running_relay(const std::optional<TableModel>& chosen, const OpenTable& open) {
  const auto relays_of = [&](const std::optional<TableModel>& table) -> std::vector<ListedRelay> {
    try {
      return backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] { return listed_relays(*open(table)); });
    } catch (const ConfigError&) {
      return {};
    }
  };
  std::vector<std::optional<TableModel>> tables{std::nullopt, *known_table("biz_message_event")};
  if (chosen) tables.push_back(chosen);
  for (const std::optional<TableModel>& table : tables)
    for (const ListedRelay& relay : relays_of(table))
      if (relay.running)
        throw StorageError(ErrorCode::busy, "the store is in use by process " + std::to_string(relay.pid) + " on " +
                                                relay.host +
                                                "; stop it, or wait a minute if it has crashed; nothing was restored");
}

}  // namespace waybill::remote
