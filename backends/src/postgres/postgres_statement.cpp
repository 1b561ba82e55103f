// Implements backends::Statement for PostgreSQL: it numbers a statement's placeholders, binds its parameters, and reads
// the values of the result's rows.
//
// Parameters are sent as text, and results come in the binary format. Besides `?` and `$1`, the SQL may have named
// parameters, which the statement binds itself from SessionValues: `$now`, `$schema` (the prefix of Waybill's tables),
// and `$new_floor` and `$open_floor`, the ids at which scans for new and for unsettled events start.

#include "postgres/postgres_statement.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <utility>

#include "core/internal/fitted.hpp"
#include "postgres/postgres_binary.hpp"
#include "waybill/limits.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

// These are the oids of pg_type.
constexpr Oid kBool = 16;
constexpr Oid kBytea = 17;
constexpr Oid kInt8 = 20;
constexpr Oid kInt2 = 21;
constexpr Oid kInt4 = 23;
constexpr Oid kBpchar = 1042;
constexpr Oid kDate = 1082;
constexpr Oid kTimestamp = 1114;
constexpr Oid kTimestamptz = 1184;
constexpr Oid kNumeric = 1700;
constexpr Oid kUuid = 2950;
constexpr Oid kJsonb = 3802;

// What each `{name}` in the SQL of sql/postgres stands for. publish_status is 0 for pending, 1 for in progress, and 3
// for failed.
constexpr std::array<backends::Substitution, 19> kSqlSubstitutions{{
    {"now", "$now"},
    {"claim_time", "$now"},
    {"horizon", "(CAST($now AS timestamptz) + INTERVAL '10 minutes')"},
    {"shortest_schedule", "INTERVAL '5 seconds'"},
    // These four are the conditions of the partial indexes in sql/postgres/schema/0001_outbox.sql. The planner takes no
    // hints, so `+ 0` is used to make an index match only the statements that spell their condition in the same way.
    {"is_new", "publish_status + 0 = 0 AND next_retry_time IS NULL AND deleted + 0 = 0"},
    {"is_leased", "publish_status + 0 = 1 AND deleted + 0 = 0"},
    {"is_waiting",
     "(publish_status + 0 = 3 OR (publish_status + 0 = 0 AND next_retry_time IS NOT NULL)) AND deleted + 0 = 0"},
    {"is_unsettled", "publish_status IN (0, 1, 3) AND deleted = 0"},
    // A statement ends these two with ORDER BY and LIMIT 1. MIN would read all waiting rows: the planner has no
    // statistics for `publish_status + 0`, so it expects one row, and sees no gain in stopping at the first.
    {"scheduled_times", "SELECT next_retry_time FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 0"},
    {"retry_times",
     "SELECT next_retry_time FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 3 "
     "AND next_retry_time IS NOT NULL AND retry_count < max_retry_count"},
    // No counter may leave its type, now or when the event is settled: the statement would fail for all its rows.
    {"counted_claim", "version = version % 2147483647 + 1, retry_count = LEAST(retry_count, 2147483646)"},
    {"lease_ended", "update_time = $now, locked_by = NULL, lock_until = NULL"},
    {"status_counts",
     "publish_status, COUNT(*), COUNT(*) FILTER (WHERE {dead}), MIN(id) FILTER (WHERE publish_status = 0)"},
    // Days are numbers since 1970.
    {"day", "(LEAST(GREATEST(create_time::date, '0001-01-01'), '9999-12-31') - DATE 'epoch')"},
    {"stat_day", "(stat_date - DATE 'epoch')"},
    {"date", "(DATE 'epoch' + ?::integer)"},
    {"wake_lock", "1463899468"},
    {"eager_vacuum",
     "autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 1000,\n"
     "    autovacuum_analyze_scale_factor = 0.05, vacuum_index_cleanup = on, vacuum_truncate = off"},
    {"queue_storage", "fillfactor = 45, {eager_vacuum}"},
}};

constexpr std::string_view kWaybillTableNames =
    " biz_outbox_event biz_outbox_event_archive biz_event_inbox biz_event_stat biz_message_event "
    "biz_message_event_archive biz_message_stat waybill_attempt waybill_counter waybill_delivery waybill_lock "
    "waybill_message_delivery waybill_message_stat_day waybill_note waybill_schema waybill_stat_day "
    "waybill_subscription waybill_subscription_held waybill_subscription_mark waybill_subscription_queue ";

/// Puts the store's schema before each of Waybill's tables that the SQL names. The search_path has further schemas, for
/// the application's triggers. So without the prefix, a table that is dropped or renamed would be found in another
/// store.
std::string with_schema_prefix(std::string sql, const std::string& prefix) {
  if (prefix.empty()) return sql;
  for (const std::string_view before : {"FROM ", "JOIN ", "INTO ", "UPDATE "})
    for (std::size_t at = 0; (at = sql.find(before, at)) != std::string::npos;) {
      at += before.size();
      const std::string name = sql.substr(at, sql.find_first_of(" \n,;)", at) - at);
      if (kWaybillTableNames.find(" " + name + " ") == std::string_view::npos) continue;
      sql.insert(at, prefix);
      at += prefix.size();
    }
  return sql;
}

}  // namespace

PreparedStatement::PreparedStatement(Pipeline& pipeline, const SessionValues& session, std::string_view sql)
    : pipeline_(pipeline), session_(session) {
  // translate() copies the SQL, leaves quoted parts as they are, and turns each `?` and each named parameter into `$N`.
  // The named ones are numbered after all of the caller's, so a first pass is needed to count those.
  const auto translate = [&] {
    std::string text;
    std::size_t marks = 0;
    for (std::size_t at = 0, end = 0; at < sql.size(); at = end) {
      const char c = sql[at];
      end = c == '\'' || c == '"' ? std::min(sql.find(c, at + 1), sql.size() - 1) + 1
            : c == '$' ? std::min(sql.find_first_not_of("0123456789_abcdefghijklmnopqrstuvwxyz", at + 1), sql.size())
                       : at + 1;
      const std::string_view word = sql.substr(at, end - at);
      if (word == "$now" && session_.clock == nullptr) {
        text += "statement_timestamp()";
      } else if (word == "$now" || word == "$new_floor" || word == "$open_floor" || word == "$schema") {
        const auto found = std::find(session_value_names_.begin(), session_value_names_.end(), word);
        text += "$" +
                std::to_string(placeholder_count_ + static_cast<std::size_t>(found - session_value_names_.begin()) + 1);
        if (found == session_value_names_.end()) session_value_names_.emplace_back(word);
      } else {
        c == '?' ? text += "$" + std::to_string(++marks) : text += word;
        if (c == '$')
          placeholder_count_ =
              std::max<std::size_t>(placeholder_count_, std::strtoul(std::string(word).c_str() + 1, nullptr, 10));
      }
    }
    placeholder_count_ = std::max(placeholder_count_, marks);
    return text;
  };
  (void)translate();
  request_.sql = with_schema_prefix(translate(), session_.schema_prefix);
  request_.uses_default_planner = sql.find("/* report */") != std::string_view::npos;
  request_.parameter_types.resize(placeholder_count_ + session_value_names_.size());
  request_.parameter_values.resize(request_.parameter_types.size());
}

void PreparedStatement::bind_next_parameter(Oid type, std::optional<std::string> value) {
  if (const std::size_t at = added_++; at < request_.parameter_types.size()) {
    request_.parameter_types[at] = type;
    request_.parameter_values[at] = std::move(value);
  }
}

void PreparedStatement::put(std::int64_t value) { bind_next_parameter(kInt8, std::to_string(value)); }

// The server refuses a text with a NUL or one that is not UTF-8. Such a value can only be searched for, in vain.
void PreparedStatement::put(std::string_view value) {
  std::string text(value);
  if (value.find('\0') != std::string_view::npos || !utf8_length(value))
    std::replace_if(
        text.begin(), text.end(), [](unsigned char c) { return c == 0 || c > 0x7F; }, '\x1A');
  bind_next_parameter(0, std::move(text));
}

void PreparedStatement::put(Timestamp value) {
  bind_next_parameter(kTimestamptz, value < remote::kFirstTime  ? "-infinity"
                                    : value > remote::kLastTime ? "infinity"
                                                                : format_time(value));
}

Statement& PreparedStatement::add_bytes(std::string_view bytes) {
  bind_next_parameter(kBytea, dialect().bytes_parameter(bytes));
  return *this;
}

StatementRequest& PreparedStatement::request() {
  if (added_ < placeholder_count_)
    throw StorageError(ErrorCode::invalid, "a statement got fewer values than it has places for");
  added_ = placeholder_count_;
  for (const std::string& name : session_value_names_) {
    if (name == "$now")
      put(session_.clock->now());
    else if (name == "$schema")
      put(session_.schema_prefix);
    else
      put(name == "$new_floor" ? session_.new_event_id_floor : session_.unsettled_event_id_floor);
  }
  return request_;
}

std::size_t PreparedStatement::run() {
  pipeline_.run(std::array{&request()});
  row_index_ = 0;
  return static_cast<std::size_t>(std::strtoull(PQcmdTuples(request_.result.get()), nullptr, 10));
}

void PreparedStatement::open_rows() {
  const RowSource source = std::exchange(next_row_source_, RowSource::buffered);
  if (source == RowSource::streamed) pipeline_.stream(request());
  if (source == RowSource::buffered) run();
  is_streaming_ = source == RowSource::streamed;
  row_index_ = is_streaming_ ? 0 : -1;
}

bool PreparedStatement::next() { return is_streaming_ ? pipeline_.next_row(request_) : ++row_index_ < rows(); }

void PreparedStatement::close_rows() noexcept {
  if (std::exchange(is_streaming_, false)) pipeline_.drain();
  request_.result.reset();
}

std::string_view PreparedStatement::bytes(int column) const {
  const PGresult* result = request_.result.get();
  return {PQgetvalue(result, row_index_, column), static_cast<std::size_t>(PQgetlength(result, row_index_, column))};
}

Statement::Type PreparedStatement::type(int column) const {
  if (PQgetisnull(request_.result.get(), row_index_, column) != 0) return Type::null;
  const Oid of = oid(column);
  if (of == kBool || of == kInt2 || of == kInt4 || of == kInt8) return Type::integer;
  if (of == kTimestamptz || of == kTimestamp || of == kDate) return Type::other;
  return of == kBytea ? Type::bytes : Type::text;
}

std::int64_t PreparedStatement::integer(int column) const {
  if (type(column) != Type::text) return read_big_endian_signed(bytes(column));
  return std::strtoll(std::string(text(column)).c_str(), nullptr, 10);
}

// A schema tool may have given a column of waybill's tables one of these types.
std::string_view PreparedStatement::text(int column) const {
  const std::string_view value = bytes(column);
  if (value.empty()) return value;
  if (type(column) == Type::integer) return converted_texts_[column] = std::to_string(read_big_endian_signed(value));
  if (oid(column) == kNumeric) return converted_texts_[column] = numeric_text(value);
  if (oid(column) == kUuid) return converted_texts_[column] = uuid_text(value);
  if (oid(column) == kBpchar) return value.substr(0, value.find_last_not_of(' ') + 1);
  return oid(column) == kJsonb ? value.substr(1) : value;  // The first byte is the version of the format.
}

// A time without a zone is read as UTC, in which the session writes it.
Timestamp PreparedStatement::time(int column) const {
  if (is_null(column)) return {};
  constexpr std::int64_t kMostDays = 4'000'000;
  const Duration since = oid(column) == kDate ? std::chrono::days{std::clamp(integer(column), -kMostDays, kMostDays)}
                                              : Duration{integer(column)};
  return kServerEpoch + std::clamp(since, remote::kFirstTime - kServerEpoch, remote::kLastTime - kServerEpoch);
}

std::string schema_prefix(const std::string& schema) { return schema.empty() ? "" : dialect().quoted(schema) + "."; }

std::string unquoted(std::string_view text) { return backends::replaced_everywhere(std::string(text), "\"", ""); }

std::string sql_literal(const std::string& text) {
  return "E" + backends::enclosed(backends::replaced_everywhere(text, "\\", "\\\\"), '\'');
}

std::string render_sql(std::string_view text, std::vector<backends::Substitution> more) {
  more.insert(more.end(), kSqlSubstitutions.begin(), kSqlSubstitutions.end());
  return backends::render_sql(text, more);
}

backends::Driver driver_of(Pipeline& pipeline, const SessionValues& session) {
  const auto execute = [&pipeline](const std::string& sql, const std::string& doing) {
    try {
      pipeline.execute(sql);
    } catch (const ServerError& error) {
      throw ServerError(error.code(), doing + ": " + error.what(), error.traits());
    }
  };
  const auto has_table = [](Statements& statements, std::string_view name) {
    return first_integer(statements.get(sql::postgres::has_relation).add(name)) == 1;
  };
  return {
      .dialect = &dialect(),
      .prepare = [&](const std::string& sql) { return std::make_unique<PreparedStatement>(pipeline, session, sql); },
      .execute = execute,
      .text = [](std::string_view name) { return backends::text_among(sql::postgres::kQueries, name); },
      .migrations = sql::postgres::kSchema.size(),
      .names = kSqlSubstitutions,
      .list_places = true,
      .id_before = [](std::int64_t a, std::int64_t b) { return a < b; },
      .has_table = has_table,
      .kept_name = fitted};
}

}  // namespace waybill::postgres
