#pragma once
// What an outbox table that is already there looks like, so that waybill can deliver from it (an adopted table).

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/store_traits.hpp"

namespace waybill {

/// The values of the table's status column, in words of ours. The first of each is what waybill writes, all are
/// understood. Only `pending` and `succeeded` are needed; what the table has no value for is kept in the delivery
/// table, and the row stays as it is.
struct StatusValues {
  std::vector<std::string> pending;
  std::vector<std::string> in_progress;
  std::vector<std::string> retrying;  ///< failed, and tried again; none: the row goes back to pending
  std::vector<std::string> succeeded;
  std::vector<std::string> failed;  ///< dead
  std::vector<std::string> cancelled;
  bool text{false};  ///< 'PENDING'; else whole numbers

  bool operator==(const StatusValues&) const = default;
};

/// An adopted table. Its columns are never altered; what it lacks (lease, retry time, reason, …) lives in
/// `delivery_table`, one row for each event that is not finished.
///
/// Without a value for `status.pending`, the `published_time` is the status: NULL is pending. A table without that
/// either is never updated. A trigger copies its new rows to a table beside it, and those are delivered.
///
/// Events come in the order of `order`, or else of the key. With a whole-number key and no `order` an event's id is its
/// key; otherwise it is given when waybill first sees the row.
struct TableModel {
  std::string table;
  std::string delivery_table{"waybill_delivery"};
  /// Name of a column of biz_outbox_event -> the table's own. `event_payload` is needed; `id` is the key, by default
  /// the table's primary key. Mapped columns of the delivery state (retry_count, next_retry_time, fail_reason, …) are
  /// written as the event moves. `header.NAME` is one header, and `content_type` the payload's media type.
  std::map<std::string, std::string> columns;
  /// Name of a column of biz_outbox_event that the table lacks -> its value for every event. Without one: event_no
  /// `TABLE:KEY`, aggregate_type, event_type and event_source the table's name, aggregate_id the key. A text may
  /// name mapped columns in braces: `outbox.event.{aggregate_type}`. See docs/reference/existing-tables.md for further
  /// names.
  std::map<std::string, std::string> constants;
  StatusValues status;
  std::string filter;     ///< a further condition in the database's SQL; the table is `t`: `t.tenant = 'eu'`
  std::string time_zone;  ///< of its times that name none; empty: the store's option, or the server's, or UTC
  std::string order;      ///< a column whose values rise as events happen; empty: the key
  /// The columns of a key of several, where that is not the table's primary key.
  std::vector<std::string> key{};
  /// Name of a field -> where it is within the JSON of its column, or else of the payload's, as in `$.lines[0].id`.
  std::map<std::string, std::string> paths{};
  /// The product whose table this is, such as `debezium`, or the known table that it is like, such as `outbox`. What
  /// the model leaves unsaid is then taken from the first of product_layouts() that fits the table.
  std::string layout{};
  /// For a table without a status: the rows that are there at the first `init` count as delivered.
  bool skip_existing{false};

  bool operator==(const TableModel&) const = default;
};

/// The tables that waybill knows by name: `biz_message_event` (seed 000), `domain_event_outbox` (seed 003) and the
/// local message table `outbox` (seed 004). nullptr: another name.
[[nodiscard]] const TableModel* known_table(std::string_view name) noexcept;
/// The forms that another product's table has, the most specific first. The name of a known table, or
/// `biz_outbox_event`, gives its form. Empty: no layout has that name.
[[nodiscard]] std::vector<TableModel> product_layouts(std::string_view product);
/// The products that product_layouts() knows.
[[nodiscard]] std::vector<std::string> product_names();
/// `layout`, with all that `model` says in place of its own. Their filters both hold, unless they name one column.
[[nodiscard]] TableModel with_layout(const TableModel& model, TableModel layout);
/// The table that a store's URL asks for by `table=NAME`: the one described (by a configuration file), or one known by
/// its own or its product's name. Without a name the described one, if there is one. nullopt: biz_outbox_event,
/// waybill's own. Throws ConfigError.
[[nodiscard]] std::optional<TableModel> chosen_table(std::string_view name, const std::optional<TableModel>& described);
/// The same for a URL that may also have `layout=LAYOUT`, with which `name` is that of any table.
[[nodiscard]] std::optional<TableModel> chosen_table(std::string_view name, const std::optional<TableModel>& described,
                                                     std::string_view layout);
/// Returns what the model makes the same for all events, whichever form of its layout fits.
[[nodiscard]] FixedFields fixed_fields(const TableModel& model);
/// Returns StoreTraits::has_own_attempt_limit for such a table.
[[nodiscard]] bool has_own_attempt_limit(const TableModel& model);
/// The columns of biz_outbox_event that a model may name, for messages.
[[nodiscard]] const std::vector<std::string>& model_columns();
/// Throws ConfigError: a name that is none, a column that is needed and missing, a status value that can't be.
void require_valid(const TableModel& model);

}  // namespace waybill
