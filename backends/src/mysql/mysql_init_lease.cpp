// Implements InitLease, a lock for `waybill init` that, unlike GET_LOCK(), holds on all nodes of a Galera cluster.
//
// The lock is a "note": a row of the metadata table waybill_note. It is empty while no `init` runs. The holder writes a
// new random number into it every second, always by compare-and-swap. A waiter takes the lock when the note is empty,
// or has stayed the same for so long that its holder must be gone. So no clocks are compared.

#include "mysql/mysql_init_lease.hpp"

#include <random>

#include "core/internal/notes.hpp"

namespace waybill::mysql {
namespace {

constexpr Duration kRenewInitLeaseEvery = std::chrono::seconds{1};
// Waiting counts polls and not seconds, because DDL stalls the whole cluster, including the holder's renewals.
constexpr Duration kInitLeasePollInterval = std::chrono::milliseconds{100};
constexpr int kPollsUntilAbandoned = 150;
constexpr int kMaxInitLeasePolls = 600;

std::string new_lease_value() { return std::to_string(std::random_device{}()); }

}  // namespace

void refuse_second_init() {
  throw StorageError(ErrorCode::busy, "another `waybill init` is at work on this database; try again");
}

InitLease::InitLease(const MysqlOptions& options) : connection_(options) {
  acquire();
  const auto renew = [this](bool /*woken*/) {
    try {
      (void)compare_and_swap(new_lease_value());
    } catch (const StorageError&) {
      // If the node is gone, `init` fails by itself.
    }
    return std::optional(kRenewInitLeaseEvery);
  };
  renewal_task_.start(renew, kRenewInitLeaseEvery);
}

InitLease::~InitLease() {
  renewal_task_.end();
  try {
    (void)compare_and_swap("");
  } catch (const StorageError&) {
    // The next `init` finds the lease abandoned.
  }
}

void InitLease::acquire() {
  for (int polls = 0, unchanged = 0; polls < kMaxInitLeasePolls; ++polls) {
    const std::string before = std::exchange(last_seen_value_, read());
    unchanged = last_seen_value_ == before ? unchanged + 1 : 0;
    if ((last_seen_value_.empty() || unchanged >= kPollsUntilAbandoned) && compare_and_swap(new_lease_value())) return;
    std::this_thread::sleep_for(kInitLeasePollInterval);
  }
  refuse_second_init();
}

bool InitLease::compare_and_swap(const std::string& value) try {
  remote::Transaction transaction(connection_);
  notes::kInitLease.add(connection_.statements(), "");  // This locks the note, even a new one.
  if (read() != last_seen_value_) return false;
  notes::kInitLease.write(connection_.statements(), value);
  transaction.commit_or_throw_storage_error();
  last_seen_value_ = value;
  return true;
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::busy) throw;
  return false;
}

std::string InitLease::read() { return notes::kInitLease.read(connection_.statements()); }

}  // namespace waybill::mysql
