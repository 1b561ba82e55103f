#pragma once

#include <SQLiteCpp/Database.h>

#include <filesystem>

#include "support/manual_clock.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill::test {

/// Gives each round an empty store as a copy, since making one takes longer than most rounds.
class SqliteFiles {
 public:
  SqliteFiles() {
    SqliteOptions creating = options_in(folder_.path(), nullptr);
    creating.mode = OpenMode::create;
    (void)open_sqlite(creating);
    // The rules of a new store would override the settings that a round chooses.
    SQLite::Database(creating.path, SQLite::OPEN_READWRITE)
        .exec("DELETE FROM waybill_note WHERE name LIKE 'rules%'; PRAGMA wal_checkpoint(TRUNCATE)");
  }

  /// Removes the store of the previous call, whose connections must be closed.
  [[nodiscard]] SqliteOptions empty_store(std::shared_ptr<ManualClock> clock) const {
    const std::filesystem::path round = folder_.path() / "round";
    std::filesystem::remove_all(round);
    std::filesystem::create_directory(round);
    std::filesystem::copy(folder_.path() / "store.db", round);
    return options_in(round, std::move(clock));
  }

 private:
  static SqliteOptions options_in(const std::filesystem::path& folder, std::shared_ptr<ManualClock> clock) {
    SqliteOptions options;
    options.path = (folder / "store.db").string();
    options.durability = Durability::normal;
    options.reserve = 0;
    options.clock = std::move(clock);
    return options;
  }

  TempDir folder_{"waybill-models", quick_root()};
};

}  // namespace waybill::test
