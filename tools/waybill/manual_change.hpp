#pragma once
// Events that an operator changes by hand, by number or filter: what `retry`, `cancel` and the API do.

#include <functional>
#include <string>

#include "search.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::cli {

inline constexpr const char* kReasonByHand = "cancelled by hand";

/// Thread-confined, as its store is.
class ManualChange {
 public:
  struct Options {
    Command command;  ///< requeue or cancel
    std::string reason{kReasonByHand};
    bool dry_run{false};     ///< only says what would be changed
    std::size_t batch{500};  ///< events in one transaction
  };
  ManualChange(IEventRepository& store, Options options) : store_(store), options_(std::move(options)) {}

  /// The event with this number, or its delivery for a subscription. Says why it is not changed; empty: it is.
  [[nodiscard]] std::string one(const std::string& event_no, const std::string& subscription);
  /// Up to `limit` events that match. Returns how many, and tells it after each transaction.
  std::size_t matching(Search search, std::size_t limit, const std::function<void(std::size_t changed)>& progress);
  /// Call it at the end. It cancels the deliveries of cancelled events, so that counts are right while no relay runs.
  void finish();
  /// The statuses it changes.
  [[nodiscard]] StatusSet from() const { return transition(options_.command).from; }

 private:
  [[nodiscard]] std::string take_back(Event event);
  [[nodiscard]] std::string one_delivery(const Search& search);
  /// For a subscription there is no limit.
  [[nodiscard]] std::size_t apply_once(const Search& search, std::size_t limit);
  [[nodiscard]] std::size_t by_ids(const Search& search, std::size_t limit,
                                   const std::function<void(std::size_t changed)>& progress);

  IEventRepository& store_;
  const Options options_;
  bool has_cancelled_events_{false};
};

}  // namespace waybill::cli
