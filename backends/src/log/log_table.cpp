#include "log/log_table.hpp"

#include "common/adopted/adopted_fields.hpp"
#include "common/adopted/adopted_store.hpp"
#include "common/raw_value.hpp"
#include "log/log_times.hpp"
#include "waybill/json.hpp"

namespace waybill::logs {
namespace {

constexpr std::size_t kMostVerdicts = 10'000;
constexpr std::array<std::string_view, 9> kPlainFields{"aggregate_type", "aggregate_id", "event_type",
                                                       "event_source",   "topic",        "publish_channel",
                                                       "routing_key",    "trace_id",     "remark"};

/// Returns whether an event takes anything from the field. The others are the state of a delivery.
bool is_content(std::string_view field) {
  return field == "next_retry_time" ||
         !(backends::is_among(backends::kWritten, field) || field == "publish_status" || field == "deleted");
}

}  // namespace

/// Makes the fields of one row.
class LogTable::Row {
 public:
  Row(LogTable& table, std::span<const Value> values) : table_(table), model_(table.model_), values_(values) {}

  LogRow take(std::optional<Timestamp> written, const std::string& generation) {
    row_.fields.reserve(12);
    number_ = text("event_no").value_or("");
    if (number_.empty()) number_ = number_by_key(generation);
    const std::optional<Timestamp> due = time("next_retry_time");
    const bool passes = due && setting(detail::kWhileDelayedField) == "pass";
    add("event_no", number_);
    for (const std::string_view name : kPlainFields) {
      std::optional<std::string> value = text_or_default(name);
      if (passes && name == "aggregate_type") value = value.value_or("") + "@" + number_;
      add(name, std::move(value));
    }
    add("event_version", whole_number("event_version"));
    add("max_retry_count", whole_number("max_retry_count"));
    if (due) add("next_retry_time", format_time(*due));
    if (const auto created = time("create_time"); created || written)
      add("create_time", format_time(created ? *created : *written));
    const std::string type = text(detail::kContentTypeField).value_or("");
    row_.payload = backends::payload_of(raw("event_payload", type));
    add("event_headers", headers(type));
    if (const Origin* payload = origin("event_payload"); payload != nullptr && payload->column == kNoColumn)
      refuse("event_payload", "is not in the log");
    if (!flaw_.empty()) add(LogRow::kFlaw, std::move(flaw_));
    return std::move(row_);
  }

 private:
  void add(std::string_view name, std::optional<std::string> value) {
    if (value) row_.fields.emplace_back(name, std::move(*value));
  }
  void refuse(std::string_view field, const std::string& what) {
    if (flaw_.empty()) flaw_ = "the column for " + std::string(field) + " " + what;
  }

  [[nodiscard]] const Origin* origin(std::string_view field) const {
    const auto found = table_.origins_.find(field);
    return found == table_.origins_.end() ? nullptr : &found->second;
  }
  [[nodiscard]] Value value_at(std::size_t column) const { return column == kNoColumn ? Value{} : values_[column]; }
  [[nodiscard]] Value setting(std::string_view field) const {
    for (const auto& [name, value] : model_.constants)
      if (name == field) return value;
    return std::nullopt;
  }

  std::optional<std::string> column_text(std::size_t column, std::string_view field) {
    const Value value = value_at(column);
    if (!value || !table_.is_binary_[column]) return std::optional<std::string>(value);
    if (std::optional<std::string> text = backends::text_of_bytes(*value)) return text;
    if (backends::is_needed(field) || field == "topic" || field == "routing_key")
      refuse(field, "holds bytes that are neither UTF-8 nor a UUID");
    return "0x" + backends::hex_digits_of(*value);
  }

  /// A constant that names a NULL is NULL.
  std::optional<std::string> filled(std::string_view constant) {
    std::string result(detail::cut_word(constant, '{'));
    while (!constant.empty()) {
      const std::optional<std::string> part = text_or_default(detail::cut_word(constant, '}'));
      if (!part) return std::nullopt;
      result.append(*part).append(detail::cut_word(constant, '{'));
    }
    return result;
  }

  std::optional<std::string> text(std::string_view field) {
    const Origin* from = origin(field);
    const Value constant = from == nullptr ? setting(field) : std::nullopt;
    if (from == nullptr && !constant) return std::nullopt;
    std::optional<std::string> result;
    if (constant) {
      result = filled(*constant);
    } else if (!from->path) {
      result = column_text(from->column, field);
    } else if (const Value part = detail::json_at(value_at(from->column).value_or(""), *from->path)) {
      if (*part != "null") result = part->starts_with('"') ? json_unquote(*part) : std::string(*part);
      if (field == "aggregate_id" && result == "") result.reset();
    }
    if (!result && field != "aggregate_id" && backends::is_needed(field)) refuse(field, "is NULL");
    return result;
  }

  std::optional<std::string> text_or_default(std::string_view field) {
    if (field == "event_no" && !number_.empty()) return number_;
    if (std::optional<std::string> given = text(field)) return given;
    if (field == "aggregate_id") return key_text();
    if (field == "publish_channel") return "MQ";
    return backends::is_needed(field) ? std::optional(model_.table) : std::nullopt;
  }

  std::string key_text() {
    std::string key;
    for (const std::size_t& column : table_.key_places_) {
      const std::string part = column_text(column, "the key").value_or("");
      key += &column == &table_.key_places_.back() ? part : backends::replaced_everywhere(part, ":", "%3A") + ":";
    }
    return key;
  }

  std::string number_by_key(const std::string& generation) {
    const bool may_repeat = table_.key_.size() == 1 && backends::holds_integers(*table_.facts_.column(table_.key_[0]));
    return model_.table + ":" + key_text() + (may_repeat ? generation : "");
  }

  std::optional<std::string> whole_number(std::string_view field) {
    const std::optional<std::string> given = text(field);
    if (!given) return std::nullopt;
    std::string_view rest = detail::trim(*given, " ");
    const std::string_view digits = detail::cut_word(rest, '.');
    const auto number = detail::parse_number<std::int32_t>(digits.substr(digits.starts_with('+') ? 1 : 0));
    if (number && detail::trim(rest, "0").empty()) return std::to_string(*number);
    if (field == "event_version") refuse(field, "is not a 32-bit whole number");
    return std::nullopt;
  }

  std::optional<Timestamp> time(std::string_view field) {
    const std::string given = text(field).value_or("");
    if (given.empty()) return std::nullopt;
    const std::optional<WrittenTime> read = read_written_time(given);
    const Origin& from = *origin(field);
    // An event must not go out before it is due.
    if (!read && from.path && field == "next_retry_time") refuse(field, "holds no time that waybill can read");
    if (!read) return std::nullopt;
    const bool is_utc = !from.path && table_.columns_[from.column].type.starts_with(table_.server_.utc_type);
    return storable_time(read->is_local && !is_utc ? table_.to_utc(read->time) : read->time);
  }

  [[nodiscard]] backends::RawValue raw(std::string_view field, const std::string& type) const {
    const Origin* from = origin(field);
    if (from == nullptr) return {.content_type = type, .value = std::optional<std::string>(setting(field))};
    return {.path = from->path,
            .content_type = type,
            .value = std::optional<std::string>(value_at(from->column)),
            .is_binary = from->column != kNoColumn && table_.is_binary_[from->column]};
  }

  std::optional<std::string> headers(const std::string& type) {
    backends::RawValue all = raw("event_headers", type);
    for (const std::string& field : table_.headers_)
      if (std::optional<std::string> value = text(field))
        all.headers.emplace_back(field.substr(detail::kHeaderField.size()), std::move(*value));
    const Origin* key = setting(detail::kKeyTypeField) == "column" ? origin("aggregate_id") : nullptr;
    if (key != nullptr && !key->path && value_at(key->column) && backends::holds_integers(table_.columns_[key->column]))
      all.headers.emplace_back(detail::kKeyTypeHeader, "number");
    return backends::headers_of(std::move(all));
  }

  LogTable& table_;
  const TableModel& model_;
  std::span<const Value> values_;
  LogRow row_;
  std::string number_;
  std::string flaw_;
};

LogTable::LogTable(backends::Statements& statements, TableModel model, Server server)
    : statements_(statements), given_(std::move(model)), server_(server) {
  describe();
}

void LogTable::describe() {
  const backends::Driver& driver = statements_.driver();
  std::tie(model_, facts_) = backends::read_fitting_model(statements_, given_);
  key_ = backends::key_of(facts_, model_);
  const bool is_ours = model_.table == "biz_outbox_event" && model_.time_zone.empty() && !driver.writers_zone;
  zone_ = backends::configured_zone(driver, is_ours ? *known_table("biz_message_event") : model_);
  std::shared_ptr<const backends::ColumnTimes> times = driver.dialect->times_of(statements_, model_, facts_);
  condition_ = model_.filter.empty() ? "" : driver.dialect->filter_on(facts_, model_.filter);
  if (backends::RowCopies::are_needed(model_)) return;
  TableModel alive = model_;
  alive.status.failed.clear();  // What another sender has given up is not sent, unless that status is also for retries.
  condition_ = backends::AdoptedTable(std::move(alive), facts_, std::move(times), *driver.dialect)
                   .render("({live}{or_unset}) AND {not_deleted} AND {filter}");
}

std::string LogTable::quoted_name() const { return statements_.driver().dialect->quoted_table(facts_.name); }

std::vector<std::string> LogTable::condition_columns() const {
  std::vector<std::string> names;
  for (const Column& column : facts_.columns)
    if (!condition_.empty() && backends::mentions(condition_, column.name)) names.push_back(column.name);
  return names;
}

bool LogTable::uses(const std::string& column) const {
  const auto has_it = [&](const auto& one) { return one.second == column && is_content(one.first); };
  return std::any_of(model_.columns.begin(), model_.columns.end(), has_it) || backends::is_among(key_, column) ||
         backends::is_among(condition_columns(), column);
}

// A column that is not among the bound ones has been renamed if the one in its place is no longer in the table.
std::size_t LogTable::place_of(const std::string& name) {
  const Column* now = facts_.column(name);
  const auto is_it = [&](const Column& one) { return facts_.column(one.name) == now; };
  auto place = static_cast<std::size_t>(std::find_if(columns_.begin(), columns_.end(), is_it) - columns_.begin());
  if (place == columns_.size()) {
    place = static_cast<std::size_t>(now - facts_.columns.data());
    if (place >= columns_.size() || facts_.column(columns_[place].name) != nullptr) return kNoColumn;
  }
  needed_[place] = true;
  return place;
}

void LogTable::bind(std::vector<Column> columns) {
  const backends::Dialect& dialect = *statements_.driver().dialect;
  columns_ = std::move(columns);
  needed_.assign(columns_.size(), false);
  is_binary_.clear();
  for (const Column& column : columns_) is_binary_.push_back(server_.holds_bytes(column));
  origins_.clear();
  const std::string within = backends::within("");
  for (const auto& [listed, name] : model_.columns) {
    const std::string field = listed.substr(listed.starts_with(within) ? within.size() : 0);
    if (!is_content(field)) continue;
    const auto path = model_.paths.find(field);
    origins_[field] = {place_of(name),
                       path == model_.paths.end() ? std::nullopt : detail::parse_json_path(path->second)};
  }
  headers_ = backends::header_fields(model_);
  key_places_.clear();
  for (const std::string& name : key_) key_places_.push_back(place_of(name));

  std::string row = "1 AS waybill_one";
  condition_places_.clear();
  for (const std::string& name : condition_columns()) {
    condition_places_.push_back(place_of(name));
    row += ", " + server_.parameter_like(*facts_.column(name)) + " AS " + dialect.quoted(name);
  }
  verdicts_.clear();
  check_ = "SELECT 1 FROM (SELECT " + row + ") AS t WHERE " + condition_;
}

std::string LogTable::bind_existing() {
  const backends::Dialect& dialect = *statements_.driver().dialect;
  std::vector<std::string> values;
  for (const Column& column : facts_.columns) {
    std::string value = uses(column.name) ? dialect.in_row(column) : "NULL";
    if (column.type.starts_with("bit(")) value += " + 0";  // The log has such a column as a number too.
    values.push_back(server_.holds_bytes(column) ? value : dialect.text_of(value));
  }
  bind(facts_.columns);
  std::vector<std::string> order;
  if (!model_.order.empty()) order.push_back("t." + dialect.quoted(model_.order));
  for (const std::string& name : key_) order.push_back("t." + dialect.quoted(name));
  return "SELECT /* report */ " + backends::list_of(values) + " FROM " + quoted_name() + " AS t" +
         (condition_.empty() ? "" : " WHERE " + condition_) + " ORDER BY " + backends::list_of(order);
}

// Only the server knows what the filter means. Few rows differ in a status or a tenant, so it is seldom asked.
bool LogTable::is_event(std::span<const Value> values) {
  if (condition_.empty()) return true;
  std::string key;
  for (const std::size_t place : condition_places_) {
    const Value value = place == kNoColumn ? Value{} : values[place];
    key.append(value ? std::to_string(value->size()) : "").append(":").append(value.value_or(""));
  }
  if (const auto known = verdicts_.find(key); known != verdicts_.end()) return known->second;
  std::vector<std::optional<std::string>> parameters;
  for (const std::size_t place : condition_places_) {
    auto& one = parameters.emplace_back(place == kNoColumn ? Value{} : values[place]);
    if (one && is_binary_[place]) one = statements_.driver().dialect->bytes_parameter(*one);
  }
  const std::unique_ptr<backends::Statement> check = statements_.driver().prepare(check_);
  for (const std::optional<std::string>& one : parameters) check->add(one);
  const bool holds = backends::first_integer(*check).has_value();
  if (verdicts_.size() >= kMostVerdicts) verdicts_.clear();
  if (constexpr std::size_t kLongestKey = 500; key.size() <= kLongestKey) verdicts_.emplace(std::move(key), holds);
  return holds;
}

LogRow LogTable::row_of(std::span<const Value> values, std::optional<Timestamp> written,
                        const std::string& generation) {
  return Row(*this, values).take(written, generation);
}

Timestamp LogTable::to_utc(Timestamp local) {
  if (zone_) return zone_->to_utc(local);
  auto& [offset, read_at] = server_offset_;
  if (!read_at || steady_time() - *read_at > std::chrono::minutes{1}) {
    offset = backends::server_offset(statements_, model_.time_zone).value_or(Duration{0});
    read_at = steady_time();
  }
  return local - offset;
}

}  // namespace waybill::logs
