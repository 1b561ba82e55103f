#include "mysql/mysql_statement.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <utility>

#include "core/internal/fitted.hpp"
#include "mysql/mysql_errors.hpp"
#include "mysql/mysql_shape.hpp"
#include "sql/times/time_zone.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kFirstBuffer = 256;
/// The second try waits for the winner's lock, so it needs no pause and normally succeeds.
constexpr int kMostTriesToCreate = 10;

MYSQL_TIME to_mysql(Timestamp time) {
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date{day};
  const std::chrono::hh_mm_ss clock{time - day};
  MYSQL_TIME value{};
  value.year = static_cast<unsigned>(static_cast<int>(date.year()));
  value.month = static_cast<unsigned>(date.month());
  value.day = static_cast<unsigned>(date.day());
  value.hour = static_cast<unsigned>(clock.hours().count());
  value.minute = static_cast<unsigned>(clock.minutes().count());
  value.second = static_cast<unsigned>(clock.seconds().count());
  value.second_part = static_cast<unsigned long>(clock.subseconds().count());
  value.time_type = MYSQL_TIMESTAMP_DATETIME;
  return value;
}

/// Other sessions may write dates that no calendar has. Such a date is read as the last moment before it, so that what
/// is due for the server is due for us.
Timestamp from_mysql(const MYSQL_TIME& value) {
  if (value.year == 0) return remote::kFirstTime;
  const auto month = std::chrono::year{static_cast<int>(value.year)} / std::chrono::month{std::max(value.month, 1U)};
  if (value.month == 0 || value.day == 0) return std::chrono::sys_days{month / 1} - Duration{1};
  const std::chrono::year_month_day date = month / std::chrono::day{value.day};
  if (!date.ok()) return std::chrono::sys_days{(month + std::chrono::months{1}) / 1} - Duration{1};
  return std::chrono::sys_days{date} + std::chrono::hours{value.hour} + std::chrono::minutes{value.minute} +
         std::chrono::seconds{value.second} + Duration{static_cast<std::int64_t>(value.second_part)};
}

/// `other`: a time.
Statement::Type type_of(enum_field_types type) {
  switch (type) {
    case MYSQL_TYPE_TINY:
    case MYSQL_TYPE_SHORT:
    case MYSQL_TYPE_INT24:
    case MYSQL_TYPE_LONG:
    case MYSQL_TYPE_LONGLONG:
    case MYSQL_TYPE_NEWDECIMAL:
      return Statement::Type::integer;
    case MYSQL_TYPE_DATETIME:
    case MYSQL_TYPE_TIMESTAMP:
    case MYSQL_TYPE_DATE:
      return Statement::Type::other;
    default:
      return Statement::Type::text;
  }
}

/// With snapshot isolation, MariaDB rolls back a transaction that locks a row which is newer than its snapshot. This
/// exempts one statement of ours, and leaves the application's own rows protected.
constexpr std::string_view kPastSnapshot = "/*M!101108 SET STATEMENT innodb_snapshot_isolation=OFF FOR */ ";

// Days as numbers since 1970, which is day 719528 of the server's count.
constexpr std::array<backends::Substitution, 8> kSqlSubstitutions{{{"past_snapshot", kPastSnapshot},
                                                                   {"now", "UTC_TIMESTAMP(6)"},
                                                                   {"claim_time", "{now}"},
                                                                   {"horizon", "{now} + INTERVAL 10 MINUTE"},
                                                                   {"shortest_schedule", "INTERVAL 5 SECOND"},
                                                                   {"day", "(TO_DAYS(create_time) - 719528)"},
                                                                   {"stat_day", "(TO_DAYS(stat_date) - 719528)"},
                                                                   {"date", "FROM_DAYS(? + 719528)"}}};

/// Throws StorageError `denied` if the user may not read it: the catalogue hides such a table as if it were missing.
bool can_select(Statements& statements, std::string_view name) {
  try {
    (void)statements.driver().prepare(backends::render_sql(sql::mysql::may_select, {{"table", name}}));
    return true;
  } catch (const ServerError& error) {
    if (error.number() != kNoSuchTable) throw;
    return false;
  }
}

bool was_in_transaction(const MYSQL* mysql) { return (mysql->server_status & SERVER_STATUS_IN_TRANS) != 0; }

/// The library knows it from the last answer only, and that of an error or of a PREPARE does not say.
bool is_still_in_transaction(MYSQL* mysql) {
  if (mysql_query(mysql, "DO 0") != 0) throw_last_error(mysql, "prepare");
  return was_in_transaction(mysql);
}

class Prepared final : public Statement {
 public:
  Prepared(MYSQL* mysql, const std::string& sql, std::shared_ptr<const backends::TimeZone> zone,
           SessionWitness* witness);

  /// The same 64 bits without a sign, as ids are in the tables: see id_before().
  Statement& add_id(std::int64_t id) override {
    put(id);
    binds_[added_ - 1].is_unsigned = true;
    return *this;
  }
  Statement& streamed() override {
    streamed_ = true;
    return *this;
  }
  std::size_t run() override;
  std::int64_t inserted_id() const override { return static_cast<std::int64_t>(mysql_stmt_insert_id(handle_.get())); }
  bool next() override;
  int columns() const override { return static_cast<int>(fields_.size()); }
  Type type(int column) const override { return field(column).null != 0 ? Type::null : field(column).type; }
  std::int64_t integer(int column) const override { return field(column).null != 0 ? 0 : field(column).number; }
  std::string_view text(int column) const override;
  Timestamp time(int column) const override {
    if (is_null(column)) return {};
    return zone_ ? zone_->from_steady(from_mysql(field(column).time)) : from_mysql(field(column).time);
  }

 private:
  struct Close {
    void operator()(MYSQL_STMT* statement) const noexcept {
      if (statement == nullptr) return;
      // After a reconnect, MariaDB's library would close this id in the new session, where it may be the application's.
      if (mysql_stmt_errno(statement) == kServerLost) statement->stmt_id = 0;
      mysql_stmt_close(statement);
    }
  };
  struct Parameter {
    std::int64_t number{0};
    MYSQL_TIME time{};
    unsigned long length{0};
  };
  struct Field {
    Type type{Type::other};
    std::int64_t number{0};
    MYSQL_TIME time{};
    std::vector<char> buffer;
    unsigned long length{0};
    Flag null{};
    Flag truncated{};
  };

  void put(std::nullptr_t) override { place(MYSQL_TYPE_NULL); }
  void put(std::int64_t value) override;
  void put(std::string_view value) override;
  void put(Timestamp value) override;
  void put_list(std::span<const std::int64_t> ids) override {
    for (std::size_t at = 0; at < padded(ids.size()); ++at) add_id(ids[std::min(at, ids.size() - 1)]);
  }
  void put_list(std::span<const std::string_view> items) override {
    for (std::size_t at = 0; at < padded(items.size()); ++at) put(items[std::min(at, items.size() - 1)]);
  }
  void open_rows() override;
  void close_rows() noexcept override { mysql_stmt_free_result(handle_.get()); }
  /// The next one.
  std::size_t place(enum_field_types kind);
  void execute();
  void describe_result();
  void bind_text(std::size_t column);
  void bind_result();
  [[nodiscard]] const Field& field(int column) const { return fields_[static_cast<std::size_t>(column)]; }

  std::shared_ptr<MYSQL_STMT> handle_;
  std::shared_ptr<const backends::TimeZone> zone_;  ///< nullptr: UTC
  std::vector<MYSQL_BIND> binds_;
  std::vector<Parameter> parameters_;
  std::vector<MYSQL_BIND> results_;
  std::vector<Field> fields_;
  bool streamed_{false};
};

Prepared::Prepared(MYSQL* mysql, const std::string& sql, std::shared_ptr<const backends::TimeZone> zone,
                   SessionWitness* witness)
    : handle_(mysql_stmt_init(mysql), Close{}), zone_(std::move(zone)) {
  if (handle_ == nullptr) throw_last_error(mysql, "prepare");
  const bool in_transaction = was_in_transaction(mysql) && (witness != nullptr || is_still_in_transaction(mysql));
  if (mysql_stmt_prepare(handle_.get(), sql.data(), static_cast<unsigned long>(sql.size())) != 0)
    throw_last_error(handle_.get(), "prepare");
  // A Galera node that rolls a transaction back for another node's sake reports no error if it is preparing a statement
  // just then (MariaDB 10.11). What follows would be committed without what came before.
  if (in_transaction && !is_still_in_transaction(mysql))
    throw_error(kDeadlock, "prepare", "the transaction conflicted with one of another node");
  const std::size_t count = mysql_stmt_param_count(handle_.get());
  binds_.resize(count);
  parameters_.resize(count);
  if (witness != nullptr && !witness->first_statement) witness->first_statement = handle_;
}

std::size_t Prepared::place(enum_field_types kind) {
  if (added_ == binds_.size())
    throw StorageError(ErrorCode::invalid, "a statement got more values than it has places for");
  binds_[added_] = MYSQL_BIND{};
  binds_[added_].buffer_type = kind;
  return added_++;
}

void Prepared::put(std::int64_t value) {
  const std::size_t at = place(MYSQL_TYPE_LONGLONG);
  parameters_[at].number = value;
  binds_[at].buffer = &parameters_[at].number;
}

void Prepared::put(std::string_view value) {
  const std::size_t at = place(MYSQL_TYPE_STRING);
  // The API is older than const; only read.
  binds_[at].buffer = const_cast<char*>(value.data() == nullptr ? "" : value.data());
  binds_[at].buffer_length = parameters_[at].length = static_cast<unsigned long>(value.size());
  binds_[at].length = &parameters_[at].length;
}

void Prepared::put(Timestamp value) {
  const std::size_t at = place(MYSQL_TYPE_DATETIME);
  // A server reads a later time as NULL or as zeros, so that a bound such as Timestamp::max() would match nothing.
  const auto storable = [](Timestamp time) { return std::clamp(time, remote::kFirstTime, remote::kLastTime); };
  parameters_[at].time = to_mysql(storable(zone_ ? zone_->to_steady(storable(value)) : value));
  binds_[at].buffer = &parameters_[at].time;
}

void Prepared::execute() {
  if (added_ != binds_.size())
    throw StorageError(ErrorCode::invalid, "a statement got fewer values than it has places for");
  if (!binds_.empty() && mysql_stmt_bind_param(handle_.get(), binds_.data()) != 0)
    throw_last_error(handle_.get(), "bind");
  if (mysql_stmt_execute(handle_.get()) != 0) throw_last_error(handle_.get(), "");
}

std::size_t Prepared::run() {
  execute();
  return static_cast<std::size_t>(mysql_stmt_affected_rows(handle_.get()));
}

void Prepared::describe_result() {
  const std::unique_ptr<MYSQL_RES, void (*)(MYSQL_RES*)> metadata(mysql_stmt_result_metadata(handle_.get()),
                                                                  mysql_free_result);
  if (metadata == nullptr) throw StorageError(ErrorCode::invalid, "the statement has no rows to read");
  const unsigned count = mysql_num_fields(metadata.get());
  const MYSQL_FIELD* described = mysql_fetch_fields(metadata.get());
  fields_.resize(count);
  results_.assign(count, MYSQL_BIND{});
  for (unsigned column = 0; column < count; ++column) {
    Field& field = fields_[column];
    MYSQL_BIND& bind = results_[column];
    bind.is_null = &field.null;
    bind.length = &field.length;
    bind.error = &field.truncated;
    field.type = type_of(described[column].type);
    switch (field.type) {
      case Type::integer:
        bind.buffer_type = MYSQL_TYPE_LONGLONG;
        bind.buffer = &field.number;
        bind.is_unsigned = static_cast<Flag>((described[column].flags & UNSIGNED_FLAG) != 0);
        break;
      case Type::other:
        bind.buffer_type = MYSQL_TYPE_DATETIME;
        bind.buffer = &field.time;
        break;
      default:
        field.buffer.resize(kFirstBuffer);
        bind_text(column);
        break;
    }
  }
}

void Prepared::bind_text(std::size_t column) {
  MYSQL_BIND& bind = results_[column];
  bind.buffer_type = MYSQL_TYPE_STRING;
  bind.buffer = fields_[column].buffer.data();
  bind.buffer_length = static_cast<unsigned long>(fields_[column].buffer.size());
}

void Prepared::bind_result() {
  if (mysql_stmt_bind_result(handle_.get(), results_.data()) != 0) throw_last_error(handle_.get(), "read");
}

void Prepared::open_rows() {
  const bool at_once = !std::exchange(streamed_, false);
  execute();
  if (fields_.empty()) describe_result();
  bind_result();
  if (at_once && mysql_stmt_store_result(handle_.get()) != 0) throw_last_error(handle_.get(), "");
}

bool Prepared::next() {
  const int code = mysql_stmt_fetch(handle_.get());
  if (code == MYSQL_NO_DATA) return false;
  if (code != 0 && code != MYSQL_DATA_TRUNCATED) throw_last_error(handle_.get(), "");
  bool grown = false;
  for (std::size_t column = 0; column < fields_.size(); ++column) {
    Field& field = fields_[column];
    if (field.null != 0 || field.buffer.empty() || field.length <= field.buffer.size()) continue;
    field.buffer.resize(std::bit_ceil(static_cast<std::size_t>(field.length)));
    bind_text(column);
    if (mysql_stmt_fetch_column(handle_.get(), &results_[column], static_cast<unsigned>(column), 0) != 0)
      throw_last_error(handle_.get(), "");
    grown = true;
  }
  if (grown) bind_result();
  return true;
}

std::string_view Prepared::text(int column) const {
  const Field& one = field(column);
  return one.null != 0 ? std::string_view{} : std::string_view(one.buffer.data(), one.length);
}

/// MySQL looks for the table under a shared lock and then upgrades that lock, so two sessions that create one table can
/// deadlock. The server repeats the loser's statement only if its session holds no named lock, and `init` and a binlog
/// source hold one. No transaction is lost by that deadlock, since DDL commits before it begins.
bool has_lost_race_to_create(MYSQL* mysql, std::string_view statement) noexcept {
  return mysql_errno(mysql) == kDeadlock && statement.starts_with("CREATE TABLE IF NOT EXISTS ");
}

}  // namespace

// Both libraries detach their statements at a reset and a change of user. At a reconnect Oracle's does so too, and
// MariaDB's gives them this error.
bool SessionWitness::is_same_session() const noexcept {
  return first_statement && first_statement->mysql != nullptr && mysql_stmt_errno(first_statement.get()) != kServerLost;
}

std::unique_ptr<Statement> prepare_in(MYSQL* mysql, const std::string& sql,
                                      std::shared_ptr<const backends::TimeZone> zone, SessionWitness* witness) {
  return std::make_unique<Prepared>(mysql, sql, std::move(zone), witness);
}

bool is_mariadb(MYSQL* mysql) noexcept {
  const char* version = mysql_get_server_info(mysql);
  return version != nullptr && std::string_view(version).find("MariaDB") != std::string_view::npos;
}

backends::Driver driver_of(MYSQL* mysql, SessionWitness* witness) {
  // The binary log keeps DDL as it was sent, and its readers, such as Debezium, stop at versioned comments.
  const auto execute = [mysql](const std::string& for_both, const std::string& doing) {
    const std::string text = without_comments(for_both, is_mariadb(mysql));
    for (int tries = 1; mysql_real_query(mysql, text.data(), static_cast<unsigned long>(text.size())) != 0; ++tries)
      if (tries == kMostTriesToCreate || !has_lost_race_to_create(mysql, text)) throw_last_error(mysql, doing);
  };
  return {.dialect = &dialect(),
          .prepare = [mysql, witness](const std::string& text) { return prepare_in(mysql, text, nullptr, witness); },
          .execute = execute,
          .text = [](std::string_view name) { return backends::text_among(sql::mysql::kQueries, name); },
          .migrations = sql::mysql::kSchema.size(),
          .names = kSqlSubstitutions,
          .list_places = true,
          .id_before = id_before,
          .has_table = can_select,
          .kept_name = fitted,
          .least_whole_version = 9};
}

}  // namespace waybill::mysql
