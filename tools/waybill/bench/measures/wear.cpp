// The benchmark `wear` counts the bytes written and the syncs that one event causes in a SQLite store, from its append
// to its acknowledgement. Both wear out a device's flash memory.

#include <sqlite3.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

#include "baselines/naive.hpp"
#include "measures/measures.hpp"

namespace waybill::bench {
namespace {

/// A SQLite VFS that counts the syncs of files opened while it lives. It registers itself as the default VFS, opens
/// files with the real one, and gives each a copy of its method table in which xSync also counts. Use one at a time, on
/// one thread.
class SyncCounter {
 public:
  SyncCounter() {
    counting_vfs_.zName = "waybill-bench";
    counting_vfs_.xOpen = open;
    sqlite3_vfs_register(&counting_vfs_, 1);
    active_instance() = this;
  }
  ~SyncCounter() {
    sqlite3_vfs_unregister(&counting_vfs_);
    sqlite3_vfs_register(default_vfs_, 1);
    active_instance() = nullptr;
  }
  SyncCounter(const SyncCounter&) = delete;
  SyncCounter& operator=(const SyncCounter&) = delete;

  [[nodiscard]] std::uint64_t syncs() const noexcept { return syncs_; }

 private:
  static SyncCounter*& active_instance() {
    static SyncCounter* counter = nullptr;
    return counter;
  }
  static int open(sqlite3_vfs* /*vfs*/, const char* name, sqlite3_file* file, int flags, int* got) {
    SyncCounter& self = *active_instance();
    const int code = self.default_vfs_->xOpen(self.default_vfs_, name, file, flags, got);
    if (code != SQLITE_OK) return code;
    sqlite3_io_methods& methods = self.counting_io_methods_.try_emplace(file->pMethods, *file->pMethods).first->second;
    self.system_sync_ = file->pMethods->xSync;  // The function is the same for every kind of file.
    methods.xSync = [](sqlite3_file* synced, int how) {
      ++active_instance()->syncs_;
      return active_instance()->system_sync_(synced, how);
    };
    file->pMethods = &methods;
    return code;
  }

  sqlite3_vfs* default_vfs_{sqlite3_vfs_find(nullptr)};
  sqlite3_vfs counting_vfs_{*default_vfs_};
  std::map<const sqlite3_io_methods*, sqlite3_io_methods> counting_io_methods_;
  int (*system_sync_)(sqlite3_file*, int){nullptr};
  std::uint64_t syncs_{0};
};

/// The cost of one event.
struct DiskCostPerEvent {
  double bytes_written{0};
  double bytes_to_disk{0};
  double syncs{0};
};

/// Appends, claims and settles each batch before the next, and counts from the opening to the last checkpoint.
DiskCostPerEvent measure_disk_cost(const std::function<std::unique_ptr<OutboxLoop>()>& open, std::size_t batches,
                                   std::size_t batch) {
  SyncCounter counter;
  const IoCounters before = io_counters();
  EventGenerator samples;
  std::unique_ptr<OutboxLoop> loop = open();
  for (std::size_t done = 0; done < batches; ++done) {
    check_interrupt();
    loop->append(samples.next_events(batch));
    if (loop->relay_batch(kClaimBatchSize) != batch)
      throw std::runtime_error("a claim did not bring the events that wait");
    loop->finish();
  }
  loop.reset();
  const IoCounters after = io_counters();
  const auto each = [&](std::uint64_t sum) { return static_cast<double>(sum) / static_cast<double>(batches * batch); };
  return {each(after.wchar - before.wchar), each(after.write_bytes - before.write_bytes), each(counter.syncs())};
}

void compare_disk_cost(Context& context, const BenchStoreFactory& store, std::size_t batches, std::size_t batch,
                       std::optional<Goal> goal, const std::string& mode = {}) {
  const ComparedStoreFiles files{context.workspace.unique_path("ours"), context.workspace.unique_path("naive")};
  store.create(files.waybill_file);
  NaiveLoop::create(files.baseline_file);
  const DiskCostPerEvent ours = measure_disk_cost(
      [&] { return std::make_unique<WaybillLoop>(store.open(files.waybill_file), Ordering::aggregate); }, batches,
      batch);
  const DiskCostPerEvent naive = measure_disk_cost(
      [&] { return std::make_unique<NaiveLoop>(files.baseline_file, context.full_sync); }, batches, batch);
  remove_database(files.waybill_file);
  remove_database(files.baseline_file);
  const auto add = [&](const std::string& what, const char* unit, double DiskCostPerEvent::*figure) -> Measurement& {
    const std::string title = what + ", whole life, batch " + std::to_string(batch) + mode;
    Measurement& line = context.add_measurement({"wear", title, unit, ours.*figure});
    line.set_baseline_cost(naive.*figure, "naive");
    return line;
  };
  Measurement& bytes_written = add("bytes written", "B/event", &DiskCostPerEvent::bytes_written);
  bytes_written.goal = goal;
  bytes_written.note = "profile=" + *store.url().option("profile");
  add("bytes to disk", "B/event", &DiskCostPerEvent::bytes_to_disk);
  add("syncs", "syncs/event", &DiskCostPerEvent::syncs);
}

}  // namespace

void measure_disk_wear(Context& context) {
  Url url = context.store.url();
  if (url.option("profile") == nullptr) url.query.emplace_back("profile", "device");
  const BenchStoreFactory store(std::move(url));
  const std::size_t lone_events = context.sizes.append_1_events * context.sizes.turns_per_round;
  compare_disk_cost(context, store, lone_events, 1, below(10'000));
  compare_disk_cost(context, store.with_write_once(true), lone_events, 1, below(5'000), ", write-once");
  compare_disk_cost(context, store, context.sizes.append_1_events, 64, std::nullopt);
  compare_disk_cost(context, store.with_write_once(true), context.sizes.append_1_events, 64, below(1'500),
                    ", write-once");
  compare_disk_cost(context, store.with_write_once(true, true), context.sizes.append_1_events, 64, below(1'500),
                    ", write-once, purged");
}

}  // namespace waybill::bench
