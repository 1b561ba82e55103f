#pragma once
// A prepared statement of any SQL database, and helpers that read its rows.

#include <bit>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::backends {

/// A prepared statement. Parameters are added in the order of their placeholders, and added text must stay alive until
/// the statement has run and its rows are read. It is confined to its connection's thread, and throws StorageError.
class Statement {
 public:
  enum class Type { null, integer, text, bytes, other };

  virtual ~Statement() = default;

  /// Accepts texts, times, integers, enumerations, nullptr, and optionals of these.
  template <class... Values>
  Statement& add(const Values&... values) {
    (bind_value(values), ...);
    return *this;
  }
  /// Adds an event's id, which some databases store unsigned.
  virtual Statement& add_id(std::int64_t id) { return add(id); }
  virtual Statement& add_bytes(std::string_view bytes) { return add(bytes); }
  /// Adds the store's time. Does nothing in a dialect whose statements ask the server for it.
  virtual Statement& add_now() { return *this; }
  /// Binds the list of Statements::get_list(). `get` returns an id or a text for each item.
  template <class Items, class Get = std::identity>
  Statement& add_list(const Items& items, Get get = {}) {
    using Item = std::decay_t<decltype(get(*items.begin()))>;
    std::vector<std::conditional_t<std::is_integral_v<Item>, std::int64_t, std::string_view>> list;
    list.reserve(items.size());
    for (const auto& item : items) list.emplace_back(get(item));
    put_list(list);
    return *this;
  }

  /// Makes the next Query fetch one row at a time. Read it to its end, where an error may surface, and run nothing else
  /// on the connection meanwhile.
  virtual Statement& streamed() { return *this; }

  /// Runs a statement that returns no rows, and returns the number of rows that it changed.
  virtual std::size_t run() = 0;
  /// Returns the id of the row just inserted. On a server, that is the first of several rows.
  [[nodiscard]] virtual std::int64_t inserted_id() const = 0;

  /// Advances to the next row, and returns false at the end. A Query must be open.
  virtual bool next() = 0;
  [[nodiscard]] virtual int columns() const = 0;
  /// Call it before text(), which may convert the value.
  [[nodiscard]] virtual Type type(int column) const = 0;
  /// Returns 0 for NULL.
  [[nodiscard]] virtual std::int64_t integer(int column) const = 0;
  /// The result is valid until the next row.
  [[nodiscard]] virtual std::string_view text(int column) const = 0;
  [[nodiscard]] virtual Timestamp time(int column) const = 0;
  [[nodiscard]] bool is_null(int column) const { return type(column) == Type::null; }
  [[nodiscard]] std::uint64_t count(int column) const { return static_cast<std::uint64_t>(integer(column)); }
  [[nodiscard]] std::optional<std::string> optional_text(int column) const {
    return is_null(column) ? std::nullopt : std::optional<std::string>(text(column));
  }
  [[nodiscard]] std::optional<Timestamp> optional_time(int column) const {
    return is_null(column) ? std::nullopt : std::optional(time(column));
  }

 protected:
  /// Lists are padded to a power of two by repeating their last item, so that few statements serve all lengths.
  [[nodiscard]] static std::size_t padded(std::size_t count) noexcept { return std::bit_ceil(count); }

  std::size_t added_{0};  ///< The number of parameters added for this run.

 private:
  friend class Query;
  friend class Statements;

  template <class Value>
  void bind_value(const Value& value) {
    if constexpr (std::is_integral_v<Value> || std::is_enum_v<Value>)
      put(static_cast<std::int64_t>(value));
    else
      put(value);
  }
  template <class Value>
  void bind_value(const std::optional<Value>& value) {
    value ? bind_value(*value) : put(nullptr);
  }

  virtual void put(std::nullptr_t) = 0;
  virtual void put(std::int64_t value) = 0;
  virtual void put(std::string_view text) = 0;
  virtual void put(Timestamp time) = 0;
  virtual void put_list(std::span<const std::int64_t> ids) = 0;
  virtual void put_list(std::span<const std::string_view> items) = 0;
  virtual void open_rows() {}
  virtual void close_rows() noexcept = 0;
};

/// Keeps a statement's rows open for reading. Its destructor frees the connection and ends the snapshot.
class Query {
 public:
  explicit Query(Statement& statement) : statement_(statement) { statement_.open_rows(); }
  ~Query() { statement_.close_rows(); }
  Query(const Query&) = delete;
  Query& operator=(const Query&) = delete;
  Statement* operator->() const { return &statement_; }
  Statement& operator*() const { return statement_; }

 private:
  Statement& statement_;
};

template <class Read>
[[nodiscard]] auto rows_of(Statement& statement, Read read) {
  std::vector<decltype(read(statement))> all;
  for (const Query rows(statement); rows->next();) all.push_back(read(*rows));
  return all;
}

/// These return the first column of every row.
[[nodiscard]] std::vector<std::int64_t> integers(Statement& statement);
[[nodiscard]] std::vector<std::string> texts_of(Statement& statement);
/// These return the first column of the first row, or nullopt if it is NULL or there is no row.
[[nodiscard]] std::optional<std::int64_t> first_integer(Statement& statement);
[[nodiscard]] std::optional<std::string> first_text(Statement& statement);
[[nodiscard]] std::optional<Timestamp> first_time(Statement& statement);

}  // namespace waybill::backends
