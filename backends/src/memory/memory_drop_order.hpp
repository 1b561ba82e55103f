#pragma once
// Finds the event that a full in-memory store drops next. The option `drop_order` divides events into classes, and the
// oldest waiting event of the lowest class goes first.

#include "common/rules/drop_classes.hpp"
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
    classes_ = std::move(classes);
    ranks_in_match_order_ =
        classes_.empty() ? std::vector<std::size_t>{} : backends::add_default_and_rank_classes(classes_);
    ids_ = std::vector<IdSet>(classes_.size());
  }

  void note(const Event& event, bool is_unfinished) {
    const std::string& name = event.topic && !event.topic->empty() ? *event.topic : event.event_type;
    for (const std::size_t rank : ranks_in_match_order_)
      if (classes_[rank].matches(event.publish_channel, name))
        return is_unfinished ? void(ids_[rank].insert(event.id)) : ids_[rank].erase(event.id);
  }

  /// Returns the next event to drop. `waiting` has the unfinished events that are not in progress, and must not be
  /// empty.
  [[nodiscard]] EventToDrop first_of(const IdSet& waiting) const {
    for (std::size_t rank = 0; rank < ids_.size(); ++rank)
      for (const std::int64_t id : ids_[rank])
        if (waiting.contains(id)) return {id, &classes_[rank]};
    return {*waiting.begin(), nullptr};
  }

 private:
  std::vector<RoutePattern> classes_;
  std::vector<std::size_t> ranks_in_match_order_;
  std::vector<IdSet> ids_;
};

}  // namespace waybill
