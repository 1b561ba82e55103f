#pragma once
// SQL texts with the lifecycle filled in, so that no guard is written by hand.

#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace waybill::backends {

/// The columns of biz_outbox_event in the order in which rows are read.
inline constexpr std::string_view kEventColumns =
    "id, event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, event_payload, event_headers, publish_status, retry_count, max_retry_count, next_retry_time, "
    "locked_by, lock_until, last_publish_time, published_time, fail_reason, trace_id, remark, version, deleted, "
    "create_time, update_time";

using Substitution = std::pair<std::string_view, std::string_view>;

/// Replaces `{name}`: `{columns}`, `{dead}`, `{pending}` and the other statuses, `{from:COMMAND}` (the guard) and
/// `{to:COMMAND}` (the status number), and what `extra` names. Aborts on an unknown name: the texts are ours.
[[nodiscard]] std::string render_sql(std::string_view text, std::span<const Substitution> extra);
[[nodiscard]] std::string render_sql(std::string_view text, std::initializer_list<Substitution> extra = {});

/// Returns the text between two of these quotes, and doubles those that are in it.
[[nodiscard]] std::string enclosed(std::string_view text, char quote);
/// `text` with `to` in place of each `from`. What was put in is not searched again.
[[nodiscard]] std::string replaced_everywhere(std::string text, std::string_view from, std::string_view to);

/// Where the texts, which are written for biz_outbox_event, find their rows.
struct TableTexts {
  std::string table{"biz_outbox_event"};
  std::string columns{kEventColumns};
  bool has_indexes{true};  ///< those that the texts name; else the database looks for one
  /// Other names in the texts (further tables, columns), and what stands for them.
  std::vector<std::pair<std::string, std::string>> names{};
  std::string scope{};  ///< Of an adopted table: Table::Traits::name, which its counters are kept under.

  [[nodiscard]] bool is_outbox() const { return table == "biz_outbox_event"; }
  /// What stands for a column, or for a further table.
  [[nodiscard]] std::string name_of(std::string_view in_texts) const;
  /// `columns`; without `payloads`, the payload is not read and comes back empty.
  [[nodiscard]] std::string listed_columns(bool payloads) const;
  /// render_sql(), then on this table: its name, and its indexes' where their names are the database's (idx_outbox_…).
  [[nodiscard]] std::string render(std::string_view text, std::vector<Substitution> extra = {}) const;
};

}  // namespace waybill::backends
