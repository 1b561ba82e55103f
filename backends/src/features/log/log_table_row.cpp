// Makes an event from one row of a table that is followed through a database's log. LogTable::bind_columns() has
// resolved beforehand which columns give which fields of the event.

#include "common/text_lists.hpp"
#include "features/log/log_table.hpp"
#include "features/log/log_times.hpp"
#include "sql/raw_value.hpp"
#include "sql/sql_template.hpp"
#include "waybill/json.hpp"

namespace waybill::logs {
namespace {

/// Returns 0 for a character that is no digit.
std::uint64_t value_in_base_36(char digit) {
  const int letter = (digit | 0x20) - 'a';
  return static_cast<std::uint64_t>(digit >= '0' && digit <= '9' ? digit - '0'
                                    : letter >= 0 && letter < 26 ? 10 + letter
                                                                 : 0);
}

/// Returns RankedFingerprint::rank for a column's value. Any result is correct, but fewer rows are repeated after a gap
/// if it keeps the order of numbers, of times, and of keys such as ULIDs and UUIDs of version 7.
std::uint64_t rank_of(std::string_view text) {
  if (const auto number = detail::parse_number<std::uint64_t>(text)) return *number;
  if (text.size() > 4 && text[4] == '-')
    if (const auto written = parse_column_time(text))
      return static_cast<std::uint64_t>(std::max(written->time, Timestamp{}).time_since_epoch().count());
  // Any other text is read as a number in base 36: its first 12 characters without dashes, which fit into 64 bits.
  std::uint64_t rank = 0;
  for (int digits = 0; digits < 12; ++digits) {
    if (text.starts_with('-')) text.remove_prefix(1);
    rank = rank * 36 + (text.empty() ? 0 : value_in_base_36(text.front()));
    if (!text.empty()) text.remove_prefix(1);
  }
  return rank;
}

/// Converts a name from kFieldNames to its index at compile time. An unknown name does not compile.
struct KnownField {
  consteval KnownField(const char* name) {  // NOLINT(google-explicit-constructor): it stands for the name
    while (kFieldNames.at(index) != name) ++index;
  }
  std::size_t index{0};
};

}  // namespace

/// Fills one MappedRow from the values of one row. A value that can't be mapped does not throw: the first such problem
/// is recorded in LogEvent::flaw, and the other fields are still filled.
class LogTable::RowMapper {
 public:
  RowMapper(LogTable& table, std::span<const Value> values, MappedRow& mapped)
      : table_(table), values_(values), mapped_row_(mapped), log_event_(mapped.log_event), event_(log_event_.event) {}

  void map(std::optional<Timestamp> written, const std::string& generation) {
    (void)append(field("event_no"), event_.event_no);
    const std::uint64_t of_number = detail::fnv1a(event_.event_no);
    mapped_row_.is_numbered_by_key = event_.event_no.empty() || table_.has_integer_event_no_;
    if (event_.event_no.empty()) event_.event_no = event_no_from_key(generation);
    is_event_no_complete_ = true;
    mapped_row_.due_at = event_.next_retry_time = due_time();
    fill(field("aggregate_type"), event_.aggregate_type);
    // This makes a delayed event an aggregate of its own, so that later events do not wait for it.
    if (mapped_row_.due_at && field("while_delayed").constant == "pass") event_.aggregate_type += "@" + event_.event_no;
    fill(field("aggregate_id"), event_.aggregate_id);
    fill(field("event_type"), event_.event_type);
    fill(field("event_source"), event_.event_source);
    event_.topic = text(field("topic"));
    fill(field("publish_channel"), event_.publish_channel);
    event_.routing_key = text(field("routing_key"));
    event_.trace_id = text(field("trace_id"));
    event_.remark = text(field("remark"));
    log_event_.has_version = read_number(field("event_version"), event_.event_version);
    log_event_.has_max_retry_count = read_number(field("max_retry_count"), event_.max_retry_count);
    was_last_time_zoneless_ = false;
    mapped_row_.created_at = time(field("create_time"));
    mapped_row_.is_in_assumed_zone = mapped_row_.created_at && was_last_time_zoneless_ && table_.assumes_zone_;
    event_.create_time = mapped_row_.created_at ? mapped_row_.created_at : written;
    std::string type = content_type();
    event_.event_payload = backends::payload_of(raw_value(field("event_payload"), type));
    event_.event_headers = headers(std::move(type));
    if (field("event_payload").column == kNoColumn) record_flaw("event_payload", "is not in the log");
    mapped_row_.ranked_fingerprint = {rank_of(value_at(table_.rank_column_index_).value_or("")),
                                      fingerprint(of_number)};
    if (const Value order_value = value_at(table_.order_column_index_)) mapped_row_.order_value = rank_of(*order_value);
  }

 private:
  [[nodiscard]] const FieldMapping& field(KnownField known) const { return table_.fields_[known.index]; }
  [[nodiscard]] bool is_field(const FieldMapping& one, KnownField known) const { return &one == &field(known); }
  [[nodiscard]] Value value_at(std::size_t column) const { return column == kNoColumn ? Value{} : values_[column]; }

  /// Hashes the table, the key and the start of the payload. The payload tells a row from an earlier one with the same
  /// key. Blanks are left out, because JSON has different ones in the log and in the table.
  [[nodiscard]] std::uint64_t fingerprint(std::uint64_t hash) const {
    hash = detail::fnv1a(table_.name_, hash);
    for (const std::size_t column : table_.key_column_indexes_)
      hash = detail::fnv1a(value_at(column).value_or(""), hash * detail::kFnvPrime);
    std::size_t left = 256;
    for (const char& c : event_.event_payload) {
      if (c != ' ') hash = detail::fnv1a({&c, 1}, hash);
      if (c != ' ' && --left == 0) break;
    }
    // ReadRowsSummary adds fingerprints up, so the bits are mixed. Otherwise the differences of similar rows could
    // cancel out.
    for (int round = 0; round < 2; ++round) hash = (hash ^ hash >> 31U) * 0x9E3779B97F4A7C15U;
    return hash;
  }

  void record_flaw(std::string_view name, const std::string& what) {
    if (log_event_.flaw.empty()) log_event_.flaw = "the column for " + std::string(name) + " " + what;
  }

  // Each function that appends a text returns false for NULL, and then appends nothing.

  /// If `strict` is given, bytes that are neither text nor a UUID are recorded as a flaw of that field.
  bool append_column(std::size_t column, const FieldMapping* strict, std::string& to) {
    const Value value = value_at(column);
    if (!value) return false;
    if (!table_.is_column_binary_[column]) {
      to += *value;
    } else if (const std::optional<std::string> readable = backends::text_of_bytes(*value)) {
      to += *readable;
    } else {
      if (strict != nullptr) record_flaw(strict->name, "holds bytes that are neither UTF-8 nor a UUID");
      to += "0x" + backends::hex_digits_of(*value);
    }
    return true;
  }

  /// A constant is NULL as a whole if one of its placeholders is NULL.
  bool append_constant(const FieldMapping& from, std::string& to) {
    const std::size_t before = to.size();
    for (const FieldMapping::TemplatePiece& part : from.template_pieces) {
      to += part.text;
      if (!part.field || append_or_default(table_.fields_[*part.field], to)) continue;
      to.resize(before);
      return false;
    }
    return true;
  }

  // Appends the value at the first path that has one. An empty aggregate_id counts as NULL.
  bool append_json_part(const FieldMapping& from, std::string& to) const {
    for (const detail::JsonPath& path : from.json_paths) {
      const Value part = detail::json_at(value_at(*from.column).value_or(""), path);
      if (!part || *part == "null") continue;
      const std::string plain = part->starts_with('"') ? json_unquote(*part) : std::string(*part);
      to += plain;
      return !plain.empty() || !is_field(from, "aggregate_id");
    }
    return false;
  }

  bool append(const FieldMapping& from, std::string& to) {
    if (!from.column && !from.constant) return false;
    const bool is_strict = from.is_required_field || is_field(from, "topic") || is_field(from, "routing_key");
    const bool has_value = !from.column              ? append_constant(from, to)
                           : from.json_paths.empty() ? append_column(*from.column, is_strict ? &from : nullptr, to)
                                                     : append_json_part(from, to);
    if (!has_value && from.is_required_field && !is_field(from, "aggregate_id")) record_flaw(from.name, "is NULL");
    return has_value;
  }

  // Appends the field's value, or for a required field without one its default: the key for the aggregate_id, "MQ" for
  // the channel, and otherwise the table's name. A constant's placeholder {event_no} gets the finished number.
  bool append_or_default(const FieldMapping& from, std::string& to) {
    if (is_field(from, "event_no") && is_event_no_complete_)
      to += event_.event_no;
    else if (append(from, to))
      return true;
    else if (is_field(from, "aggregate_id"))
      to += key_text();
    else if (is_field(from, "publish_channel"))
      to += "MQ";
    else if (from.is_required_field)
      to += table_.model_.table;
    return from.is_required_field;
  }

  void fill(const FieldMapping& from, std::string& to) {
    to.clear();
    (void)append_or_default(from, to);
  }

  std::optional<std::string> text(const FieldMapping& from) {
    std::optional<std::string> result;
    if ((from.column || from.constant) && !append(from, result.emplace())) result.reset();
    return result;
  }

  // Joins the parts of the key with colons. Colons in all parts but the last are escaped.
  std::string key_text() {
    std::string key;
    for (const std::size_t& column : table_.key_column_indexes_) {
      std::string part;
      (void)append_column(column, nullptr, part);
      key +=
          &column == &table_.key_column_indexes_.back() ? part : backends::replaced_everywhere(part, ":", "%3A") + ":";
    }
    return key;
  }

  std::string event_no_from_key(const std::string& generation) {
    const bool may_repeat =
        table_.key_columns_.size() == 1 && backends::holds_integers(*table_.facts_.column(table_.key_columns_[0]));
    return table_.model_.table + ":" + key_text() + (may_repeat ? generation : "");
  }

  /// Returns false, and leaves `to` as it is, unless the row has a whole number.
  bool read_number(const FieldMapping& from, std::int32_t& to) {
    const std::optional<std::string> given = text(from);
    if (!given) return false;
    std::string_view rest = detail::trim(*given, " ");
    const std::string_view digits = detail::cut_word(rest, '.');
    const auto number = detail::parse_number<std::int32_t>(digits.substr(digits.starts_with('+') ? 1 : 0));
    const bool is_whole = number && detail::trim(rest, "0").empty();
    if (is_whole) to = *number;
    if (!is_whole && is_field(from, "event_version")) record_flaw(from.name, "is not a 32-bit whole number");
    return is_whole;
  }

  std::optional<Timestamp> time(const FieldMapping& from) {
    const std::optional<std::string> given = text(from);
    if (!given || given->empty()) return std::nullopt;
    const std::optional<ParsedColumnTime> read = parse_column_time(*given);
    // An event must not go out before it is due.
    if (!read && !from.json_paths.empty() && is_field(from, "next_retry_time"))
      record_flaw(from.name, "holds no time that waybill can read");
    if (!read) return std::nullopt;
    const bool is_utc = from.column && from.json_paths.empty() &&
                        table_.columns_[*from.column].type.starts_with(table_.server_traits_.utc_type_prefix);
    was_last_time_zoneless_ = read->is_local && !is_utc;
    return storable_time(was_last_time_zoneless_ ? table_.to_utc(read->time) : read->time);
  }

  std::optional<Timestamp> due_time() {
    if (const std::optional<Timestamp> due = time(field("next_retry_time"))) return due;
    const std::optional<Duration> delay = parse_delay(text(field("delay")).value_or(""));
    const std::optional<Timestamp> created = delay ? time(field("create_time")) : std::nullopt;
    return created ? storable_time(*created + *delay) : std::nullopt;
  }

  /// The default content type applies only to binary payloads, so for a text payload this avoids copying it.
  std::string content_type() {
    const FieldMapping& type = field("content_type");
    const bool says_nothing =
        !type.column && type.constant == detail::kUnknownBytes && !is_binary(field("event_payload"));
    return says_nothing ? "" : text(type).value_or("");
  }

  [[nodiscard]] bool is_binary(const FieldMapping& from) const {
    return from.column && from.column != kNoColumn && table_.is_column_binary_[*from.column];
  }

  [[nodiscard]] backends::RawValue raw_value(const FieldMapping& from, std::string type) const {
    if (!from.column) return {.content_type = std::move(type), .value = from.constant};
    return {.path = from.json_paths.empty() ? std::nullopt : std::optional(from.json_paths.front()),
            .content_type = std::move(type),
            .value = std::optional<std::string>(value_at(*from.column)),
            .is_binary = is_binary(from)};
  }

  std::optional<std::string> headers(std::string type) {
    backends::RawValue all = raw_value(field("event_headers"), std::move(type));
    for (const std::size_t place : table_.header_field_indexes_)
      if (const FieldMapping& header = table_.fields_[place]; std::optional<std::string> value = text(header))
        all.headers.emplace_back(header.name.substr(detail::kHeaderField.size()), std::move(*value));
    const FieldMapping& key = field("aggregate_id");
    if (field("key_type").constant == "column" && key.column && key.json_paths.empty() && value_at(*key.column) &&
        backends::holds_integers(table_.columns_[*key.column]))
      all.headers.emplace_back(detail::kKeyTypeHeader, "number");
    return backends::headers_of(std::move(all));
  }

  LogTable& table_;
  std::span<const Value> values_;
  MappedRow& mapped_row_;
  LogEvent& log_event_;
  NewEvent& event_;
  bool is_event_no_complete_{false};    ///< The event's number is complete, so constants may name it.
  bool was_last_time_zoneless_{false};  ///< The last time that was read names no zone.
};

MappedRow LogTable::map_row(std::span<const Value> values, std::optional<Timestamp> written,
                            const std::string& generation) {
  MappedRow mapped;
  RowMapper(*this, values, mapped).map(written, generation);
  return mapped;
}

}  // namespace waybill::logs
