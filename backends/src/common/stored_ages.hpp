#pragma once
// The ages of an SQL store's finished events.

#include "common/ages.hpp"
#include "common/open_store.hpp"
#include "waybill/store_care.hpp"

namespace waybill::backends {

/// Finished events last changed before a time, up to `most`. Within work on the store.
[[nodiscard]] std::size_t count_finished(Table& table, Removal removal, Timestamp before, std::size_t most);

/// Thread-confined; no transaction may be open. `doing` is for errors.
class StoredAges {
 public:
  StoredAges(OpenStore& store, IEventRepository& front) : store_(store), front_(front), log_(front) {}

  /// A claim overwrites the times that tell how late it has been.
  void before_claim(const char* doing);
  void before_settling(const char* doing, std::span<const Settlement> settlements);
  void before_cancel();
  /// Before archive or purge.
  void start_ages();
  [[nodiscard]] bool has_undated() { return !log_.past(front_.now()).empty(); }
  /// IStoreCare::count_due().
  [[nodiscard]] std::size_t count_due(Removal removal, Timestamp before, std::size_t most);

 private:
  OpenStore& store_;
  IEventRepository& front_;
  WrongTimesLog log_;
  bool knows_newest_{false};
  bool knows_delivered_{false};
};

}  // namespace waybill::backends
