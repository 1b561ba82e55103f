#pragma once
// An adopted table in a MySQL or MariaDB database.

#include <array>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/adopted_store.hpp"
#include "mysql/mysql_connection.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::mysql {

/// Tied to one connection; thread-confined.
class Adopted final : public backends::AdoptedStore {
 public:
  /// From then on `connection`'s statements are about the delivery table. Throws StorageError: `schema` unless `waybill
  /// init` has made that one, and for this very table; `denied` when the user may not write to the table.
  Adopted(Connection& connection, backends::AdoptedTable adopted, bool writable);

  void show(std::span<const std::int64_t> ids) override;
  /// Statements that read the table and its delivery together.
  [[nodiscard]] Statements& view(backends::AdoptedTable::View view);
  /// Statements on the table itself, its archive and its counters: see AdoptedTable::upkeep_texts().
  [[nodiscard]] Statements& upkeep() { return upkeep_; }
  /// A number that changes when there may be new rows.
  [[nodiscard]] std::int64_t sign();

 private:
  using View = backends::AdoptedTable::View;

  std::optional<Event> look(View view, std::string_view number) override;
  std::optional<std::string> unknown_status() override;
  std::int64_t newest_key() override;
  std::size_t register_all(std::size_t most) override;
  std::size_t register_behind(std::int64_t key, std::size_t most) override;
  std::vector<std::int64_t> done(Duration ago, std::size_t most) override;
  std::vector<std::int64_t> stale(std::size_t most) override;
  void forget(std::span<const std::int64_t> ids) override;
  void refresh(std::span<const std::int64_t> ids) override;
  std::vector<Event> flawed() override;
  void give_up(std::span<const std::int64_t> ids) override;
  std::vector<std::string> bad_rows(std::int64_t among) override;
  bool insert(const NewEvent& event, Timestamp now) override;
  std::size_t remove_finished(Timestamp before, std::size_t limit) override;
  void remove(std::span<const std::string> keys) override;

  Connection& connection_;
  Statements& statements_;
  std::array<Statements, 7> views_;
  Statements upkeep_;
  /// The texts for this table; their addresses are the statements' keys.
  struct Texts {
    std::string register_all, register_behind, newest_key, pending_sign, show, done, stale, finished, remove,
        unknown_status, refresh, flawed, give_up, bad_rows;
  };
  Texts texts_;
  std::string append_text_;  ///< made when first needed
};

/// Reads what the table is like. Throws StorageError `schema` when waybill can't work on it.
[[nodiscard]] backends::AdoptedTable read_table(Statements& statements, const TableModel& model);

/// Which table the delivery table serves; nullopt: it isn't there.
[[nodiscard]] std::optional<std::string> served_table(Statements& statements, const TableModel& model);

}  // namespace waybill::mysql
