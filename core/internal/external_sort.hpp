#pragma once
// An external merge sort, for more entries than fit in memory. This header is internal to Waybill and not meant for
// users.

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// Sorts any number of entries in a few MB. Thread-confined. What does not fit goes to temporary files, which have no
/// name, so that a kill leaves nothing behind. Throws std::system_error if they can't be written or read.
class ExternalSort {
 public:
  using Entry = std::pair<std::string, std::string>;

  ExternalSort();
  ~ExternalSort();

  void add(std::string key, std::string value = {});
  /// Removes and returns the smallest entry, compared by bytes. Nothing may be added after the first call.
  [[nodiscard]] std::optional<Entry> next();

 private:
  class Run;
  using Runs = std::vector<std::unique_ptr<Run>>;

  void spill();
  static std::optional<Entry> take_smallest(Runs& runs);

  std::vector<Entry> buffer_;
  std::size_t buffered_bytes_{0};
  std::vector<Runs>
      runs_by_merge_level_;  ///< A full level is merged into one run of the next, which keeps the open files few.
  std::optional<Runs> runs_being_read_;
};

}  // namespace waybill::detail
