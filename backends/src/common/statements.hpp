#pragma once
// The statements of one connection, and what they need of its driver.

#include <algorithm>
#include <map>
#include <memory>
#include <tuple>
#include <utility>

#include "common/sql_template.hpp"
#include "common/statement.hpp"

namespace waybill::backends {

enum class Dialect { sqlite, mysql };

class Statements;
class TimeZone;

/// A connection, ours or the caller's, and the texts of its dialect.
struct Driver {
  Dialect dialect;
  std::function<std::unique_ptr<Statement>(const std::string& sql)> prepare;
  /// A text that has no parameters and is not prepared. `doing` is for the error.
  std::function<void(const std::string& sql, const std::string& doing)> execute;
  std::string_view (*text)(std::string_view name);  ///< of sql/DIALECT/queries: see text_among()
  std::size_t migrations;
  std::span<const Substitution> names;                ///< that any text of the dialect may use
  bool list_places;                                   ///< a list is a {list} of places; else it is one value
  bool (*id_before)(std::int64_t a, std::int64_t b);  ///< the tables' order of ids
  bool (*has_table)(Statements& statements, std::string_view name);
  std::string (*kept_name)(std::string name);      ///< of a note or a counter, as its column can hold it
  std::shared_ptr<const TimeZone> writers_zone{};  ///< as the store's options name it; nullptr: they don't
  std::shared_ptr<const TimeZone> own_zone{};      ///< of waybill's tables of events; nullptr: UTC
  /// `prepare` for a text about one of those tables, where they are not in UTC. Its statement takes and gives UTC.
  std::function<std::unique_ptr<Statement>(std::string sql)> prepare_in_zone{};
};

/// Among a dialect's kQueries, which are sorted by name. Empty: it has none of that name.
template <class Queries>
[[nodiscard]] std::string_view text_among(const Queries& queries, std::string_view name) {
  const auto found = std::partition_point(queries.begin(), queries.end(), [&](auto& one) { return one.name < name; });
  return found != queries.end() && found->name == name ? found->text : std::string_view{};
}

/// Most places of a list; longer ones go in parts.
inline constexpr std::size_t kMostPlaces = 512;

/// Calls `run(part)` for the items, kMostPlaces at a time.
template <class Items, class Run>
void in_parts(const Items& items, Run run) {
  for (std::span rest(items); !rest.empty();) {
    const auto part = rest.first(std::min(rest.size(), kMostPlaces));
    run(part);
    rest = rest.subspan(part.size());
  }
}

/// Statements about one table, prepared at first use and kept. Thread-confined. A text's address is its key, so a text
/// must stay as it is and where it is.
class Statements {
 public:
  using Replacements = std::initializer_list<Substitution>;

  explicit Statements(Driver driver, TableTexts about = {}) : driver_(std::move(driver)), texts_(std::move(about)) {}

  [[nodiscard]] const Driver& driver() const noexcept { return driver_; }
  [[nodiscard]] const TableTexts& texts() const noexcept { return texts_; }
  /// The dialect's text of that name, for code that serves all dialects. Aborts when there is none: the texts are ours.
  [[nodiscard]] std::string_view text(std::string_view name) const;
  [[nodiscard]] Statement& named(std::string_view name) { return get(text(name)); }

  /// `variant` (a constant) and `form` stand for the replacements in the key.
  [[nodiscard]] Statement& get(std::string_view text, const char* variant = nullptr, Replacements replacements = {},
                               std::size_t form = 0);
  /// With room for Statement::add_list() of `count` items, one at least. {table} is replaced by a constant.
  [[nodiscard]] Statement& get_list(std::string_view text, std::size_t count, const char* table = nullptr);
  /// With {rows} replaced by `count` times `row`.
  [[nodiscard]] Statement& get_rows(std::string_view text, std::size_t count, std::string_view row);
  /// With replacements made at run time; not kept.
  [[nodiscard]] std::unique_ptr<Statement> prepare(std::string_view text, Replacements replacements = {}) const;
  /// The same of SQL that is put together from what texts() has rendered.
  [[nodiscard]] std::unique_ptr<Statement> prepare_rendered(std::string sql) const;

  /// The first column of the first row; 0 when there is none.
  [[nodiscard]] std::int64_t integer(std::string_view text) { return first_integer(get(text)).value_or(0); }
  /// Runs a DELETE by key. Its text takes a {list} and their number, or one key where lists have no places.
  template <class Keys>
  void remove(std::string_view text, const Keys& keys) {
    if (driver_.list_places)
      in_parts(keys, [&](auto part) { get_list(text, part.size()).add_list(part).add(part.size()).run(); });
    else
      for (const auto& key : keys) get(text).add(key).run();
  }

 private:
  using Key = std::tuple<const char*, const char*, std::size_t>;
  template <class Prepare>
  Statement& cached(const Key& key, Prepare make);

  Driver driver_;
  TableTexts texts_;
  std::map<Key, std::unique_ptr<Statement>> cache_;
};

}  // namespace waybill::backends
