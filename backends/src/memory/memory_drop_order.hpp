#pragma once
// Finds the event that a full in-memory store drops next. The option `drop_order` divides events into classes, and the
// oldest waiting event of the lowest class goes first.

#include "common/drop_classes.hpp"
#include "memory/id_set.hpp"
#include "waybill/event.hpp"

namespace waybill {

/// The unfinished events of each class of a `drop_order`. Without an order it holds nothing.
class MemoryDropOrder {
 public:
  struct EventToDrop {
    std::int64_t id;
    const RoutePattern* pattern;  ///< The event's class, or null without an order.
  };

  /// Forgets all events.
  void reset(std::vector<RoutePattern> classes) {
    class_patterns_ = std::move(classes);
    ranks_in_match_order_ =
        class_patterns_.empty() ? std::vector<std::size_t>{} : backends::add_default_and_rank_classes(class_patterns_);
    ids_by_class_ = std::vector<IdSet>(class_patterns_.size());
  }

  void update_event(const Event& event, bool is_unfinished) {
    const std::string& name = event.topic && !event.topic->empty() ? *event.topic : event.event_type;
    for (const std::size_t rank : ranks_in_match_order_)
      if (class_patterns_[rank].matches(event.publish_channel, name))
        return is_unfinished ? void(ids_by_class_[rank].insert(event.id)) : ids_by_class_[rank].erase(event.id);
  }

  /// Returns the next event to drop. `waiting` has the unfinished events that are not in progress, and must not be
  /// empty.
  [[nodiscard]] EventToDrop next_to_drop(const IdSet& waiting) const {
    for (std::size_t rank = 0; rank < ids_by_class_.size(); ++rank)
      for (const std::int64_t id : ids_by_class_[rank])
        if (waiting.contains(id)) return {id, &class_patterns_[rank]};
    return {*waiting.begin(), nullptr};
  }

 private:
  std::vector<RoutePattern> class_patterns_;
  std::vector<std::size_t> ranks_in_match_order_;
  std::vector<IdSet> ids_by_class_;
};

}  // namespace waybill
