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

/// A SQLite VFS that counts the syncs of files opened while it lives. Use one at a time, on one thread.
class SyncCounter {
 public:
  SyncCounter() {
    counting_vfs_.zName = "waybill-bench";
    counting_vfs_.xOpen = open;
    sqlite3_vfs_register(&counting_vfs_, 1);
    running() = this;
  }
  ~SyncCounter() {
    sqlite3_vfs_unregister(&counting_vfs_);
    sqlite3_vfs_register(default_vfs_, 1);
    running() = nullptr;
  }
  SyncCounter(const SyncCounter&) = delete;
  SyncCounter& operator=(const SyncCounter&) = delete;

  [[nodiscard]] std::uint64_t syncs() const noexcept { return syncs_; }

 private:
  static SyncCounter*& running() {
    static SyncCounter* counter = nullptr;
    return counter;
  }
  static int open(sqlite3_vfs* /*vfs*/, const char* name, sqlite3_file* file, int flags, int* got) {
    SyncCounter& self = *running();
    const int code = self.default_vfs_->xOpen(self.default_vfs_, name, file, flags, got);
    if (code != SQLITE_OK) return code;
    sqlite3_io_methods& methods = self.methods_.try_emplace(file->pMethods, *file->pMethods).first->second;
    self.system_sync_ = file->pMethods->xSync;  // The function is the same for every kind of file.
    methods.xSync = [](sqlite3_file* synced, int how) {
      ++running()->syncs_;
      return running()->system_sync_(synced, how);
    };
    file->pMethods = &methods;
    return code;
  }

  sqlite3_vfs* default_vfs_{sqlite3_vfs_find(nullptr)};
  sqlite3_vfs counting_vfs_{*default_vfs_};
  std::map<const sqlite3_io_methods*, sqlite3_io_methods> methods_;
  int (*system_sync_)(sqlite3_file*, int){nullptr};
  std::uint64_t syncs_{0};
};

/// The cost of one event.
struct DiskCostPerEvent {
  double written{0};
  double to_disk{0};
  double syncs{0};
};

/// Appends, claims and settles each batch before the next, and counts from the opening to the last checkpoint.
DiskCostPerEvent wear_of(const std::function<std::unique_ptr<Loop>()>& open, std::size_t batches, std::size_t batch) {
  SyncCounter counter;
  const IoCounters before = io_counters();
  Samples samples;
  std::unique_ptr<Loop> loop = open();
  for (std::size_t done = 0; done < batches; ++done) {
    check_interrupt();
    loop->append(samples.many(batch));
    if (loop->relay(kBatch) != batch) throw std::runtime_error("a claim did not bring the events that wait");
    loop->finish();
  }
  loop.reset();
  const IoCounters after = io_counters();
  const auto each = [&](std::uint64_t sum) { return static_cast<double>(sum) / static_cast<double>(batches * batch); };
  return {each(after.wchar - before.wchar), each(after.write_bytes - before.write_bytes), each(counter.syncs())};
}

void compare_wear(Context& context, const OurStore& store, std::size_t batches, std::size_t batch,
                  std::optional<Goal> goal, const std::string& mode = {}) {
  const History files{context.workspace.fresh("ours"), context.workspace.fresh("naive")};
  store.create(files.ours);
  NaiveLoop::create(files.naive);
  const NaiveOptions options{context.full_sync, false};
  const DiskCostPerEvent ours =
      wear_of([&] { return std::make_unique<OurLoop>(store.open(files.ours)); }, batches, batch);
  const DiskCostPerEvent naive =
      wear_of([&] { return std::make_unique<NaiveLoop>(files.naive, options); }, batches, batch);
  remove_database(files.ours);
  remove_database(files.naive);
  const auto add = [&](const std::string& what, const char* unit, double DiskCostPerEvent::*figure) -> Measurement& {
    const std::string title = what + ", whole life, batch " + std::to_string(batch) + mode;
    Measurement& line = context.add({"wear", title, unit, ours.*figure});
    line.compare_cost(naive.*figure, "naive");
    return line;
  };
  Measurement& written = add("bytes written", "B/event", &DiskCostPerEvent::written);
  written.goal = goal;
  written.note = "profile=" + *store.url().option("profile");
  add("bytes to disk", "B/event", &DiskCostPerEvent::to_disk);
  add("syncs", "syncs/event", &DiskCostPerEvent::syncs);
}

}  // namespace

void measure_wear(Context& context) {
  Url url = context.store.url();
  if (url.option("profile") == nullptr) url.query.emplace_back("profile", "device");
  const OurStore store(std::move(url));
  compare_wear(context, store, context.sizes.append_1 * context.sizes.chunks, 1, below(10'000));
  compare_wear(context, store, context.sizes.append_1, 64, std::nullopt);
  compare_wear(context, store.for_relay(true), context.sizes.append_1, 64, below(1'500), ", write-once");
  compare_wear(context, store.for_relay(true, true), context.sizes.append_1, 64, below(1'500), ", write-once, purged");
}

}  // namespace waybill::bench
