#include "mysql/mysql_init_lease.hpp"

#include <random>

#include "waybill/detail/notes.hpp"

namespace waybill::mysql {
namespace {

/// The note has a random number while an `init` is at work, and is empty otherwise.
constexpr Duration kRenewInitLeaseEvery = std::chrono::seconds{1};
// Looks are counted, not seconds, because DDL stops the whole cluster, and the holder's renewals with it.
constexpr Duration kBetweenLooks = std::chrono::milliseconds{100};
constexpr int kLooksUntilAbandoned = 150;
constexpr int kMostLooks = 600;

std::string new_lease_value() { return std::to_string(std::random_device{}()); }

}  // namespace

void refuse_second_init() {
  throw StorageError(ErrorCode::busy, "another `waybill init` is at work on this database; try again");
}

InitLease::InitLease(const MysqlOptions& options) : connection_(options) {
  acquire();
  const auto renew = [this](bool /*woken*/) {
    try {
      (void)replace_by(new_lease_value());
    } catch (const StorageError&) {
      // If the node is gone, `init` fails by itself.
    }
    return std::optional(kRenewInitLeaseEvery);
  };
  renewal_.start(renew, kRenewInitLeaseEvery);
}

InitLease::~InitLease() {
  renewal_.end();
  try {
    (void)replace_by("");
  } catch (const StorageError&) {
    // The next `init` finds the lease abandoned.
  }
}

void InitLease::acquire() {
  for (int looks = 0, unchanged = 0; looks < kMostLooks; ++looks) {
    const std::string before = std::exchange(seen_, read());
    unchanged = seen_ == before ? unchanged + 1 : 0;
    if ((seen_.empty() || unchanged >= kLooksUntilAbandoned) && replace_by(new_lease_value())) return;
    std::this_thread::sleep_for(kBetweenLooks);
  }
  refuse_second_init();
}

bool InitLease::replace_by(const std::string& value) try {
  remote::Transaction transaction(connection_);
  connection_.statements().add_note(notes::kInitLease, "");  // This locks the note, even a new one.
  if (read() != seen_) return false;
  connection_.statements().set_note(notes::kInitLease, value);
  transaction.commit_or_fail();
  seen_ = value;
  return true;
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::busy) throw;
  return false;
}

std::string InitLease::read() { return connection_.statements().note(notes::kInitLease).value_or(""); }

}  // namespace waybill::mysql
