#pragma once
// A broker may refuse one of several messages without saying which, or hang up at it. All of them become suspects, and
// each is sent again with nothing else in flight, so that only the one at fault is blamed.

#include <cstddef>
#include <string>
#include <unordered_map>

namespace waybill::brokers {

/// The numbers of the events that are sent alone. Thread-compatible.
class Suspects {
 public:
  [[nodiscard]] bool contains(const std::string& event_no) const {
    return !has_failed_alone_.empty() && has_failed_alone_.contains(event_no);
  }
  /// Returns whether the broker has hung up while only this event was in flight.
  [[nodiscard]] bool has_failed_alone(const std::string& event_no) const {
    return contains(event_no) && has_failed_alone_.at(event_no);
  }

  void add(const std::string& event_no, bool has_failed_alone = false) {
    constexpr std::size_t kMost = 20'000;
    if (has_failed_alone_.size() >= kMost) has_failed_alone_.clear();  // Those that another relay has taken would stay.
    has_failed_alone_[event_no] |= has_failed_alone;
  }
  void remove(const std::string& event_no) { has_failed_alone_.erase(event_no); }
  /// Keeps only those that have failed alone, whose retries would otherwise take other messages down with them.
  void forget_unproven() {
    std::erase_if(has_failed_alone_, [](const auto& one) { return !one.second; });
  }

 private:
  std::unordered_map<std::string, bool> has_failed_alone_;
};

}  // namespace waybill::brokers
