#pragma once
// Prepares and caches the SQL statements of one connection, for any database.
//
// Queries are looked up by name in sql/DIALECT/queries. Their placeholders in braces are filled in from a TableTexts,
// so that one query serves several tables. A note is a row of the table waybill_note.

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <tuple>
#include <utility>

#include "sql/sql_template.hpp"
#include "sql/statement.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {

class Dialect;
class Statements;
class TimeZone;

/// What Statements needs from a database: a way to run SQL on one connection (Waybill's own or the caller's), and the
/// query texts and conventions of that database.
struct Driver {
  const Dialect* dialect;  ///< The dialect lives as long as the program.
  std::function<std::unique_ptr<Statement>(const std::string& sql)> prepare;
  /// Runs SQL without parameters and without preparing it. `doing` goes into the error message.
  std::function<void(const std::string& sql, const std::string& doing)> execute;
  std::string_view (*text)(std::string_view name);  ///< Looks up a query of sql/DIALECT/queries.
  std::size_t migrations;                           ///< Their number, which is also this build's schema version.
  std::span<const Substitution> names;              ///< Substitutions that any query of the dialect may use.
  /// Is true on servers, where a list is bound as a {list} of placeholders. On SQLite it is one parameter in JSON.
  bool list_places;
  bool (*id_before)(std::int64_t a, std::int64_t b);  ///< Compares ids in the order of the tables.
  bool (*has_table)(Statements& statements, std::string_view name);
  std::string (*kept_name)(std::string name);           ///< Fits the name of a note or a counter into its column.
  std::shared_ptr<const TimeZone> writers_zone{};       ///< The store's time_zone option, or nullptr.
  std::shared_ptr<const TimeZone> event_tables_zone{};  ///< The zone of waybill's event tables; nullptr means UTC.
  /// Replaces `prepare` for those tables when they are not in UTC. Its statements still take and return UTC.
  std::function<std::unique_ptr<Statement>(std::string sql)> prepare_in_zone{};
  /// A lower schema version means that a process is still creating the tables, or has died doing so. That happens only
  /// where each CREATE TABLE is committed by itself.
  std::size_t least_whole_version{0};
  bool is_script{false};  ///< What it is asked to write is only printed, for `init --print-sql`.
};

/// Finds a query in a dialect's kQueries, which are sorted by name. Returns nothing for an unknown name.
template <class Queries>
[[nodiscard]] std::string_view text_among(const Queries& queries, std::string_view name) {
  const auto found = std::partition_point(queries.begin(), queries.end(), [&](auto& one) { return one.name < name; });
  return found != queries.end() && found->name == name ? found->text : std::string_view{};
}

/// Returns the result of `work`, or an empty one if that throws a StorageError with one of these codes.
template <class Work>
auto tolerating(std::initializer_list<ErrorCode> codes, Work work) -> decltype(work()) {
  try {
    return work();
  } catch (const StorageError& error) {
    if (std::find(codes.begin(), codes.end(), error.code()) == codes.end()) throw;
    return decltype(work())();
  }
}

/// The most placeholders in one list. Longer lists are split.
inline constexpr std::size_t kMaxListPlaceholders = 512;

/// Calls `run(part)` for the items, kMaxListPlaceholders at a time.
template <class Items, class Run>
void in_parts(const Items& items, Run run) {
  for (std::span rest(items); !rest.empty();) {
    const auto part = rest.first(std::min(rest.size(), kMaxListPlaceholders));
    run(part);
    rest = rest.subspan(part.size());
  }
}

/// The ids that one statement takes. Consecutive ones are given as a range, which costs a database far less for each id
/// than a list does.
struct IdPart {
  std::span<const std::int64_t> ids;
  bool is_range;

  /// Adds the ids as the next parameters of a statement from Statements::get_for().
  Statement& bind(Statement& statement) const {
    return is_range ? statement.add_id(ids.front()).add_id(ids.back()) : statement.add_list(ids);
  }
};

/// Divides the ids into long runs of consecutive ones, and lists of the rest. The parts refer to `ids`, in their order.
[[nodiscard]] std::vector<IdPart> id_parts(std::span<const std::int64_t> ids, bool with_ranges = true);

/// Prepares the statements about one table at their first use, and caches them. Thread-confined. The cache key is the
/// address of the SQL text, so a text must neither change nor move.
class Statements {
 public:
  using Replacements = std::initializer_list<Substitution>;

  explicit Statements(Driver driver, TableTexts about = {}) : driver_(std::move(driver)), texts_(std::move(about)) {}

  [[nodiscard]] const Driver& driver() const noexcept { return driver_; }
  [[nodiscard]] const TableTexts& texts() const noexcept { return texts_; }
  /// Returns the dialect's query of that name. A missing one is a bug in waybill, so it aborts.
  [[nodiscard]] std::string_view text(std::string_view name) const;
  [[nodiscard]] Statement& named(std::string_view name) { return get(text(name)); }

  /// The cache key ignores `replacements`, so `variant` (a constant) and `form` must tell different ones apart.
  [[nodiscard]] Statement& get(std::string_view text, const char* variant = nullptr, Replacements replacements = {},
                               std::size_t form = 0);
  /// Returns the statement with {table} replaced. `table` must be a constant.
  [[nodiscard]] Statement& get_on(std::string_view text, const char* table) {
    return get(text, table, {{"table", table}});
  }
  /// Returns a statement for Statement::add_list() of `count` items, one at least. `table` must be a constant.
  [[nodiscard]] Statement& get_list(std::string_view text, std::size_t count, const char* table = nullptr);
  [[nodiscard]] Statement& named_list(std::string_view name, std::size_t count, const char* table = nullptr) {
    return get_list(text(name), count, table);
  }
  /// Returns the same for IdPart::bind(). For a range, `BETWEEN ? AND ?` replaces the text's last `IN (...)`.
  [[nodiscard]] Statement& get_for(const IdPart& part, std::string_view text, const char* table = nullptr);
  /// Returns a statement with {rows} replaced by `count` copies of `row`.
  [[nodiscard]] Statement& get_rows(std::string_view text, std::size_t count, std::string_view row);
  /// Returns a statement that runs a SELECT `count` times, each with parameters of its own, in one round trip. Its rows
  /// begin with one more column: the number of the SELECT, from 0. It is for a server, unless `count` is 1.
  [[nodiscard]] Statement& get_union(std::string_view select, std::size_t count);
  /// Prepares a statement without caching it, for replacements that are made at run time.
  [[nodiscard]] std::unique_ptr<Statement> prepare(std::string_view text, Replacements replacements = {}) const;
  /// Does the same for SQL that was assembled from results of texts().render().
  [[nodiscard]] std::unique_ptr<Statement> prepare_rendered(std::string sql) const;

  /// Returns the first column of the first row, or 0 if there is none.
  [[nodiscard]] std::int64_t integer(std::string_view text) { return first_integer(get(text)).value_or(0); }
  /// These take the name under which a note is stored, and run in the caller's transaction. See also counters.hpp.
  [[nodiscard]] std::optional<std::string> note(std::string_view name) { return first_text(named("note").add(name)); }
  void set_note(std::string_view name, std::string_view value) { named("set_note").add(name, value).run(); }
  /// Keeps the value of a note that exists. On a server it locks the note, even a new one.
  void add_note(std::string_view name, std::string_view value) { named("add_note").add(name, value).run(); }

  /// Runs the statement for all ids, a part at a time, and returns the number of rows that it changed. `first` are its
  /// parameters before the {list}.
  template <class... Values>
  std::size_t run_for_ids(std::string_view text, std::span<const std::int64_t> ids, const Values&... first) {
    std::size_t changed = 0;
    in_parts(ids, [&](auto part) { changed += get_list(text, part.size()).add(first...).add_list(part).run(); });
    return changed;
  }
  /// Runs a DELETE by keys. Its text takes a {list} and the count, or one key if `list_places` is false.
  template <class Keys>
  void remove(std::string_view text, const Keys& keys) {
    if (driver_.list_places)
      in_parts(keys, [&](auto part) { get_list(text, part.size()).add_list(part).add(part.size()).run(); });
    else
      for (const auto& key : keys) get(text).add(key).run();
  }

  /// Until this time, referenced_condition() trusts that no foreign key protects the table's rows.
  [[nodiscard]] std::chrono::steady_clock::time_point& next_foreign_key_check(const std::string& table) {
    return next_foreign_key_checks_[table];
  }

 private:
  using Key = std::tuple<const char*, const char*, std::size_t>;
  template <class Prepare>
  Statement& get_or_prepare(const Key& key, Prepare make);

  Driver driver_;
  TableTexts texts_;
  std::map<Key, std::unique_ptr<Statement>> cache_;
  std::map<std::string, std::chrono::steady_clock::time_point> next_foreign_key_checks_;
};

}  // namespace waybill::backends
