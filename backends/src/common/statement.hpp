#pragma once
// A prepared statement of any SQL database, and the ways to read its rows.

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

/// Parameters are added in the order of their places; added text must live until the statement has run and its rows are
/// read. Confined to its connection's thread. Errors: StorageError.
class Statement {
 public:
  enum class Type { null, integer, text, bytes, other };

  virtual ~Statement() = default;

  /// Texts, times, whole numbers, enumerations, nullptr, and optional ones.
  template <class... Values>
  Statement& add(const Values&... values) {
    (add_one(values), ...);
    return *this;
  }
  /// An event's id, which some databases keep without a sign.
  virtual Statement& add_id(std::int64_t id) { return add(id); }
  virtual Statement& add_bytes(std::string_view bytes) { return add(bytes); }
  /// The store's time. Nothing where the text asks the server for it.
  virtual Statement& add_now() { return *this; }
  /// The list of Statements::get_list(): `get` of each item, an id or a text.
  template <class Items, class Get = std::identity>
  Statement& add_list(const Items& items, Get get = {}) {
    using Item = std::decay_t<decltype(get(*items.begin()))>;
    std::vector<std::conditional_t<std::is_integral_v<Item>, std::int64_t, std::string_view>> list;
    list.reserve(items.size());
    for (const auto& item : items) list.emplace_back(get(item));
    put_list(list);
    return *this;
  }

  /// The next Query holds one row at a time, where it would fetch them all first. Read it to its end, where an error
  /// may wait, and run nothing else on the connection meanwhile.
  virtual Statement& streamed() { return *this; }

  /// Runs a statement without rows; the number of rows it changed.
  virtual std::size_t run() = 0;
  /// The id that the database gave to the row just inserted; on a server, to the first of several.
  [[nodiscard]] virtual std::int64_t inserted_id() const = 0;

  /// Within a Query. True: a row is there.
  virtual bool next() = 0;
  [[nodiscard]] virtual int columns() const = 0;
  /// To be asked before text(), which may convert the value.
  [[nodiscard]] virtual Type type(int column) const = 0;
  /// 0 when it is NULL.
  [[nodiscard]] virtual std::int64_t integer(int column) const = 0;
  /// Valid until the next row.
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
  /// Lists of places are padded to a power of two by repeating their last item, so that few statements serve all
  /// lengths.
  [[nodiscard]] static std::size_t padded(std::size_t count) noexcept { return std::bit_ceil(count); }

  std::size_t added_{0};  ///< parameters of this run

 private:
  friend class Query;
  friend class Statements;

  template <class Value>
  void add_one(const Value& value) {
    if constexpr (std::is_integral_v<Value> || std::is_enum_v<Value>)
      put(static_cast<std::int64_t>(value));
    else
      put(value);
  }
  template <class Value>
  void add_one(const std::optional<Value>& value) {
    value ? add_one(*value) : put(nullptr);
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

/// A statement whose rows are being read. At the end of the scope the connection is free, and no snapshot is left open.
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

/// `read` of every row.
template <class Read>
[[nodiscard]] auto rows_of(Statement& statement, Read read) {
  std::vector<decltype(read(statement))> all;
  for (const Query rows(statement); rows->next();) all.push_back(read(*rows));
  return all;
}

/// The first column of every row.
[[nodiscard]] std::vector<std::int64_t> integers(Statement& statement);
/// The first column of the first row; nullopt: it is NULL, or there is no row.
[[nodiscard]] std::optional<std::int64_t> first_integer(Statement& statement);
[[nodiscard]] std::optional<std::string> first_text(Statement& statement);
[[nodiscard]] std::optional<Timestamp> first_time(Statement& statement);

}  // namespace waybill::backends
