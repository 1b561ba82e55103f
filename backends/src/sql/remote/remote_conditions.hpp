#pragma once
// Builds the WHERE clause of a query from a filter at run time, together with the values to bind to it.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "sql/remote/remote_connection.hpp"
#include "waybill/time.hpp"

namespace waybill::remote {

/// A list of conditions joined by AND, with their values in order. The texts are constants, and all input goes into the
/// values, so nothing can be injected.
class Conditions {
 public:
  using Value = std::variant<std::int64_t, std::uint64_t, std::string, Timestamp>;

  void add(std::string_view text) { sql_.append(sql_.empty() ? "" : " AND ").append(text); }
  void add(std::string_view text, Value value) {
    add(text);
    values_.push_back(std::move(value));
  }
  /// Adds a condition whose `?` is an event id. The cast to std::uint64_t marks the value as an id, so that bind()
  /// passes it to Statement::add_id(): ids are unsigned on MySQL, although C++ carries them in a std::int64_t.
  void add_id(std::string_view text, std::int64_t id) { add(text, static_cast<std::uint64_t>(id)); }
  /// Adds `id IN (?, ...)`. With `with_sign` the ids are bound as plain signed numbers, and otherwise as add_id() does.
  void add_ids(const std::vector<std::int64_t>& ids, bool with_sign) {
    std::string places;
    for (const std::int64_t id : ids) {
      places += places.empty() ? "?" : ", ?";
      with_sign ? values_.emplace_back(id) : values_.emplace_back(static_cast<std::uint64_t>(id));
    }
    add(ids.empty() ? "FALSE" : "id IN (" + places + ")");
  }
  template <class T>
  void add_if(std::string_view text, const std::optional<T>& value) {
    if (value) add(text, *value);
  }
  /// Wraps the conditions so far, so that they still hold but the query planner uses no index for them.
  void hide_from_planner() { sql_ = "COALESCE(" + sql_ + ", FALSE)"; }
  [[nodiscard]] const std::string& sql() const { return sql_; }
  Statement& bind(Statement& statement) const {
    for (const Value& value : values_) std::visit([&](const auto& one) { bind_value(statement, one); }, value);
    return statement;
  }

 private:
  static void bind_value(Statement& statement, std::uint64_t id) { statement.add_id(static_cast<std::int64_t>(id)); }
  static void bind_value(Statement& statement, const auto& value) { statement.add(value); }

  std::string sql_;
  std::vector<Value> values_;
};

/// Adds the conditions for a filter's `created_from` and `created_until`.
template <class Filter>
void add_time(Conditions& conditions, const Filter& filter) {
  conditions.add_if("create_time >= ?", filter.created_from);
  conditions.add_if("create_time < ?", filter.created_until);
}

}  // namespace waybill::remote
