#pragma once
// A store in memory may have several sources. When one of them loses its log, its events alone have to go.

#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Knows the events that one source has put into a store in memory. Thread-confined. Throws the store's errors.
class BufferedEvents {
 public:
  /// It begins with those that an earlier run of the source has left by hand_over().
  BufferedEvents(IEventRepository& store, const std::string& source);

  /// Ids must rise.
  void add(std::int64_t id);
  /// Returns whether one of the events is still in the store. This reads the whole store, as the next two do.
  [[nodiscard]] bool has_any();
  [[nodiscard]] bool has_foreign();
  /// Removes the events from the store, so that they can be appended again. Returns false while some are left, as their
  /// deliveries are under way.
  [[nodiscard]] bool drop();
  /// Leaves the events to the source's next run on this store, as after a reload.
  void hand_over();
  /// Keeps its own memory in proportion to the store's.
  void tidy();

 private:
  struct Range {
    std::int64_t first;
    std::int64_t last;
  };
  struct Census {
    std::vector<std::int64_t> own;
    bool has_foreign{false};
  };

  /// Also forgets the events that have left the store.
  Census count();

  IEventRepository& store_;
  const std::string note_;
  std::vector<Range> ranges_;
  std::size_t counted_ranges_{0};
};

}  // namespace waybill::input
