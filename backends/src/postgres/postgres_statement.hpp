#pragma once
// Implements backends::Statement for PostgreSQL, on a connection of Waybill's or of the application's.

#include <limits>

#include "postgres/postgres_dialect.hpp"
#include "postgres/postgres_pipeline.hpp"

namespace waybill::postgres {

using backends::Query;
using backends::Statement;
using backends::Statements;

inline constexpr std::int64_t kLowestId = std::numeric_limits<std::int64_t>::min();

/// The values of the named parameters in Waybill's SQL, such as `$now`. A statement binds them itself, so that its
/// callers need not. For the two floors, see postgres_floors.hpp.
struct SessionValues {
  const IClock* clock{nullptr};  ///< `$now`. If it is nullptr, that is the server's time.
  std::int64_t new_event_id_floor{kLowestId};
  std::int64_t unsettled_event_id_floor{kLowestId};
  /// `$schema`: the result of schema_prefix(). A statement puts it before the names of waybill's own tables.
  std::string schema_prefix{};
};

/// One SQL statement and its current rows. Its parameters are `?` or `$1`, `$2` and so on, and values beyond the last
/// of them are ignored. Preparing it sends nothing to the server, so a missing table is noticed only when it runs.
class PreparedStatement final : public Statement {
 public:
  PreparedStatement(Pipeline& pipeline, const SessionValues& session, std::string_view sql);

  /// Returns the statement with its values, for Pipeline::run().
  [[nodiscard]] StatementRequest& request();
  /// Makes the next Query read the result of that run.
  Statement& use_prefetched_result() {
    next_row_source_ = RowSource::prefetched;
    return *this;
  }

  Statement& add_bytes(std::string_view bytes) override;
  Statement& streamed() override {
    next_row_source_ = RowSource::streamed;
    return *this;
  }
  std::size_t run() override;
  /// The text must end with `RETURNING id`.
  [[nodiscard]] std::int64_t inserted_id() const override { return row_index_ < rows() ? integer(0) : 0; }
  bool next() override;
  [[nodiscard]] int columns() const override { return PQnfields(request_.result.get()); }
  [[nodiscard]] Type type(int column) const override;
  [[nodiscard]] std::int64_t integer(int column) const override;
  [[nodiscard]] std::string_view text(int column) const override;
  [[nodiscard]] Timestamp time(int column) const override;

 private:
  /// Where the next Query gets its rows: it runs the statement and holds them all, or receives them one by one, or
  /// reads the result that the caller has already fetched with Pipeline::run().
  enum class RowSource { buffered, streamed, prefetched };

  void put(std::nullptr_t) override { bind_next_parameter(0, std::nullopt); }
  void put(std::int64_t value) override;
  void put(std::string_view value) override;
  void put(Timestamp value) override;
  void put_list(std::span<const std::int64_t> ids) override { put_padded_list(ids); }
  void put_list(std::span<const std::string_view> items) override { put_padded_list(items); }
  template <class Item>
  void put_padded_list(std::span<const Item> items) {
    for (std::size_t at = 0; at < padded(items.size()); ++at) put(items[std::min(at, items.size() - 1)]);
  }
  void open_rows() override;
  void close_rows() noexcept override;
  void bind_next_parameter(Oid type, std::optional<std::string> value);
  [[nodiscard]] int rows() const { return PQntuples(request_.result.get()); }
  [[nodiscard]] std::string_view bytes(int column) const;
  [[nodiscard]] Oid oid(int column) const { return PQftype(request_.result.get(), column); }

  Pipeline& pipeline_;
  const SessionValues& session_;
  StatementRequest request_;
  std::size_t placeholder_count_{0};
  std::vector<std::string> session_value_names_;  ///< The session's values that follow those of the caller.
  int row_index_{0};
  bool is_streaming_{false};
  RowSource next_row_source_{RowSource::buffered};
  /// Holds what text() returns for the types whose binary form is not their text, by column.
  mutable std::map<int, std::string> converted_texts_;
};

/// Returns the quoted schema and a dot, or nothing for an empty name.
[[nodiscard]] std::string schema_prefix(const std::string& schema);
/// Removes the quotes of names. With quote_all_identifiers, the server puts them around every name.
[[nodiscard]] std::string unquoted(std::string_view text);
/// Returns the text as a literal that no setting of the session changes.
[[nodiscard]] std::string sql_literal(const std::string& text);
/// Both must outlive the driver and its statements.
[[nodiscard]] backends::Driver driver_of(Pipeline& pipeline, const SessionValues& session);
/// Fills in the names in braces that all texts of sql/postgres may use.
[[nodiscard]] std::string render_sql(std::string_view text, std::vector<backends::Substitution> more = {});

}  // namespace waybill::postgres
