// Opens a PostgreSQL store, and implements the parts of it that are not shared with MySQL (in sql/remote/), such as
// what it knows of time zones.

#include "postgres/postgres_store.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "features/adopted/column_times.hpp"
#include "postgres/postgres_access.hpp"
#include "postgres/postgres_shape.hpp"
#include "repository/sql_repository.hpp"
#include "sql/option_rules.hpp"
#include "sql/remote/remote_list.hpp"
#include "sql/times/zone_question.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

constexpr std::chrono::seconds kRowSecurityCheckInterval{5};
/// Work that skips the check for row-level security. A producer need not see others' rows, and `doctor` has its own
/// finding.
constexpr std::array<std::string_view, 5> kExemptFromRowSecurityCheck{"append", "inbox", "now", "note", "doctor"};

/// Returns the name for messages, which must not show the rest of the connection text.
std::string database_of(const PostgresOptions& options) {
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> parts(
      PQconninfoParse(options.connection.c_str(), nullptr), PQconninfoFree);
  // libpq's own message would quote the text, and with it a password.
  if (!parts) throw ConfigError("the store's connection is neither a URI nor key=value pairs that libpq knows");
  const char* name = std::getenv("PGDATABASE");
  for (const PQconninfoOption* part = parts.get(); part->keyword != nullptr; ++part)
    if (std::string_view(part->keyword) == "dbname" && part->val != nullptr) name = part->val;
  return std::string(name != nullptr ? name : "PostgreSQL") + (options.schema.empty() ? "" : "." + options.schema);
}

/// Returns a query (a "part") for each partial index that may have events of the page. remote::read_parts() merges
/// their results. The filter must allow no finished event.
///
/// A part selects its index by spelling the index's condition and order exactly, including each `+ 0`. The conditions
/// {is_new}, {is_leased}, {is_waiting} (failed or delayed) and {is_unsettled} are defined in postgres_statement.cpp.
/// {direction} becomes ASC or DESC.
std::vector<remote::Part> unsettled_index_subqueries(const EventFilter& filter, const Page& page) {
  std::vector<remote::Part> parts;
  // No condition but the part's own may name an index, so those of the filter are hidden in an expression.
  const auto add = [&](std::string_view rows, const std::string& id, std::string order) {
    remote::Conditions conditions = remote::conditions_of(filter, {});
    conditions.hide_from_planner();
    conditions.add(rows);
    conditions.add_if(id + (page.newest_first ? " < ?" : " > ?"), page.after_id);
    parts.push_back({std::move(conditions), std::move(order) + id + " {direction}", "list_by_index"});
  };
  if (filter.aggregate_type && filter.aggregate_id) {
    add("{is_unsettled}", "id + 0", "");
    parts.back().conditions.add_if("aggregate_type = ?", filter.aggregate_type);
    parts.back().conditions.add_if("aggregate_id = ?", filter.aggregate_id);
    return parts;
  }
  if (remote::may_have(filter, Status::in_progress)) add("{is_leased}", "id + 0", "");
  if (remote::may_have(filter, Status::pending)) {
    add("{is_new}", "id + 0", "");
    add("{is_waiting} AND publish_status + 0 = 0", "id + 0", "");
  }
  if (remote::may_have(filter, Status::failed)) {
    if (!filter.due && filter.dead != false)
      add("{is_waiting} AND publish_status + 0 = 3 AND next_retry_time IS NULL", "id", "next_retry_time {direction}, ");
    add("{is_waiting} AND publish_status + 0 = 3 AND next_retry_time IS NOT NULL", "id + 0", "");
  }
  return parts;
}

/// Events that wait for a time are indexed by that time, so a page has to sort them all. But where they are many, the
/// table's newest rows mostly fill the first page. Returns the part that reads those, if it is worth trying.
std::optional<remote::Part> newest_rows_subquery(const EventFilter& filter, const Page& page) {
  constexpr std::size_t kLargestPage = 1000;
  constexpr std::size_t kRowsPerEvent = 4;
  const bool may_wait = remote::may_have(filter, Status::pending) && !filter.aggregate_id;
  if (!may_wait || !page.newest_first || page.after_id || page.limit > kLargestPage) return std::nullopt;
  remote::Conditions conditions = remote::conditions_of(filter, {});
  conditions.hide_from_planner();
  conditions.add("id > (SELECT id FROM biz_outbox_event ORDER BY id DESC LIMIT 1 OFFSET ?)",
                 static_cast<std::int64_t>(kRowsPerEvent * page.limit));
  return remote::Part{std::move(conditions), "id DESC", "list_by_index"};
}

class PostgresStoreTimeFormat final : public backends::StoreTimeFormat {
 public:
  explicit PostgresStoreTimeFormat(Store& store) : store_(store), is_waybill_table_(store.table().traits().archive) {}

  [[nodiscard]] std::string table_identity() const override {
    const PostgresOptions& options = store_.options();
    return options.connection + " " + options.schema + " " + (options.table ? options.table->table : "");
  }
  // Waybill's tables have timestamptz, which leaves no doubt about a zone.
  [[nodiscard]] bool has_only_epoch_times() const override { return is_waybill_table_; }
  [[nodiscard]] bool is_zone_configured() const override {
    return is_waybill_table_ ||
           backends::is_zone_configured(store_.connection().statements().driver(), *store_.options().table);
  }
  UtcOffsets offsets() override {
    if (has_only_epoch_times()) return {Duration{0}, std::nullopt, true};
    return offsets_on_server(store_.connection().statements(), *store_.options().table, store_.now_in_transaction());
  }
  void require_zone() override {
    Statements& statements = store_.connection().statements();
    if (const std::string& scope = store_.table().traits().name; backends::is_set_up_without_init(statements, scope))
      backends::require_zone_of_table(statements, *store_.options().table, scope);
  }

 private:
  Store& store_;
  bool is_waybill_table_;  ///< Only the outbox and the table of messages have an archive.
};

}  // namespace

Store::Store(const PostgresOptions& options) : remote::Store({database_of(options), options}), options_(options) {
  start();
}

bool Store::apply_rules() { return apply_server_rules(*this, options_, settings().database); }

std::unique_ptr<remote::Connection> Store::connect() {
  // The mode is no longer `create` once the tables are there.
  auto connection = std::make_unique<Connection>(remote::in_mode(options_, settings().mode));
  require_schema_version_visible(connection->statements());
  return connection;
}

void Store::check_access(std::string_view doing) {
  if (std::find(kExemptFromRowSecurityCheck.begin(), kExemptFromRowSecurityCheck.end(), doing) !=
      kExemptFromRowSecurityCheck.end())
    return;
  if (!options_.table && (doing == "claim" || doing == "exchange")) connection().require_claimable_columns(rows());
  const auto now = std::chrono::steady_clock::now();
  if (now < next_row_security_check_) return;
  require_no_hidden_rows(connection().statements(), tables_in_use(table()), options_.mode);
  next_row_security_check_ = now + kRowSecurityCheckInterval;
}

void Store::reset_claim_cursors() {
  remote::Store::reset_claim_cursors();
  const auto turn = lock_connection();
  if (is_connected()) connection().scan_floors().request_full_scan();
}

std::vector<Event> Store::read_indexed(Statements& view, const EventFilter& filter, const Page& page,
                                       std::string_view columns) {
  const bool has_own_index = filter.ids || filter.event_no || filter.trace_id;
  if (backends::is_about_unsettled(filter) && !has_own_index) {
    if (const std::optional<remote::Part> newest = newest_rows_subquery(filter, page))
      if (std::vector<Event> events = remote::read_parts(view, {*newest}, page, columns); is_full(page, events))
        return events;
    const std::vector<remote::Part> parts = unsettled_index_subqueries(filter, page);
    return parts.empty() ? std::vector<Event>{} : remote::read_parts(view, parts, page, columns);
  }
  remote::Conditions conditions = remote::conditions_of(filter, page);
  // The condition is always true. It lets the planner combine the aggregate's index of unsettled events with the other.
  if (filter.aggregate_id) conditions.add("(publish_status IN (0, 1, 3) OR publish_status NOT IN (0, 1, 3))");
  return remote::read_parts(view, {{std::move(conditions), ""}}, page, columns);
}

std::string_view Store::missing_replay_index_ddl() {
  Statement& index = rows().get(sql::postgres::has_index).add("idx_outbox_published", backends::kOutboxName);
  const bool is_there = first_integer(index) == 1 && rows().integer(sql::postgres::has_unfinished_replay_index) == 0;
  return is_there ? "" : "`waybill init --indexes full`";
}

// A concurrent build that fails leaves an index that serves nothing, so the next try drops that first.
void Store::build_replay_index() {
  Connection own(remote::patient(options_, std::chrono::hours{24}));
  const std::string schema = schema_prefix(options_.schema);
  if (own.statements().integer(sql::postgres::has_unfinished_replay_index) != 0)
    own.pipeline().execute("DROP INDEX CONCURRENTLY " + schema + "idx_outbox_published");
  own.pipeline().execute("CREATE INDEX CONCURRENTLY IF NOT EXISTS idx_outbox_published ON " + schema +
                         "biz_outbox_event (last_publish_time, id) WHERE publish_status = 2");
}

std::unique_ptr<backends::StoreTimeFormat> times_of(Store& store, OpenMode /*mode*/) {
  return std::make_unique<PostgresStoreTimeFormat>(store);
}

}  // namespace waybill::postgres

namespace waybill {

std::unique_ptr<IEventRepository> open_postgres(const PostgresOptions& options) {
  return std::make_unique<backends::SqlRepository<postgres::Store>>(options);
}

}  // namespace waybill
