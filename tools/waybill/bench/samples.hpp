#pragma once
// The events all sides get: 256 bytes of JSON, event numbers in time order, aggregates drawn evenly from 100,000.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "waybill/event.hpp"

namespace waybill::bench {

inline constexpr std::size_t kPayloadBytes = 256;
inline constexpr std::uint64_t kAggregateCount = 100'000;
/// Appended events are numbered from here, after all the rows that a fixture writes by SQL.
inline constexpr std::uint64_t kFirstSampleNumber = 1'000'000'000;

/// Returns `EVT` followed by 17 digits.
[[nodiscard]] std::string event_number(std::uint64_t number);
/// Reverses event_number().
[[nodiscard]] std::uint64_t sample_number_of(const std::string& event_no);

/// A stream of events; the same start and seed give the same stream.
class EventGenerator {
 public:
  explicit EventGenerator(std::uint64_t first = kFirstSampleNumber, std::uint64_t seed = 1)
      : next_event_number_(first), random_state_(seed) {}
  [[nodiscard]] NewEvent next_event();
  [[nodiscard]] NewEvent next_event_of_aggregate(std::string aggregate_id);
  [[nodiscard]] std::vector<NewEvent> next_events(std::size_t count);
  /// Returns the same events as next_events(), in the form that a transport takes.
  [[nodiscard]] std::vector<Event> next_claimed_events(std::size_t count);

 private:
  [[nodiscard]] std::uint64_t random();
  std::uint64_t next_event_number_;
  std::uint64_t random_state_;
};

}  // namespace waybill::bench
