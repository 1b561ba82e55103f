#pragma once
// Helpers for the code that delivers from an application's existing ("adopted") table: which fields of an event are
// times, numbers or required texts, and how names are turned into SQL. A TableModel is the user's mapping of the
// table's columns to those fields.

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "common/text_lists.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/table_mapping.hpp"
#include "waybill/error.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

inline constexpr std::array<std::string_view, 6> kTimeColumns{"next_retry_time", "lock_until",  "last_publish_time",
                                                              "published_time",  "create_time", "update_time"};

/// Pairs each side table of biz_outbox_event (archive and daily counts) with its counterpart for the job queue,
/// biz_message_event. Other existing tables have no side tables.
inline constexpr std::array<std::pair<std::string_view, std::string_view>, 3> kJobSideTableNames{
    {{"biz_outbox_event_archive", "biz_message_event_archive"},
     {"biz_event_stat", "biz_message_stat"},
     {"waybill_stat_day", "waybill_message_stat_day"}}};

/// Returns whether the model is that of the job queue. It is false for a table of that name with another mapping.
[[nodiscard]] inline bool is_message_table(const TableModel& model) {
  return model == *known_table("biz_message_event");
}

[[noreturn]] inline void refuse_table(const TableModel& model, const std::string& what,
                                      SchemaFault fault = SchemaFault::other) {
  throw StorageError(ErrorCode::schema, "table '" + model.table + "': " + what, fault);
}

/// The fields of the delivery state that Waybill writes back to the table, if the table has columns for them.
inline constexpr std::array<std::string_view, 9> kWrittenBackColumns{
    "retry_count",    "next_retry_time", "locked_by", "lock_until", "last_publish_time",
    "published_time", "fail_reason",     "version",   "update_time"};

/// Begins the fail_reason of an event whose row can't even be marked as failed. That row still says "pending".
inline constexpr std::string_view kRowRefusesUpdatesPrefix = "the table refuses every change of the row: ";

inline constexpr std::size_t kMaxDeliveryTextChars = 255;  ///< of a text in a server's delivery table

/// Texts that every event has.
inline constexpr std::array<std::string_view, 6> kRequiredTextFields{"event_no",   "aggregate_type", "aggregate_id",
                                                                     "event_type", "event_source",   "publish_channel"};

template <class Items, class Item>
[[nodiscard]] bool is_among(const Items& items, const Item& item) {
  return std::find(items.begin(), items.end(), item) != items.end();
}

[[nodiscard]] inline bool is_required_field(std::string_view name) { return is_among(kRequiredTextFields, name); }

[[nodiscard]] inline bool contains(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

[[nodiscard]] inline bool is_time_field(std::string_view name) { return is_among(kTimeColumns, name); }

[[nodiscard]] inline bool has_time_in_json(const TableModel& model) {
  return std::any_of(model.paths.begin(), model.paths.end(), [](const auto& one) { return is_time_field(one.first); });
}

/// Returns the key under which with_actual_column_names() lists, in TableModel::columns, a column that has the field
/// inside its JSON, such as "within topic". Since that is not the field's own name, no code mistakes the column for one
/// that holds only this field, and writes to it or looks for its index.
[[nodiscard]] inline std::string json_container_key(std::string_view field) { return "within " + std::string(field); }

[[nodiscard]] inline bool is_integer_field(std::string_view name) {
  constexpr std::array<std::string_view, 5> numbers{"event_version", "retry_count", "max_retry_count", "version",
                                                    "deleted"};
  return is_among(numbers, name);
}

/// Returns the path as an SQL literal for the JSON functions of MySQL and SQLite.
[[nodiscard]] inline std::string json_path_sql_literal(const detail::JsonPath& path) {
  std::string text = "'$";
  for (const detail::JsonStep& step : path) text += step.is_index ? "[" + step.name + "]" : ".\"" + step.name + "\"";
  return text + "'";
}

/// Replaces each character that would need quotes in an SQL identifier by an underscore.
[[nodiscard]] inline std::string to_unquoted_identifier(std::string text) {
  const auto needs_quotes = [](unsigned char c) { return c < 0x80 && c != '$' && std::isalnum(c) == 0; };
  std::replace_if(text.begin(), text.end(), needs_quotes, '_');
  return text;
}

/// Returns whether the SQL has the name as a word, in any letter case. An underscore also ends a word, so `id` is found
/// in `user_id` too.
[[nodiscard]] inline bool sql_mentions_name(std::string sql, std::string name) {
  const auto lower = [](unsigned char c) { return static_cast<char>(std::tolower(c)); };
  for (std::string* text : {&sql, &name}) std::transform(text->begin(), text->end(), text->begin(), lower);
  return contains("_" + to_unquoted_identifier(sql) + "_", "_" + to_unquoted_identifier(name) + "_");
}

/// The FNV-1a of 32 bits. Its values are stored, so it must never change.
[[nodiscard]] inline std::uint32_t hash_of_text(std::string_view text) noexcept {
  return static_cast<std::uint32_t>(detail::fnv1a(text, 0x811c9dc5, 0x01000193));
}

/// Returns a hash of the text as eight hexadecimal digits, for use in the names of tables, triggers and notes.
[[nodiscard]] inline std::string short_hash_of(std::string_view text) {
  std::string tag;
  for (std::uint32_t hash = hash_of_text(text); tag.size() < 8; hash >>= 4U) tag += "0123456789abcdef"[hash & 15U];
  return tag;
}

}  // namespace waybill::backends
