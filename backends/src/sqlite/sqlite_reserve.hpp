#pragma once
// Room on the disk that is kept back for delivery and upkeep.
//
// A WAL frees its room only once all of it is in the file, which has to grow for that. A disk that fills up before then
// leaves a store in which nothing can be changed, not even removed. So on a disk that is low, `PATH-reserve` holds what
// the next checkpoint needs, and half of the rest: a WAL that another program writes into the other half still fits.

#include <cstdint>
#include <limits>
#include <string>

#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {

/// What a transaction is for. Each kind has to leave room for those behind it.
enum class Purpose { append, change, settle, remove };

/// Before a file is opened, by its real path: a full disk gets room for the WAL's index, which even a reader needs.
void make_room_to_open(const std::string& store);

/// Thread-confined. All its state is on the disk, so any number of processes may have one. Sizes are in bytes.
class Reserve {
 public:
  Reserve(Connection& connection, const SqliteOptions& options);

  /// Looks at the disk: whether it has so little room that writes must take care.
  [[nodiscard]] bool is_low();
  /// At the start of a write transaction. With `draw` it may use the reserve.
  void begin(bool draw);
  /// Before its commit. Throws `full` unless the next checkpoint fits, and what `purpose` has to leave.
  void admit(Purpose purpose);
  /// Before its rollback.
  void give_up();
  /// Outside of transactions: brings the reserve to its size, if it can.
  void tend() noexcept;
  /// Moves the WAL into the file at the reserve's cost, and cuts it. False when readers or writers prevent it. Throws
  /// `full`, and says what is missing, when the reserve is not enough.
  bool empty_wal();

  /// As of begin(): there may not be room enough to deliver all that is pending.
  [[nodiscard]] bool is_scarce() const noexcept { return low_ && begun_.room() < begun_.to_deliver; }
  /// As of begin(): as much of a reason as there is room for. It takes the place of `owner` in its row.
  [[nodiscard]] std::string reason_to_keep(std::string_view reason, std::string_view owner = {}) const;
  /// The transaction is about to lengthen so many rows, each of which may split its page.
  void expect_rows(std::size_t rows) noexcept { begun_.to_deliver += static_cast<std::int64_t>(rows) * begun_.page; }
  /// As of begin(): how many pages a transaction may spend on what can wait.
  [[nodiscard]] std::int64_t spare_pages() const noexcept {
    return low_ ? begun_.room() / begun_.page / 8 : std::numeric_limits<std::int64_t>::max();
  }
  [[nodiscard]] std::int64_t held() const;

 private:
  struct Sizes {
    std::int64_t page{0};
    std::int64_t file{0};    ///< once the WAL is in it
    std::int64_t growth{0};  ///< the part of that which the disk has yet to give
    std::int64_t wal{0};
    std::int64_t usable{0};   ///< free, or in the reserve
    std::int64_t to_work{0};  ///< a few small transactions
    std::int64_t to_deliver{0};
    [[nodiscard]] bool wal_fits() const noexcept { return growth <= usable; }
    [[nodiscard]] std::int64_t room() const noexcept { return wal_fits() ? usable + wal - growth : usable; }
  };
  [[nodiscard]] Sizes measure();
  void require_room(Purpose purpose);
  bool try_empty_wal(Duration wait_for_lock);
  void refill();
  /// Both under the write lock: in between, another writer would use the room up.
  void lend(std::int64_t but);
  void take_back(std::int64_t but = 0);

  Connection& connection_;
  const SqliteOptions& options_;
  Statements& outbox_;
  std::string path_;
  std::int64_t most_;  ///< beside what the checkpoint needs; 0: there is no reserve
  bool low_{false};
  bool drawn_{false};          ///< by the running transaction
  std::int64_t lent_from_{0};  ///< what was held before lend()
  Sizes begun_;                ///< only on a disk that is low
  std::uint64_t tended_{0};
  int covered_wal_pages_{128};  ///< a longer WAL than this needs a larger reserve
};

}  // namespace waybill::sqlite
